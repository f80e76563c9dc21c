/*
 * A whole broker in this process, for fuzz_http.c: an embedded log with topics, records, groups, clients and
 * users. HTTP requests change none of them. It listens on free ports of loopback, and stops at the exit.
 */
#ifndef FUZZ_HTTP_BROKER_H
#define FUZZ_HTTP_BROKER_H

/* "NAME:PASSWORD" in base64. None has padding, so each header that logs a user in contains its text. */
#define LOGIN_ROOT   "aWdneTpzZXNhbWUx" /* iggy:sesame1 */
#define LOGIN_READER "YW5uOnNlc2FtZTEy" /* ann:sesame12, who may read some topics and groups */
#define LOGIN_NOBODY "Ym9iOnNlc2FtZTEy" /* bob:sesame12, without permissions */

/* The name of a topic and of a group, and a part of records. Only the superuser may see them. */
#define HIDDEN "classified"

#define RECORDS_TIME_MS 1700000000000 /* of the first record */

enum http_listener {
    LISTENER_OPEN,     /* local requests need no login */
    LISTENER_STRICT,   /* HTTP_LOGIN=always */
    LISTENER_STARTING, /* as before the broker serves clients */
    LISTENERS_COUNT
};

/* The first call starts the broker. One thread. */
int http_broker_port(enum http_listener listener);
#endif
