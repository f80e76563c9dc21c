#include "kafka/api.h"

#include "access/access.h"
#include "kafka/request.h"

/* Produce v0-v2, whose body begins with acks (B-36). The stub keeps the connection if no response is expected. */
static void produce_unserved(struct request *r) {
    uint64_t acks = 0;
    bool is_silent = rbuf_be(&r->body, sizeof(int16_t), &acks) != ST_OK || acks == 0;
    if (request_has_stub(r) && is_silent && r->version >= 0 && r->version < r->api->version_min)
        request_no_reply(r);
    else
        request_close_version(r);
}

static const struct api apis[] = {
#define API(key_, name_, min, max, listed, unserved_, needs_, order_, ...) \
    {.name = #name_,                                                       \
     .key = (key_),                                                        \
     .version_min = (min),                                                 \
     .version_max = (max),                                                 \
     .listed_min = (listed),                                               \
     .request = name_##_req_schema,                                        \
     .response = name_##_res_schema,                                       \
     .handle = name_##_handle,                                             \
     .unserved = (unserved_),                                              \
     .needs = (needs_),                                                    \
     .order = (order_)},
#include "kafka/api.def"
#undef API
};

const struct api *api_find(int16_t key) {
    for (size_t i = 0; i < COUNT_OF(apis); i++)
        if (apis[i].key == key)
            return &apis[i];
    return NULL;
}

bool api_has_users(const struct request *r) {
    return r->kafka->access && (r->listener->has_logins || r->listener->principals);
}

bool api_is_served(const struct api *a, const struct request *r) {
    const struct access *access = api_has_users(r) ? r->kafka->access : NULL;
    if (a->handle == delete_records_handle)
        return r->kafka->settings.backend->ops->trim != NULL;
    if (a->handle == describe_acls_handle)
        return access ? access_shows_permissions(access) : !request_has_stub(r);
    if (a->handle == create_acls_handle || a->handle == delete_acls_handle)
        return access && access_has_users(access);
    return true;
}

const struct api *api_all(int32_t *count_out) {
    *count_out = (int32_t)COUNT_OF(apis);
    return apis;
}
