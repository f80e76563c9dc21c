#include "store/core/common.h"

#include <string.h>

#include "store/core/file.h"

const char *store_cause(enum status st) {
    int error = file_last_error();
    return error != 0 && file_status(error) == st ? strerror(error) : status_text(st);
}

int store_length_without_advice(const char *text) {
    const char *end = text + strlen(text), *command = strstr(text, "`" STORE_REPAIR_COMMAND);

    for (const char *at = text; command && (at = strstr(at, ". ")) && at < command; at++)
        end = at;
    return (int)(end - text);
}
