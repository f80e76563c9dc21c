/* The APIs that this server answers (api.def). */
#ifndef KAFKA_API_H
#define KAFKA_API_H

#include "kafka/rights.h"
#include "wire/kmsg.h"

struct request;

/* When a request begins, in relation to the other requests of its connection (B-15). */
enum api_order {
    ORDER_CONCURRENT,   /* at once. Its handler or its backend keeps any order that it needs */
    ORDER_SAME_VERSION, /* the same, but as ORDER_ALONE if another version of this API is open */
    ORDER_AFTER_OTHERS, /* as ORDER_ALONE if a request of another API is open, whose effect it must show */
    ORDER_ALONE,        /* after all earlier requests are answered; later ones wait for its response */
};

struct api {
    const char *name;
    int16_t key, version_min, version_max, listed_min;
    const struct schema *(*request)(void), *(*response)(void);
    void (*handle)(struct request *r);
    void (*unserved)(struct request *r); /* for other versions; the body is not decoded */
    enum right needs;                    /* checked by the handler with request_refusal */
    enum api_order order;
};

const struct api *api_all(int32_t *count_out); /* in key order */

/* NULL: not served. */
const struct api *api_find(int16_t key);

/* Whether the clients of the request's listener are users, by a login or by a certificate. */
bool api_has_users(const struct request *r);

/* False: the backend does not support it, or it changes ACLs and the listener has no users. Then it is treated as an unknown API (B-30, B-34). */
bool api_is_served(const struct api *a, const struct request *r);
#endif
