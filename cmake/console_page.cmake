# The library igk_console_page: the files of src/console/page as the table of console/page_files.h.
# The build runs this file as a script to write the table.
set(page_folder ${CMAKE_CURRENT_LIST_DIR}/../src/console/page)
set(page_patterns ${page_folder}/*.html ${page_folder}/*.css ${page_folder}/*.js ${page_folder}/*.svg)

if(NOT CMAKE_SCRIPT_MODE_FILE)
  file(GLOB page_files CONFIGURE_DEPENDS ${page_patterns})
  add_custom_command(OUTPUT page_files.c
    COMMAND ${CMAKE_COMMAND} "-DFILES=${page_files}" -P ${CMAKE_CURRENT_LIST_FILE}
    DEPENDS ${page_files} ${CMAKE_CURRENT_LIST_FILE} VERBATIM)
  add_library(igk_console_page STATIC ${CMAKE_CURRENT_BINARY_DIR}/page_files.c)
  target_include_directories(igk_console_page PUBLIC src)
  return()
endif()

set(type.html "text/html; charset=utf-8")
set(type.css "text/css; charset=utf-8")
set(type.js "text/javascript; charset=utf-8")
set(type.svg "image/svg+xml")

foreach(file ${FILES})
  cmake_path(GET file FILENAME name)
  cmake_path(GET file EXTENSION LAST_ONLY extension)
  string(MAKE_C_IDENTIFIER ${name} array)
  string(REPLACE /console/index.html / path /console/${name})

  file(READ ${file} bytes HEX)
  string(REGEX REPLACE "(..)" "0x\\1," bytes ${bytes})
  string(REPLACE "0x0a," "0x0a,\n" bytes ${bytes})

  string(APPEND arrays "static const unsigned char ${array}[] = {\n${bytes}};\n")
  string(APPEND rows "    {\"${path}\", \"${type${extension}}\", ${array}, sizeof ${array}},\n")
endforeach()

file(WRITE page_files.c "#include \"console/page_files.h\"\n${arrays}"
  "const struct page_file page_files[] = {\n${rows}};\n"
  "const size_t page_files_count = sizeof page_files / sizeof *page_files;\n")
