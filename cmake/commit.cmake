# cmake -DOUTPUT=FILE -P commit.cmake: writes the C file that defines version_commit (src/app/version.h).
# The file changes only with the commit, so that a build without a new commit links nothing.
cmake_minimum_required(VERSION 3.22...3.25)
cmake_path(GET CMAKE_CURRENT_LIST_DIR PARENT_PATH root)

# --git-dir: sources that were unpacked inside another repository must not get its commit.
execute_process(COMMAND git --git-dir=${root}/.git rev-parse --short=7 HEAD
  OUTPUT_VARIABLE commit OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
if(NOT commit MATCHES "^[0-9a-f]+$")
  set(commit unknown)
endif()

file(CONFIGURE OUTPUT ${OUTPUT} CONTENT "#include \"app/version.h\"\nconst char version_commit[] = \"${commit}\";\n")
