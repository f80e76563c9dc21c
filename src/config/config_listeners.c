/*
 * The Kafka listeners: those of LISTENERS and ADVERTISED_LISTENERS, or the one of the short form (BIND_ADDR, ADVERTISED_HOST, ADVERTISED_PORT),
 * to which INTERNAL_LISTENER adds a second.
 *
 *   LISTENERS=internal:PLAINTEXT://10.0.0.5:9092,SSL://0.0.0.0:9093
 *   ADVERTISED_LISTENERS=SSL://kafka.example.com:9093
 *
 * Or, as on Kafka, LISTENERS=INTERNAL://:9092 with LISTENER_SECURITY_PROTOCOL_MAP=INTERNAL:PLAINTEXT.
 */
#include <ctype.h>
#include <netdb.h>
#include <stdio.h>
#include <unistd.h>

#include "config/config_impl.h"

#include "base/address.h"

#define CONTROLLER "CONTROLLER"
#define SHORT_NAME "kafka" /* of the listener of BIND_ADDR */
#define INTERNAL   "internal"
#define BLANKS     " \t\r\n"

static const struct {
    const char *name;
    bool has_tls, has_logins;
} protocols[] = {{"PLAINTEXT", false, false},
                 {"SSL", true, false},
                 {"SASL_PLAINTEXT", false, true},
                 {"SASL_SSL", true, true}};

/* "NAME://HOST:PORT" or "NAME:PROTOCOL://HOST:PORT", cut into its parts. */
struct listener_entry {
    const char *name, *protocol; /* protocol NULL: not given */
    char *address;               /* "HOST:PORT" */
};

/*
 * On Kafka, the brackets around any host are optional. Returns the address with brackets only around IPv6.
 * It may begin two bytes earlier, where the entry had its slashes.
 */
static char *settle_brackets(char *address) {
    char *colon = strrchr(address, ':');
    if (!colon)
        return address;

    const size_t len = (size_t)(colon - address);
    const bool is_ipv6 = memchr(address, ':', len) != NULL;
    if (address[0] == '[' && colon[-1] == ']' && !is_ipv6)
        return memmove(address + 2, address + 1, len - 2);
    if (!is_ipv6 || strspn(address, "0123456789abcdefABCDEF:.") < len)
        return address;

    memmove(address - 1, address, len);
    address[-2] = '[';
    colon[-1] = ']';
    return address - 2;
}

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
    if (!slashes || colon == at)
        return false;
    for (const char *letter = at; letter < colon; letter++)
        if (iscntrl((unsigned char)*letter)) /* such names are reserved in the cluster log */
            return false;

    *out = (struct listener_entry){.name = at, .address = settle_brackets(slashes + 3)};
    if (colon != slashes)
        out->protocol = colon + 1;
    *colon = *slashes = '\0';
    return true;
}

struct config_listener *config_find_listener(struct config *c, struct str name) {
    for (int i = 0; i < c->kafka_count; i++)
        if (str_equal_ignoring_case(str_of(c->kafka[i].name), name))
            return &c->kafka[i];
    return NULL;
}

static bool has_text(const struct config *c, enum config_variable v) {
    return c->texts[v] && c->texts[v][0];
}

static bool is_named(struct str text, const char *name) {
    return str_equal_ignoring_case(str_trimmed(text), str_of(name));
}

/* The index in protocols, or -1. */
static int protocol_find(struct str name) {
    for (size_t p = 0; p < COUNT_OF(protocols); p++)
        if (is_named(name, protocols[p].name))
            return (int)p;
    return -1;
}

/* The protocol of the entry itself, of the map, or of the name, as an index. -1: an error was reported. */
static int protocol_of(const struct config *c, const struct listener_entry *e, struct config_report *report) {
    const char *written = e->protocol ? e->protocol : e->name, *map = c->listener_security_protocol_map;
    int p = protocol_find(str_of(written));
    bool is_given = e->protocol != NULL;

    struct str rest = map ? str_of(map) : STR_NULL, pair, name;
    while (str_next_part(&rest, ',', &pair)) {
        if (!str_next_part(&pair, ':', &name) || str_trimmed(name).len == 0)
            continue;

        const int mapped = protocol_find(pair);
        if (mapped < 0 || (is_named(name, e->name) && is_given && mapped != p)) {
            name = str_trimmed(name);
            report_add(report,
                       "IGGY_KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: %.*s must have one protocol of PLAINTEXT, "
                       "SSL, SASL_PLAINTEXT and SASL_SSL, as in INTERNAL:PLAINTEXT,EXTERNAL:SSL",
                       (int)name.len, name.ptr);
            return -1;
        }
        if (is_named(name, e->name)) {
            p = mapped;
            is_given = true;
        }
    }

    if (p < 0)
        report_add(report,
                   "IGGY_KAFKA_LISTENERS: %.64s is not a protocol; use PLAINTEXT, SSL, SASL_PLAINTEXT or "
                   "SASL_SSL, or a name before the protocol, as in internal:PLAINTEXT://127.0.0.1:9092, or "
                   "IGGY_KAFKA_LISTENER_SECURITY_PROTOCOL_MAP",
                   written);
    return p;
}

