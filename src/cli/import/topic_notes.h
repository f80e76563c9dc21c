/* Notes that many topics can share. Each text is printed once, with the number of its topics. Main thread. */
#ifndef CLI_IMPORT_TOPIC_NOTES_H
#define CLI_IMPORT_TOPIC_NOTES_H

#include "cli/import/run.h"

/* The text continues "topic NAME", so it begins with a colon or a blank. The run borrows the name. */
void topic_notes_add(struct import_run *r, const char *topic, const char *format, ...) RUN_FORMAT(3);

/* Prints the notes that were added since the last call. */
void topic_notes_print(struct import_run *r);
#endif
