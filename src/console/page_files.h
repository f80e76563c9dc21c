/* The files of src/console/page/, compiled into the program by cmake/console_page.cmake. */
#ifndef CONSOLE_PAGE_FILES_H
#define CONSOLE_PAGE_FILES_H

#include <stddef.h>

/* One file for the browser. All members are constant, so any thread may read them. */
struct page_file {
    const char *path; /* of the request: "/" for index.html, otherwise "/console/NAME" */
    const char *type; /* the value of Content-Type */
    const unsigned char *bytes;
    size_t size_bytes;
};

extern const struct page_file page_files[];
extern const size_t page_files_count;

#endif
