/* Numbers that Kafka accepts, but that are outside the limits in config.def. The nearest one counts. */
#include <inttypes.h>
#include <stdckdint.h>
#include <sys/param.h>

#include "config/config_impl.h"

/* Kafka's ranges. Those of times are in milliseconds. */
static const struct kafka_range {
    enum config_variable setting;
    int64_t least, most;
    int64_t unlimited; /* our value for "no limit", if the range means that and needs no warning; or 0 */
} ranges[] = {
    {CONFIG_DEFAULT_PARTITIONS, 1, INT32_MAX, 0},
    {CONFIG_GROUP_INITIAL_REBALANCE_DELAY_MS, INT32_MIN, INT32_MAX, 0},
    {CONFIG_GROUP_MAX_SESSION_TIMEOUT_MS, INT32_MIN, INT32_MAX, 0},
    {CONFIG_GROUP_MIN_SESSION_TIMEOUT_MS, INT32_MIN, INT32_MAX, 0},
    {CONFIG_IDLE_TIMEOUT_SECS, INT64_MIN, -1, INT32_MAX},
    {CONFIG_IDLE_TIMEOUT_SECS, 1, INT64_MAX, 0},
    {CONFIG_RETENTION_BYTES, INT64_MIN, -1, -1},
    {CONFIG_RETENTION_CHECK_MS, 1, INT64_MAX, 0},
    {CONFIG_RETENTION_MS, INT64_MIN, -1, -1},
    {CONFIG_SASL_MAX_REAUTH_SECS, INT64_MIN, INT64_MAX, 0},
    {CONFIG_SASL_OAUTHBEARER_CLOCK_SKEW_SECS, INT64_C(1000) * INT32_MIN, INT64_C(1000) * INT32_MAX, 0},
    {CONFIG_SASL_OAUTHBEARER_JWKS_ENDPOINT_REFRESH_MS, INT64_MIN, INT64_MAX, 0},
};

/* A setting in seconds is read in milliseconds, because Kafka's value need not be whole seconds. */
static bool number_read(const struct value_type *type, const char *text, int64_t *out) {
    if (type->unit != QUANTITY_SECS)
        return quantity_parse(text, type->kind == VALUE_SIZE ? QUANTITY_BYTES : type->unit, out);

    if (quantity_parse(text, QUANTITY_SECS, out))
        return !ckd_mul(out, *out, 1000);
    return quantity_parse(text, QUANTITY_MS, out);
}

bool config_limit_number(struct config *c, int v, const struct value_type *type) {
    for (const struct kafka_range *r = ranges; r < ranges + COUNT_OF(ranges); r++) {
        int64_t number;
        if ((int)r->setting != v || !number_read(type, c->texts[v], &number) || number < r->least ||
            number > r->most)
            continue;
        assert(type->kind == VALUE_NUMBER || type->kind == VALUE_SIZE);

        /* Rounds up, because 0 can mean "never". */
        if (type->unit == QUANTITY_SECS)
            number = number / 1000 + (number % 1000 > 0);
        number = r->unlimited ? r->unlimited : MIN(MAX(number, type->limits.least), type->limits.most);

        memcpy((char *)c + config_variables[v].offset, &number, sizeof number);
        c->is_limited[v] = !r->unlimited;
        return true;
    }
    return false;
}

void config_warn_of_limits(const struct config *c, struct config_report *report) {
    for (int v = 0; v < CONFIG_COUNT; v++) {
        if (!c->is_limited[v] || !config_has_effect(c, v))
            continue;

        int64_t number;
        memcpy(&number, (const char *)c + config_variables[v].offset, sizeof number);
        report_add(report, CONFIG_PREFIX "%s=%s is valid on Kafka, but this broker uses %" PRId64,
                   config_variables[v].name, c->texts[v], number);
    }
}
