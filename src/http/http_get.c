/* For health checks in containers that have no other HTTP client. */
#include <errno.h>
#include <openssl/ssl.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include "http/http.h"

#include "base/address.h"

#define WAIT_SECONDS   5    /* for the connection, and for each part of the answer */
#define HEAD_BYTES_MAX 4096 /* of the response, with what follows in the same buffer */

/* A connected socket, or -1 with errno. */
static int connect_to(const char *address) {
    const struct timeval wait = {.tv_sec = WAIT_SECONDS};
    const struct address a = address_parse(address);
    struct sockaddr_storage to;
    errno = EINVAL;
    if (a.port < 0 || a.family == AF_UNSPEC)
        return -1;
    socklen_t to_len = address_to_socket(&a, &to);
    int fd = socket(a.family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd >= 0 && (setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &wait, sizeof wait) != 0 ||
                    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &wait, sizeof wait) != 0 ||
                    connect(fd, (struct sockaddr *)&to, to_len) != 0)) {
        int err = errno == EINPROGRESS ? ETIMEDOUT : errno; /* SO_SNDTIMEO ends connect with EINPROGRESS */
        close(fd);
        errno = err;
        fd = -1;
    }
    return fd;
}

/* Send the request, and read the answer until the server closes or text is full. ssl may be NULL. False: errno. */
static bool exchange(int fd, SSL *ssl, const char *address, const char *path, char *text, size_t text_bytes) {
    size_t used = 0;
    int len =
        snprintf(text, text_bytes, "GET %s HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n\r\n", path, address);
    if ((ssl ? SSL_write(ssl, text, len) : send(fd, text, (size_t)len, MSG_NOSIGNAL)) != len)
        return false;
    while (used < text_bytes - 1) {
        size_t room = text_bytes - 1 - used;
        ssize_t got = ssl ? SSL_read(ssl, text + used, (int)room) : recv(fd, text + used, room, 0);
        if (got < 0) {
            errno = errno == EAGAIN ? ETIMEDOUT : errno;
            return false;
        }
        if (got == 0)
            break;
        used += (size_t)got;
    }
    text[used] = '\0';
    return true;
}

static bool exchange_by_tls(int fd, const char *address, const char *path, char *text, size_t text_bytes) {
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    SSL *ssl = context ? SSL_new(context) : NULL;
    bool is_done = ssl && SSL_set_fd(ssl, fd) == 1 && SSL_connect(ssl) == 1 &&
                   exchange(fd, ssl, address, path, text, text_bytes);
    int err = errno ? errno : EPROTO;

    SSL_free(ssl);
    SSL_CTX_free(context);
    errno = err;
    return is_done;
}

static int get(bool has_tls, const char *address, const char *path, char *body_out, size_t body_bytes) {
    char text[HEAD_BYTES_MAX];
    int fd = connect_to(address);
    if (fd < 0 || !(has_tls ? exchange_by_tls(fd, address, path, text, sizeof text)
                            : exchange(fd, NULL, address, path, text, sizeof text))) {
        snprintf(body_out, body_bytes, "%s", strerror(errno));
        if (fd >= 0)
            close(fd);
        return 0;
    }
    close(fd);
    const char *body = strstr(text, "\r\n\r\n"), *status = strchr(text, ' ');
    if (strncmp(text, "HTTP/1.", 7) != 0 || !body || !status) {
        snprintf(body_out, body_bytes, "another program listens there");
        return 0;
    }
    snprintf(body_out, body_bytes, "%s", body + 4);
    return (int)strtol(status, NULL, 10);
}

int http_get(const char *address, const char *path, char *body_out, size_t body_bytes) {
    return get(false, address, path, body_out, body_bytes);
}

int https_get(const char *address, const char *path, char *body_out, size_t body_bytes) {
    return get(true, address, path, body_out, body_bytes);
}
