#include "iggy/own_listener.h"

#include <fnmatch.h>

bool own_listener_has_version(const char *server_version) {
    return fnmatch("*" OWN_LISTENER_MARK, server_version, 0) == 0;
}
