/*
 * The container image's marker: an empty file in a data directory, to whose log Kafka's variables apply. The store
 * does not read it, but a backup copies it. Calls block.
 */
#ifndef STORE_STORE_IMAGE_H
#define STORE_STORE_IMAGE_H

#include "base/base.h"

#define STORE_IMAGE_FILE "kafka-variables"

/* Whether the directory has the marker, or gets it when a start completes an interrupted restore. */
bool store_image_is_marked(const char *data_dir);

/*
 * Creates the marker durably, and a missing directory. Call it before the log is created, so that a crash cannot
 * leave the log without it. The statuses are those of file_status.
 */
MUST_USE enum status store_image_mark(const char *data_dir);

/* Removes the marker durably, unless another process has the store open. The same statuses. */
MUST_USE enum status store_image_unmark(const char *data_dir);
#endif
