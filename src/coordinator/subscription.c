#include "coordinator/subscription.h"

struct subscription subscription_of(struct bytes metadata) {
    struct subscription s = {.in = rbuf_of(metadata)};
    uint64_t version, count;
    if (rbuf_be(&s.in, 2, &version) || rbuf_be(&s.in, 4, &count))
        return s;
    s.version = (int16_t)version;
    s.left = (int32_t)count;
    s.is_whole = s.left >= 0;
    return s;
}

static bool text_next(struct rbuf *in, struct str *out) {
    uint64_t len;
    if (rbuf_be(in, 2, &len) || len > INT16_MAX || rbuf_left(in) < len)
        return false;
    *out = (struct str){(const char *)in->at, (int32_t)len};
    in->at += len;
    return true;
}

bool subscription_next(struct subscription *s, struct str *topic_out) {
    if (s->left <= 0)
        return false;
    s->left--;
    if (text_next(&s->in, topic_out))
        return true;
    s->left = 0;
    s->is_whole = false;
    return false;
}

static struct topic_parts parts_begin(struct rbuf in) {
    struct topic_parts p = {.in = in};
    uint64_t count;
    if (rbuf_be(&p.in, 4, &count))
        return p;
    p.left = (int32_t)count;
    p.is_whole = p.left >= 0;
    return p;
}

struct topic_parts subscription_owned(const struct subscription *s) {
    struct topic_parts none = {.is_whole = true};
    struct rbuf in = s->in;
    uint64_t user_data;
    if (s->version < 1)
        return none;
    none.is_whole = false;
    if (rbuf_be(&in, 4, &user_data))
        return none;
    size_t len = (int32_t)user_data > 0 ? (size_t)user_data : 0;
    if (len > rbuf_left(&in))
        return none;
    in.at += len;
    return parts_begin(in);
}

struct topic_parts assignment_of(struct bytes assignment) {
    struct rbuf in = rbuf_of(assignment);
    uint64_t version;
    if (assignment.len <= 0)
        return (struct topic_parts){.is_whole = true};
    return rbuf_be(&in, 2, &version) ? (struct topic_parts){0} : parts_begin(in);
}

bool topic_parts_next(struct topic_parts *p, struct str *topic_out, struct bytes *parts_out) {
    uint64_t count;
    if (p->left <= 0)
        return false;
    p->left--;
    if (text_next(&p->in, topic_out) && !rbuf_be(&p->in, 4, &count) && count <= rbuf_left(&p->in) / 4) {
        *parts_out = (struct bytes){p->in.at, (int32_t)count * 4};
        p->in.at += count * 4;
        return true;
    }
    p->left = 0;
    p->is_whole = false;
    return false;
}

bool assignment_has_user_data(struct bytes assignment) {
    struct topic_parts all = assignment_of(assignment);
    struct str topic;
    struct bytes parts;
    while (topic_parts_next(&all, &topic, &parts)) {
    }

    uint64_t len;
    return assignment.len > 0 && all.is_whole && !rbuf_be(&all.in, 4, &len) && len > 0 &&
           len <= rbuf_left(&all.in);
}
