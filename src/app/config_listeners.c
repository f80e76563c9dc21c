/*
 * The Kafka listeners: those of LISTENERS and ADVERTISED_LISTENERS, or the one of the short form (BIND_ADDR, ADVERTISED_HOST, ADVERTISED_PORT).
 *
 *   LISTENERS=internal:PLAINTEXT://10.0.0.5:9092,SSL://0.0.0.0:9093
 *   ADVERTISED_LISTENERS=SSL://kafka.example.com:9093
 */
#include <stdio.h>

#include "app/config_impl.h"

#include "base/address.h"

#define NAME_LETTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_-"
#define BLANKS       " \t\r\n"

static const struct {
    const char *name;
    bool has_tls, has_logins;
} protocols[] = {{"PLAINTEXT", false, false},
                 {"SSL", true, false},
                 {"SASL_PLAINTEXT", false, true},
                 {"SASL_SSL", true, true}};

/* "NAME://HOST:PORT" or "NAME:PROTOCOL://HOST:PORT", cut into its parts. */
struct listener_entry {
    char *name, *protocol; /* protocol NULL: not given */
    char *address;         /* "HOST:PORT" */
};

/* Takes the next entry out of *rest, which becomes NULL after the last one. False: the text is not an entry; *text has it for the message. */
static bool take_entry(char **rest, const char **text, struct listener_entry *out) {
    char *at = *rest + strspn(*rest, BLANKS), *comma = strchr(at, ',');
    *rest = comma ? comma + 1 : NULL;
    if (comma)
        *comma = '\0';
    for (size_t len = strlen(at); len > 0 && strchr(BLANKS, at[len - 1]); len--)
        at[len - 1] = '\0';
    *text = at;
    char *slashes = strstr(at, "://"), *colon = strchr(at, ':');
    if (!slashes)
        return false;
    if (strspn(at, NAME_LETTERS) != (size_t)(colon - at) || colon == at)
        return false;
    *out = (struct listener_entry){.name = at, .address = slashes + 3};
    if (colon != slashes)
        out->protocol = colon + 1;
    *colon = *slashes = '\0';
    return true;
}

static struct config_listener *find_listener(struct config *c, const char *name) {
    for (int i = 0; i < c->kafka_count; i++)
        if (strcasecmp(c->kafka[i].name, name) == 0)
            return &c->kafka[i];
    return NULL;
}

static void add_listener(struct config *c, const struct listener_entry *e, struct config_report *report) {
    static const struct value_type address = {.kind = VALUE_ADDRESS};
    const char *protocol = e->protocol ? e->protocol : e->name;
    struct config_listener *l = &c->kafka[c->kafka_count];
    char why[VALUE_WHY_BYTES];
    size_t p = 0;
    while (p < COUNT_OF(protocols) && strcasecmp(protocols[p].name, protocol) != 0)
        p++;
    if (p == COUNT_OF(protocols)) {
        report_add(report,
                   "IGGY_KAFKA_LISTENERS: %.64s is not a protocol; use PLAINTEXT, SSL, SASL_PLAINTEXT or "
                   "SASL_SSL, or a name before the protocol, as in internal:PLAINTEXT://127.0.0.1:9092",
                   protocol);
        return;
    }
    /* Metrics use the names as labels, so each name has one listener. */
    if (find_listener(c, e->name) || strcasecmp(e->name, "iggy") == 0) {
        report_add(report,
                   "IGGY_KAFKA_LISTENERS has two listeners with the name %.64s; give one another name, as in "
                   "internal:%s://127.0.0.1:9092",
                   e->name, protocols[p].name);
        return;
    }
    if (value_parse(&address, e->address, &l->address, why) != ST_OK) {
        report_add(report, "IGGY_KAFKA_LISTENERS: the address \"%.64s\" of %.64s %s", e->address, e->name,
                   why);
        return;
    }
    l->name = e->name;
    l->has_tls = protocols[p].has_tls;
    l->has_logins = protocols[p].has_logins;
    c->kafka_count++;
}

static void advertise(struct config *c, const struct listener_entry *e, struct config_report *report) {
    static const struct value_type host_and_port = {.kind = VALUE_HOST_AND_PORT};
    struct config_listener *l = find_listener(c, e->name);
    const char *address;
    char why[VALUE_WHY_BYTES];
    if (!l) {
        report_add(report, "IGGY_KAFKA_ADVERTISED_LISTENERS: IGGY_KAFKA_LISTENERS has no listener %.64s",
                   e->name);
    } else if (value_parse(&host_and_port, e->address, &address, why) != ST_OK ||
               address_is_wildcard(address)) {
        report_add(
            report,
            "IGGY_KAFKA_ADVERTISED_LISTENERS: the address \"%.64s\" of %.64s must be a host that clients can "
            "reach, and a port, such as kafka.example.com:9092",
            e->address, e->name);
    } else {
        const struct address a = address_parse(e->address);
        l->advertised_port = a.port;
        l->advertised_host = a.host.ptr;
        e->address[a.host.ptr - e->address + a.host.len] = '\0';
    }
}

