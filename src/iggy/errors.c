#include "iggy/errors.h"

#include <stdlib.h>

#include "iggy/iggy.h"

static const struct error {
    uint32_t code;
    enum iggy_retry retry;
    const char *name;
} errors[] = {
/* ordered by code */
#define ERROR(number, name, text, retry) {(number), IGGY_RETRY_##retry, text},
#include "iggy/errors.def"
#undef ERROR
};

static int compare_code(const void *code, const void *error) {
    uint32_t a = *(const uint32_t *)code, b = ((const struct error *)error)->code;
    return (a > b) - (a < b);
}

static const struct error *error_find(uint32_t code) {
    return bsearch(&code, errors, COUNT_OF(errors), sizeof errors[0], compare_code);
}

bool iggy_error_is_known(uint32_t code) {
    return error_find(code) != NULL;
}

const char *iggy_error_name(uint32_t code) {
    const struct error *e = error_find(code);
    return e ? e->name : "?";
}

enum iggy_retry iggy_error_retry(uint32_t code) {
    const struct error *e = error_find(code);
    return e ? e->retry : IGGY_RETRY_NO;
}

bool iggy_error_retry_is_safe(uint32_t code) {
    enum iggy_retry retry = iggy_error_retry(code);
    return retry == IGGY_RETRY_LATER || retry == IGGY_RETRY_NEW_NUMBER || retry == IGGY_RETRY_NEW_ROUTE;
}

uint32_t iggy_error_of_eviction(uint8_t reason) {
    switch (reason) {
    case IGGY_EVICTED_INVALID_OPERATION:
    case IGGY_EVICTED_INVALID_BODY:
    case IGGY_EVICTED_INVALID_BODY_SIZE:
        return IGGY_ERR_INVALID_COMMAND;
    case IGGY_EVICTED_INVALID_CREDENTIALS:
        return IGGY_ERR_INVALID_CREDENTIALS;
    case IGGY_EVICTED_INVALID_TOKEN:
        return IGGY_ERR_INVALID_PERSONAL_ACCESS_TOKEN;
    case IGGY_EVICTED_STALE_CLIENT:
        return IGGY_ERR_STALE_CLIENT;
    case IGGY_EVICTED_INCOMPATIBLE_PROTOCOL:
        return IGGY_ERR_INCOMPATIBLE_PROTOCOL_VERSION;
    case IGGY_EVICTED_MALFORMED_LOGIN:
        return IGGY_ERR_INVALID_FORMAT;
    default:
        return IGGY_ERR_UNAUTHENTICATED;
    }
}
