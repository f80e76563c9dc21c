/*
 * A library for LD_PRELOAD: the process stops itself with SIGSTOP at one step, so that a test can kill it there.
 *
 * STOP_AT="KEY N": after the second program has sent the Nth Kafka request with this API key, without TLS.
 * STOP_AT="KEY N FIRST": the same, but counting from a request with the key FIRST.
 * STOP_AT="-1 N": at its Nth call of sync_file_range, as in the copy of a segment.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#define HEADER_BYTES 14

static void pass(long key) {
    static _Atomic long count;
    static _Atomic bool has_begun;
    char *rest = getenv("STOP_AT");
    if (!rest)
        return;

    const long wanted = strtol(rest, &rest, 10), number = strtol(rest, &rest, 10);
    if (!*rest || strtol(rest, NULL, 10) == key)
        has_begun = true;
    if (has_begun && wanted == key && ++count == number)
        raise(SIGSTOP);
}

int sync_file_range(int fd, off64_t offset, off64_t bytes, unsigned flags) {
    int (*real)(int, off64_t, off64_t, unsigned) = dlsym(RTLD_NEXT, "sync_file_range");
    pass(-1);
    return real(fd, offset, bytes, flags);
}

/* librdkafka has a thread for each connection, and begins each request with a new call. */
ssize_t sendmsg(int fd, const struct msghdr *message, int flags) {
    static _Thread_local int64_t left_bytes, key;
    ssize_t (*real)(int, const struct msghdr *, int) = dlsym(RTLD_NEXT, "sendmsg");

    if (!strstr(program_invocation_short_name, "-import")) /* a broker sends responses */
        return real(fd, message, flags);

    if (left_bytes <= 0 && message->msg_iovlen > 0 && message->msg_iov[0].iov_len >= HEADER_BYTES) {
        const uint8_t *at = message->msg_iov[0].iov_base;
        left_bytes = 4 + (int64_t)((uint32_t)at[0] << 24 | at[1] << 16 | at[2] << 8 | at[3]);
        key = at[4] << 8 | at[5];
    }

    const ssize_t sent = real(fd, message, flags);
    const int64_t before_bytes = left_bytes;
    left_bytes -= sent > 0 ? sent : 0;
    if (before_bytes > 0 && left_bytes <= 0)
        pass(key);
    return sent;
}