/* Calls take for each entry of text. copy: CONFIG_LISTENERS_BYTES, into which the texts of the listeners point afterwards. */
static void read_entries(struct config *c, enum config_variable v, char *copy, struct config_report *report,
                         void (*take)(struct config *, const struct listener_entry *,
                                      struct config_report *)) {
    struct listener_entry e;
    const char *text;
    snprintf(copy, CONFIG_LISTENERS_BYTES, "%s", c->texts[v]);
    for (char *rest = copy; rest;) {
        if (!take_entry(&rest, &text, &e))
            report_add(report,
                       CONFIG_PREFIX "%s: \"%.100s\" must be like PLAINTEXT://127.0.0.1:9092, or with a name "
                                     "before the protocol, internal:PLAINTEXT://127.0.0.1:9092",
                       config_variables[v].name, text);
        else if (c->kafka_count == CONFIG_LISTENERS_MAX && take == add_listener)
            report_add(report, "IGGY_KAFKA_LISTENERS has more than %d listeners", CONFIG_LISTENERS_MAX);
        else
            take(c, &e, report);
    }
}

static bool has_text(const struct config *c, enum config_variable v) {
    return c->texts[v] && c->texts[v][0];
}

/* The image sets these two variables, and a container that sets LISTENERS cannot remove them. */
static bool is_replaced_variable(const struct config *c, enum config_variable v) {
    return (v == CONFIG_BIND_ADDR || v == CONFIG_ADVERTISED_HOST) && c->sources[v] == FROM_ENVIRONMENT &&
           has_text(c, CONFIG_LISTENERS) && c->sources[CONFIG_LISTENERS] == FROM_ENVIRONMENT;
}

void config_warn_of_short_form(const struct config *c, struct config_report *report) {
    for (enum config_variable v = 0; v < CONFIG_COUNT; v++)
        if (is_replaced_variable(c, v))
            report_add(report, CONFIG_PREFIX "%s has no effect beside IGGY_KAFKA_LISTENERS",
                       config_variables[v].name);
}

/* Any other setting of the short form is an error, unless LISTENERS comes from a stronger source. */
static void check_short_form(const struct config *c, struct config_report *report) {
    static const enum config_variable others[] = {CONFIG_BIND_ADDR, CONFIG_ADVERTISED_HOST,
                                                  CONFIG_ADVERTISED_PORT, CONFIG_SASL_ENABLED};
    for (size_t i = 0; i < COUNT_OF(others); i++)
        if (c->sources[others[i]] != FROM_DEFAULT && c->sources[others[i]] >= c->sources[CONFIG_LISTENERS] &&
            !is_replaced_variable(c, others[i]))
            report_add(report,
                       "IGGY_KAFKA_LISTENERS and " CONFIG_PREFIX "%s cannot be set together: with "
                       "IGGY_KAFKA_LISTENERS, %s",
                       config_variables[others[i]].name,
                       others[i] == CONFIG_BIND_ADDR ? "the addresses stand there"
                       : others[i] == CONFIG_SASL_ENABLED
                           ? "the protocols say where clients log in"
                           : "IGGY_KAFKA_ADVERTISED_LISTENERS has the addresses");
}

static void check_listener(const struct config *c, const struct config_listener *l,
                           struct config_report *report) {
    if (l->has_tls && !c->tls_cert_file)
        report_add(report, "IGGY_KAFKA_LISTENERS: %s needs a certificate: set IGGY_KAFKA_TLS_CERT_FILE",
                   l->name);
    if (!l->advertised_host && address_is_wildcard(l->address))
        report_add(report,
                   "IGGY_KAFKA_LISTENERS: %s listens on every address of the machine: "
                   "IGGY_KAFKA_ADVERTISED_LISTENERS must name the host that clients connect to, as in "
                   "%s://kafka.example.com:9092",
                   l->name, l->name);
}

void config_settle_listeners(struct config *c, struct config_report *report) {
    if (!has_text(c, CONFIG_LISTENERS)) {
        c->kafka[0] = (struct config_listener){.name = "kafka",
                                               .address = c->bind_addr,
                                               .advertised_host = c->advertised_host,
                                               .advertised_port = (int)c->advertised_port,
                                               .has_tls = c->tls_cert_file != NULL,
                                               .has_logins = c->sasl_enabled};
        c->kafka_count = 1;
        if (has_text(c, CONFIG_ADVERTISED_LISTENERS))
            report_add(report, "IGGY_KAFKA_ADVERTISED_LISTENERS needs IGGY_KAFKA_LISTENERS; with "
                               "IGGY_KAFKA_BIND_ADDR, set IGGY_KAFKA_ADVERTISED_HOST");
        if (!c->advertised_host && address_is_wildcard(c->bind_addr)) /* */
            report_add(report,
                       "IGGY_KAFKA_BIND_ADDR=%s listens on every address of the machine: "
                       "IGGY_KAFKA_ADVERTISED_HOST must name the host that clients connect to",
                       c->bind_addr);
        return;
    }
    check_short_form(c, report);
    read_entries(c, CONFIG_LISTENERS, c->listener_texts[0], report, add_listener);
    if (has_text(c, CONFIG_ADVERTISED_LISTENERS))
        read_entries(c, CONFIG_ADVERTISED_LISTENERS, c->listener_texts[1], report, advertise);
    c->sasl_enabled = false;
    for (int i = 0; i < c->kafka_count; i++) {
        check_listener(c, &c->kafka[i], report);
        c->sasl_enabled |= c->kafka[i].has_logins;
    }
}
