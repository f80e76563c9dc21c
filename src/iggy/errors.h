/* Iggy's error codes. Rows: errors.def. Any thread. */
#ifndef IGGY_ERRORS_H
#define IGGY_ERRORS_H

#include "base/base.h"

enum iggy_error {
    IGGY_OK = 0,
#define ERROR(number, name, text, retry) IGGY_ERR_##name = (number),
#include "iggy/errors.def"
#undef ERROR
};

/* What a client may do after an error. */
enum iggy_retry {
    IGGY_RETRY_NO,         /* not executed; a retry is useless */
    IGGY_RETRY_LATER,      /* not executed: retry after a pause, perhaps at another node */
    IGGY_RETRY_NEW_NUMBER, /* not executed: retry with a new request number, after a pause */
    IGGY_RETRY_NEW_ROUTE,  /* not executed: get the partition's route, and retry with a new number */
    IGGY_RETRY_SAME_FRAME, /* perhaps executed: only the same frame in the same session is safe */
    IGGY_RETRY_LOG_IN,     /* the session has ended: log in again; a write may have been executed */
    IGGY_RETRY_UNKNOWN,    /* perhaps executed; a repetition would not be recognized */
    IGGY_RETRY_DONE,       /* executed; only the response is lost */
};

/* Whether errors.def has the code. */
bool iggy_error_is_known(uint32_t code);

/* Iggy's name, for example "TopicIdNotFound"; "?": unknown. Static text. */
const char *iggy_error_name(uint32_t code);

enum iggy_retry iggy_error_retry(uint32_t code);

/* Whether the request was certainly not executed, so that a retry cannot execute it twice. */
bool iggy_error_retry_is_safe(uint32_t code);

/* The code that stands for an Eviction's reason (enum iggy_eviction_reason), as official clients report it. */
uint32_t iggy_error_of_eviction(uint8_t reason);
#endif
