# Runs after the installation of the manual, whose directory is `pages`. A link to a file that only the
# sources have becomes text with the file's path.
cmake_path(ABSOLUTE_PATH pages BASE_DIRECTORY "${CMAKE_INSTALL_PREFIX}")
file(GLOB_RECURSE files "$ENV{DESTDIR}${pages}/*.md")

foreach(file IN LISTS files)
  file(READ "${file}" text)
  string(REGEX REPLACE "\\[([^]]*)\\]\\((\\.\\./)*((src|tests|tools)/[^)#]*|CONTRIBUTING\\.md)[^)]*\\)"
    "\\1 (`\\3` in the sources)" text "${text}")
  file(WRITE "${file}" "${text}")
endforeach()
