#include "iggy/own_listener.h"

#include <fnmatch.h>

/*
 * Our releases 0.1.0 to 0.7.0 named only their number. Apache has releases with some of these numbers, but
 * they have an older protocol, whose login names no version.
 */
#define UNMARKED_RELEASES "0.[1-7].0"

bool own_listener_has_version(const char *server_version) {
    return fnmatch("*" OWN_LISTENER_MARK, server_version, 0) == 0 ||
           fnmatch(UNMARKED_RELEASES, server_version, 0) == 0;
}
