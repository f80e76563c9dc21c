# The library igk_console_page: the files of src/console/page as the table of console/page_files.h.
block()
  set(type.html "text/html; charset=utf-8")
  set(type.css "text/css; charset=utf-8")
  set(type.js "text/javascript; charset=utf-8")
  set(type.svg "image/svg+xml")

  set(folder ${CMAKE_SOURCE_DIR}/src/console/page)
  file(GLOB names CONFIGURE_DEPENDS RELATIVE ${folder} ${folder}/*.html ${folder}/*.css ${folder}/*.js ${folder}/*.svg)

  foreach(name ${names})
    cmake_path(GET name EXTENSION LAST_ONLY extension)
    string(MAKE_C_IDENTIFIER ${name} array)
    string(REPLACE /console/index.html / path /console/${name})

    string(APPEND arrays "static const unsigned char ${array}[] = {\n#embed \"${folder}/${name}\"\n};\n")
    string(APPEND rows "    {\"${path}\", \"${type${extension}}\", ${array}, sizeof ${array}},\n")
  endforeach()

  file(CONFIGURE OUTPUT page_files.c @ONLY CONTENT [[
/* ccache misses changes of embedded files. The word __TIME__ makes it compare the preprocessed text. */
#include "console/page_files.h"
@arrays@
const struct page_file page_files[] = {
@rows@};
const size_t page_files_count = sizeof page_files / sizeof *page_files;
]])
endblock()

add_library(igk_console_page STATIC ${CMAKE_CURRENT_BINARY_DIR}/page_files.c)
target_include_directories(igk_console_page PUBLIC src)
