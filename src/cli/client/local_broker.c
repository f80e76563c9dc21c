#include "cli/client/local_broker.h"

#include <stdio.h>

static const char *address;
static const char *problem = "no broker is named, and only iggy-gateway-kafka can find the local one";

bool local_broker_take(const char *argument) {
    assert(!address);

    if (str_begins_with(str_of(argument), STR(LOCAL_BROKER_AT)))
        address = argument + strlen(LOCAL_BROKER_AT);
    else if (str_begins_with(str_of(argument), STR(LOCAL_BROKER_UNKNOWN)))
        problem = argument + strlen(LOCAL_BROKER_UNKNOWN);
    else
        return false;
    return true;
}

const char *local_broker_address(void) {
    if (!address)
        (void)fprintf(stderr, "iggy-gateway-kafka: %s\n", problem);
    return address;
}