/* Terminates the host inside address. As on Kafka, an empty host stands for the name of the machine. */
static const char *cut_host(const struct config *c, char *address) {
    const struct str host = address_parse(address).host;
    address[host.ptr - address + host.len] = '\0';
    return host.len > 0 ? host.ptr : c->host_name;
}

/* The host may be empty. */
static bool is_host_and_port(const char *address) {
    static const struct value_type type = {.kind = VALUE_HOST_AND_PORT};
    const struct address a = address_parse(address);
    const char *unused;
    char why[VALUE_WHY_BYTES];
    return a.host.len == 0 ? a.port >= 0 : value_parse(&type, address, &unused, why) == ST_OK;
}

/* Writes "IP:port", and prefers IPv4, as Kafka does. False: the host is not known. Blocks. */
static bool look_up(const char *host, int port, char out[ADDRESS_TEXT_BYTES]) {
    const struct addrinfo ip4 = {.ai_family = AF_INET}, ip6 = {.ai_family = AF_INET6};
    struct addrinfo *found;
    char service[12];
    snprintf(service, sizeof service, "%d", port);

    if (host[strspn(host, "0123456789.")] == '\0') /* the resolver would read 10.0.5 as 10.0.0.5 */
        return false;
    if (getaddrinfo(host, service, &ip4, &found) != 0 && getaddrinfo(host, service, &ip6, &found) != 0)
        return false;

    address_print_socket(found->ai_addr, out, ADDRESS_TEXT_BYTES);
    freeaddrinfo(found);
    return true;
}

/* Sets the address of the next listener, and advertises its host if that is not an IP address. */
static bool settle_address(struct config *c, char *address) {
    struct config_listener *l = &c->kafka[c->kafka_count];
    char *found = c->listener_addresses[c->kafka_count];
    const struct address a = address_parse(address);
    if (!is_host_and_port(address))
        return false;

    *l = (struct config_listener){.address = address};
    if (a.family != AF_UNSPEC)
        return true;

    const char *ip = value_host_ip(a.host);
    l->address = found;
    l->advertised_host = cut_host(c, address);
    if (ip)
        address_print(str_of(ip), a.port, found, ADDRESS_TEXT_BYTES);
    return ip || look_up(l->advertised_host, a.port, found);
}

static void add_listener(struct config *c, const struct listener_entry *e, struct config_report *report) {
    struct config_listener *l = &c->kafka[c->kafka_count];

    /* On Kafka this listener serves no records, so it often has no logins. It must not let clients in. */
    if (!e->protocol && strcasecmp(e->name, CONTROLLER) == 0) {
        c->skips_controller = true;
        return;
    }

    const int p = protocol_of(c, e, report);
    if (p < 0)
        return;
    /* Metrics use the names as labels, so each name has one listener. */
    if (config_find_listener(c, str_of(e->name)) || strcasecmp(e->name, "iggy") == 0) {
        report_add(report,
                   "IGGY_KAFKA_LISTENERS has two listeners with the name %.64s; give one another name, as in "
                   "internal:%s://127.0.0.1:9092",
                   e->name, protocols[p].name);
        return;
    }
    if (!settle_address(c, e->address)) {
        report_add(report,
                   "IGGY_KAFKA_LISTENERS: the address \"%.64s\" of %.64s must be an IP address and a port, "
                   "such as 127.0.0.1:9093, or have a host name that this machine can look up",
                   e->address, e->name);
        return;
    }
    l->name = e->name;
    l->has_tls = protocols[p].has_tls;
    l->has_logins = protocols[p].has_logins;
    c->kafka_count++;
}

