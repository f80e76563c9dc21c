/* The Helm chart's variables. */
#include "config/image/container.h"
#include "config/text.h"

#define PASSWORD CONFIG_PREFIX "IGGY_PASSWORD"

/* Helm cannot see a pod's addresses. A pod with IPv4 stays closed to IPv6, which its firewall may not cover. */
static void choose_address_family(struct container *c) {
    const char *addresses = container_value(c, "CHART_POD_IPS");
    if (!strchr(addresses, ':') || strchr(addresses, '.'))
        return;

    /* With LISTENERS, BIND_ADDR must keep the image's value, which does not count as a setting. */
    const bool has_listeners = container_value(c, CONFIG_PREFIX "LISTENERS")[0];
    container_replace_wildcards(c, has_listeners ? CONFIG_PREFIX "LISTENERS" : CONFIG_PREFIX "BIND_ADDR",
                                "[::]");
    container_replace_wildcards(c, CONFIG_PREFIX "HTTP_ADDR", "[::]");
    container_replace_wildcards(c, CONFIG_PREFIX "IGGY_LISTEN_ADDR", "[::]");
}

/*
 * The file follows the Secret, and the variable does not. If they differ at a start, a tool has injected the
 * variable. Only the first line of a file counts, so a password with a line break stays in its variable too.
 */
static void choose_password(struct container *c) {
    const char *path = container_get(c, "CHART_IGGY_PASSWORD_FILE"), *password = container_get(c, PASSWORD);
    if (!path || (password && strpbrk(password, "\r\n")))
        return;

    if (!container_value(c, PASSWORD "_FILE")[0]) {
        char *text;
        if (c->call->system->read(path, &text))
            return;

        const bool differs = password && password[0] && strcmp(password, text) != 0;
        text_free(text);
        if (differs && c->starts_broker) {
            container_warn(c,
                           "the password's variable differs from its Secret: the gateway uses the variable, "
                           "so a new password needs a restart");
            return;
        }
        container_set(c, PASSWORD "_FILE", path);
    }
    container_set(c, PASSWORD, NULL);
}

void chart_apply(struct container *c) {
    choose_address_family(c);
    choose_password(c);
}
