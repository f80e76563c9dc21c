/* Standard input, output and error, which a launcher may have closed. */
#ifndef BASE_STANDARD_STREAMS_H
#define BASE_STANDARD_STREAMS_H

/*
 * Opens /dev/null for each closed one, if that file exists. Otherwise a data file or a socket would get its
 * descriptor, and with it the log lines. libuv also aborts when it closes a descriptor below 3.
 * A write to a closed standard output still fails with EBADF, so that consume commits no record as printed.
 * Call it first in main.
 */
void standard_streams_open(void);
#endif
