/* Texts as people type them. Any thread. */
#ifndef CONFIG_TEXT_H
#define CONFIG_TEXT_H

#include "base/text_file.h"

/*
 * The part of typed without the byte order marks, blanks and line ends around it, and then without one pair
 * of quotes. The text between the quotes is not changed.
 */
struct str text_clean(struct str typed);

/* Names the first thing that text_clean removes, such as "a line end (CR or LF)". NULL: typed is clean. */
const char *text_flaw(struct str typed);
#endif
