/* Texts as people type them, and text files as editors save them. Any thread. */
#ifndef CONFIG_TEXT_H
#define CONFIG_TEXT_H

#include "base/base.h"

#define TEXT_FILE_BYTES_MAX (64 << 20)

/*
 * The part of typed without the byte order marks, blanks and line ends around it, and then without one pair
 * of quotes. The text between the quotes is not changed.
 */
struct str text_clean(struct str typed);

/* Names the first thing that text_clean removes, such as "a line end (CR or LF)". NULL: typed is clean. */
const char *text_flaw(struct str typed);

/*
 * The content of a file as a terminated text. UTF-16 with a byte order mark becomes UTF-8, with the mark.
 * out      owned by the caller (text_free)
 * why_out  on failure: the cause, a constant
 * ST_INVALID: the content is not text; ST_NO_MEMORY
 */
MUST_USE enum status text_decode(struct bytes content, char **out, const char **why_out);

/* As text_decode, for a file or a pipe. ST_INVALID also: it is not readable, or too large. Blocks. */
MUST_USE enum status text_file_read(const char *path, char **out, const char **why_out);

/* Erases the text first, because it can hold a password. Takes NULL. */
void text_free(char *text);
#endif
