/* The report after a crash: signal, version, thread and backtrace, as plain text on stderr. */
#ifndef BASE_CRASH_H
#define BASE_CRASH_H

/*
 * Installs the handler of fatal signals. After the report the signal ends the process as it would have
 * without a handler, with the same exit status and core file. A sanitizer's handlers stay in place.
 * Call it once, before there is a second thread.
 */
void crash_setup(void);

/*
 * Gives the calling thread a second stack, so that an overflow of its own stack is reported too. That stack
 * is never freed: this is for threads that run as long as the server. Does nothing without crash_setup.
 */
void crash_setup_thread(void);
#endif
