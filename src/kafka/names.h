/* Finds elements of a request that name the same thing. */
#ifndef KAFKA_NAMES_H
#define KAFKA_NAMES_H

#include "kafka/request.h"

/* A name (or the bytes of an id) and a number, for example of a partition. */
struct name_key {
    struct str name; /* may be null */
    int32_t number;
};

/* An id as a name; borrowed. */
static inline struct str name_of_id(const struct uuid *id) {
    return (struct str){(const char *)id->b, (int32_t)sizeof id->b};
}

struct name_place {
    int32_t first; /* index of the first element with this key; may be its own */
    bool repeated; /* other elements have the same key */
};

/*
 * Pointers to the keys, sorted, in the request's memory. Equal keys keep their order. NULL: the request has been
 * closed.
 */
MUST_USE const struct name_key **names_sort(struct request *r, const struct name_key *keys, int32_t count);

/* The last of the keys of names_sort that equals `wanted`, in O(log n). NULL: none. */
const struct name_key *names_find_last(const struct name_key *const *sorted, int32_t count,
                                       const struct name_key *wanted);

/* One row for each key, in the request's memory. In O(n log n), because there may be 65,536 keys. NULL: the request has been closed. */
MUST_USE struct name_place *names_place(struct request *r, const struct name_key *keys, int32_t count);

/* The same for elements that are named by a struct str in them. */
MUST_USE struct name_place *names_place_at(struct request *r, const void *elements, size_t element_bytes,
                                           size_t name_offset, int32_t count);
#define names_place_by(r, elements, count, field) \
    names_place_at((r), (elements), sizeof *(elements), offsetof(typeof(*(elements)), field), (count))
#endif