static void advertise(struct config *c, const struct listener_entry *e, struct config_report *report) {
    struct config_listener *l = config_find_listener(c, str_of(e->name));
    if (!l && c->skips_controller && strcasecmp(e->name, CONTROLLER) == 0)
        return;
    if (!l && !has_text(c, CONFIG_LISTENERS)) {
        report_add(report,
                   "IGGY_KAFKA_ADVERTISED_LISTENERS: there is no listener %.64s; without "
                   "IGGY_KAFKA_LISTENERS, their names are " SHORT_NAME " and " INTERNAL,
                   e->name);
    } else if (!l) {
        report_add(report, "IGGY_KAFKA_ADVERTISED_LISTENERS: IGGY_KAFKA_LISTENERS has no listener %.64s",
                   e->name);
    } else if (!is_host_and_port(e->address) || address_is_wildcard(e->address)) {
        report_add(
            report,
            "IGGY_KAFKA_ADVERTISED_LISTENERS: the address \"%.64s\" of %.64s must be a host that clients can "
            "reach, and a port, such as kafka.example.com:9092",
            e->address, e->name);
    } else {
        l->advertised_port = address_parse(e->address).port;
        l->advertised_host = cut_host(c, e->address);
        c->is_replaced[CONFIG_ADVERTISED_HOST] |= l == c->kafka;
        c->is_replaced[CONFIG_ADVERTISED_PORT] |= l == c->kafka;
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

/* The image sets these two variables, and a container that sets LISTENERS cannot remove them. */
static bool is_replaced_variable(const struct config *c, enum config_variable v) {
    return (v == CONFIG_BIND_ADDR || v == CONFIG_ADVERTISED_HOST) && c->sources[v] == FROM_ENVIRONMENT &&
           has_text(c, CONFIG_LISTENERS) && c->sources[CONFIG_LISTENERS] == FROM_ENVIRONMENT;
}

void config_warn_of_listeners(const struct config *c, struct config_report *report) {
    if (c->skips_controller)
        report_add(report,
                   "IGGY_KAFKA_LISTENERS: " CONTROLLER " is not opened: this server has no controllers");
    if (strcmp(c->http_addr, "off") == 0 && strcmp(c->texts[CONFIG_HTTP_ADDR], "off") != 0)
        report_add(report,
                   "health checks and metrics are off, because another listener has their default port: "
                   "set IGGY_KAFKA_HTTP_ADDR");
    if (c->backend == BACKEND_EMBEDDED && !config_has_iggy_listener(c) &&
        strcmp(c->texts[CONFIG_IGGY_LISTEN_ADDR], "off") != 0)
        report_add(report, "Iggy clients cannot connect, because another listener has their default port: "
                           "set IGGY_KAFKA_IGGY_LISTEN_ADDR");

    const bool is_long = has_text(c, CONFIG_LISTENERS);
    if (!is_long && has_text(c, CONFIG_INTERNAL_LISTENER) && c->kafka_count == 1)
        report_add(report, "IGGY_KAFKA_INTERNAL_LISTENER has no effect: another listener has its port");

    const enum config_variable cause = is_long ? CONFIG_LISTENERS : CONFIG_ADVERTISED_LISTENERS;
    for (enum config_variable v = 0; v < CONFIG_COUNT; v++)
        if (c->is_replaced[v] && config_is_chosen(c, v) && has_text(c, v))
            report_add(report, CONFIG_PREFIX "%s has no effect beside " CONFIG_PREFIX "%s",
                       config_variables[v].name, config_variables[cause].name);
}

/* Any other setting of the short form is an error, unless LISTENERS comes from a stronger source. */
static void check_short_form(const struct config *c, struct config_report *report) {
    static const enum config_variable others[] = {CONFIG_BIND_ADDR, CONFIG_ADVERTISED_HOST,
                                                  CONFIG_ADVERTISED_PORT, CONFIG_SASL_ENABLED};
    const char *logins = c->sasl_enabled
                             ? "the protocols say where clients log in. To keep the logins, use only "
                               "SASL_PLAINTEXT or SASL_SSL there, and then remove IGGY_KAFKA_SASL_ENABLED"
                             : "the protocols say where clients log in";

    for (size_t i = 0; i < COUNT_OF(others); i++)
        if (config_is_chosen(c, others[i]) && c->sources[others[i]] >= c->sources[CONFIG_LISTENERS] &&
            !is_replaced_variable(c, others[i]))
            report_add(report,
                       "IGGY_KAFKA_LISTENERS and " CONFIG_PREFIX "%s cannot be set together: with "
                       "IGGY_KAFKA_LISTENERS, %s",
                       config_variables[others[i]].name,
                       others[i] == CONFIG_BIND_ADDR ? "the addresses stand there"
                       : others[i] == CONFIG_SASL_ENABLED
                           ? logins
                           : "IGGY_KAFKA_ADVERTISED_LISTENERS has the addresses");
}

static void check_listener(const struct config *c, const struct config_listener *l,
                           struct config_report *report) {
    if (c->sasl_enabled && !l->has_logins && c->sources[CONFIG_SASL_ENABLED] < c->sources[CONFIG_LISTENERS])
        report_add(report,
                   "IGGY_KAFKA_SASL_ENABLED=true asks all clients to log in, but %s of IGGY_KAFKA_LISTENERS "
                   "has no logins: to keep the logins, give it the protocol %s",
                   l->name, l->has_tls ? "SASL_SSL" : "SASL_PLAINTEXT");
    if (l->has_tls && !c->tls_cert_file)
        report_add(report, "IGGY_KAFKA_LISTENERS: %s needs a certificate: set IGGY_KAFKA_TLS_CERT_FILE",
                   l->name);
    if (!l->advertised_host && address_is_wildcard(l->address))
        report_add(report,
                   "IGGY_KAFKA_LISTENERS: %s listens on every address of the machine: "
                   "IGGY_KAFKA_ADVERTISED_LISTENERS must name the host that clients connect to, as in "
                   "%s://kafka.example.com:%d",
                   l->name, l->name, address_parse(l->address).port);
}

/* ---- the internal listener (A-57) ---- */

static void advertise_internal(struct config *c, struct config_listener *l) {
    l->advertised_port = address_parse(c->internal_text).port;
    l->advertised_host = cut_host(c, c->internal_text);
}

/* The listener gives way to those that the operator has set. */
static void add_internal(struct config *c) {
    const int port = address_parse(c->internal_text).port;
    const char *const others[] = {c->bind_addr, c->http_addr,
                                  config_has_iggy_listener(c) ? c->iggy_listen_addr : "off"};
    assert(c->kafka_count == 1 && port > 0);
    for (size_t i = 0; i < COUNT_OF(others); i++)
        if (address_parse(others[i]).port == port)
            return;

    struct config_listener *l = &c->kafka[c->kafka_count++];
    address_print(address_parse(c->bind_addr).host, port, c->listener_addresses[1], ADDRESS_TEXT_BYTES);
    *l = c->kafka[0];
    l->name = INTERNAL;
    l->address = c->listener_addresses[1];
    advertise_internal(c, l);
}

/* The map cannot change the protocol of these listeners, so it must agree with it. */
static void check_protocol_map(const struct config *c, struct config_report *report) {
    for (const struct config_listener *l = c->kafka; l < c->kafka + c->kafka_count; l++) {
        const int p = (l->has_tls ? 1 : 0) + (l->has_logins ? 2 : 0);
        assert(protocols[p].has_tls == l->has_tls && protocols[p].has_logins == l->has_logins);

        const struct listener_entry entry = {.name = l->name, .protocol = protocols[p].name};
        if (protocol_of(c, &entry, report) < 0) {
            report_add(report,
                       "without IGGY_KAFKA_LISTENERS, the map must agree with the protocol %s, which "
                       "IGGY_KAFKA_TLS_CERT_FILE and IGGY_KAFKA_SASL_ENABLED choose",
                       entry.protocol);
            return;
        }
    }
}

/* An override of compose.yaml may repeat the two listeners with other protocols or addresses. */
static void keep_advertised(struct config *c) {
    struct config_listener *first = config_find_listener(c, STR(SHORT_NAME));
    struct config_listener *second = config_find_listener(c, STR(INTERNAL));
    if (!first || !second)
        return;

    const bool has_wildcard = address_is_wildcard(first->address) || address_is_wildcard(second->address);
    const bool has_other_port = address_parse(second->address).port != address_parse(c->internal_text).port;
    if (!has_wildcard && (has_other_port || config_is_chosen(c, CONFIG_ADVERTISED_LISTENERS)))
        return;

    if (c->advertised_host) {
        first->advertised_host = c->advertised_host;
        first->advertised_port = address_parse(c->bind_addr).port;
        c->is_replaced[CONFIG_BIND_ADDR] = c->is_replaced[CONFIG_ADVERTISED_HOST] = false;
    }
    advertise_internal(c, second);
}

/* False: it is not set, or an error was reported. */
static bool take_internal(struct config *c, struct config_report *report) {
    if (!has_text(c, CONFIG_INTERNAL_LISTENER))
        return false;

    snprintf(c->internal_text, sizeof c->internal_text, "%s", c->internal_listener);
    if (is_host_and_port(c->internal_text) && !address_is_wildcard(c->internal_text) &&
        address_parse(c->internal_text).port > 0)
        return true;

    report_add(report, "IGGY_KAFKA_INTERNAL_LISTENER must be a host that clients can reach, and a port, such "
                       "as kafka:19093");
    return false;
}

/* ---- both forms ---- */

static void settle_short_form(struct config *c, bool has_internal, struct config_report *report) {
    c->kafka[0] = (struct config_listener){.name = SHORT_NAME,
                                           .address = c->bind_addr,
                                           .advertised_host = c->advertised_host,
                                           .advertised_port = (int)c->advertised_port,
                                           .has_tls = c->tls_cert_file != NULL,
                                           .has_logins = c->sasl_enabled};
    c->kafka_count = 1;
    if (!c->advertised_host && c->literals[CONFIG_BIND_ADDR] &&
        strcasestr(c->literals[CONFIG_BIND_ADDR], "localhost"))
        c->kafka[0].advertised_host = "localhost";
    if (has_internal)
        add_internal(c);

    if (has_text(c, CONFIG_LISTENER_SECURITY_PROTOCOL_MAP) && has_internal)
        check_protocol_map(c, report);
    else if (has_text(c, CONFIG_LISTENER_SECURITY_PROTOCOL_MAP))
        report_add(report, "IGGY_KAFKA_LISTENER_SECURITY_PROTOCOL_MAP needs IGGY_KAFKA_LISTENERS");
    if (has_text(c, CONFIG_ADVERTISED_LISTENERS) && has_internal)
        read_entries(c, CONFIG_ADVERTISED_LISTENERS, c->listener_texts[1], report, advertise);
    else if (has_text(c, CONFIG_ADVERTISED_LISTENERS))
        report_add(report, "IGGY_KAFKA_ADVERTISED_LISTENERS needs IGGY_KAFKA_LISTENERS; with "
                           "IGGY_KAFKA_BIND_ADDR, set IGGY_KAFKA_ADVERTISED_HOST instead, and for another "
                           "port IGGY_KAFKA_ADVERTISED_PORT");

    if (!c->kafka[0].advertised_host && address_is_wildcard(c->bind_addr)) /* */
        report_add(report,
                   "IGGY_KAFKA_BIND_ADDR=%s listens on every address of the machine: "
                   "IGGY_KAFKA_ADVERTISED_HOST must name the host that clients connect to",
                   c->bind_addr);
}

void config_settle_listeners(struct config *c, struct config_report *report) {
    const bool has_internal = take_internal(c, report);
    (void)gethostname(c->host_name, sizeof c->host_name - 1); /* fails only for a short buffer */
    if (!has_text(c, CONFIG_LISTENERS)) {
        settle_short_form(c, has_internal, report);
        return;
    }

    check_short_form(c, report);
    c->is_replaced[CONFIG_BIND_ADDR] = true;
    c->is_replaced[CONFIG_ADVERTISED_HOST] = c->is_replaced[CONFIG_ADVERTISED_PORT] = true;
    read_entries(c, CONFIG_LISTENERS, c->listener_texts[0], report, add_listener);
    c->is_replaced[CONFIG_INTERNAL_LISTENER] = !config_find_listener(c, STR(INTERNAL));
    if (has_text(c, CONFIG_ADVERTISED_LISTENERS))
        read_entries(c, CONFIG_ADVERTISED_LISTENERS, c->listener_texts[1], report, advertise);
    else if (has_internal)
        keep_advertised(c);
    if (c->kafka_count == 0 && report->count == 0)
        report_add(report, "IGGY_KAFKA_LISTENERS needs a listener for clients beside " CONTROLLER);

    bool has_logins = false;
    for (int i = 0; i < c->kafka_count; i++) {
        check_listener(c, &c->kafka[i], report);
        has_logins |= c->kafka[i].has_logins;
    }
    c->sasl_enabled = has_logins;
}
