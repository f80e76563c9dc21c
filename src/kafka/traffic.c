#include "kafka/traffic.h"

#include "kafka/metrics.h"

static int64_t combined(int value, int64_t a, int64_t b) {
    if (value == TRAFFIC_PRODUCE_US_MAX)
        return a > b ? a : b;
    return a + b;
}

void traffic_add(struct traffic *t, int64_t now_us, const int64_t values[TRAFFIC_VALUES]) {
    const int64_t number = now_us / TRAFFIC_STEP_US;
    struct traffic_step *step = &t->steps[number % TRAFFIC_STEPS_KEPT];
    const bool is_new = atomic_load(&step->number) != number;

    for (int i = 0; i < TRAFFIC_VALUES; i++) {
        const int64_t before = counter_get(&step->values[i]);
        counter_add(&step->values[i], combined(i, is_new ? 0 : before, values[i]) - before);
    }
    if (is_new)
        atomic_store(&step->number, number);
}

void traffic_read(const struct kafka *k, int64_t number, int64_t out[TRAFFIC_VALUES]) {
    assert(number >= 0);
    memset(out, 0, TRAFFIC_VALUES * sizeof *out);

    for (int loop = 0; loop <= k->settings.loops_count; loop++) {
        const struct traffic_step *step =
            &metrics_traffic(k->per_loop[loop].metrics)->steps[number % TRAFFIC_STEPS_KEPT];
        for (int i = 0; i < TRAFFIC_VALUES && atomic_load(&step->number) == number; i++)
            out[i] = combined(i, out[i], counter_get(&step->values[i]));
    }
}
