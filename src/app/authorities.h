/* Where the system keeps the certificates that it trusts. */
#ifndef APP_AUTHORITIES_H
#define APP_AUTHORITIES_H

/*
 * The archive and the wheel bring Debian's OpenSSL, which looks only in Debian's folder. On a system without
 * that folder, this sets SSL_CERT_FILE to the system's file, also for the program of the command import.
 * A user's SSL_CERT_FILE or SSL_CERT_DIR stays. Call it before there are other threads.
 */
void authorities_find(void);
#endif
