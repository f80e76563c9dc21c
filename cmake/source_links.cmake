# Runs after the installation of the manual, whose directory is `manual_dir`. A link to a file that only the
# sources have becomes text with the file's path.
cmake_path(ABSOLUTE_PATH manual_dir BASE_DIRECTORY "${CMAKE_INSTALL_PREFIX}")
file(GLOB_RECURSE files "$ENV{DESTDIR}${manual_dir}/*.md")

foreach(file IN LISTS files)
  file(READ "${file}" text)
  string(REGEX REPLACE "\\[([^]]*)\\]\\((\\.\\./)*((src|tests|tools)/[^)#]*|CONTRIBUTING\\.md)[^)]*\\)"
    "\\1 (`\\3` in the sources)" text "${text}")
  file(WRITE "${file}" "${text}")
endforeach()
