#include "model/policy/policy.h"

#include "model/policy/fields.h"

void policy_texts_spans(const struct policy_texts *t, struct span ret[static POLICY_TEXTS]) {
    ret[0] = t->owner;
    ret[1] = t->breaker_error;
    ret[2] = t->target;
    ret[3] = t->rules;
    ret[4] = t->allow_from;
    ret[5] = t->alerts;
}

struct policy_texts policy_texts_of(const struct span spans[static POLICY_TEXTS]) {
    return (struct policy_texts){.owner = spans[0],
                                 .breaker_error = spans[1],
                                 .target = spans[2],
                                 .rules = spans[3],
                                 .allow_from = spans[4],
                                 .alerts = spans[5]};
}

bool policy_texts_equal(const struct policy_texts *a, const struct policy_texts *b) {
    struct span x[POLICY_TEXTS], y[POLICY_TEXTS];
    policy_texts_spans(a, x);
    policy_texts_spans(b, y);
    for (int i = 0; i < POLICY_TEXTS; i++) {
        if (!span_equal(x[i], y[i]))
            return false;
    }
    return span_equal(a->extensions, b->extensions);
}

bool policy_admits(const struct policy_texts *t, struct span from) {
    if (t->allow_from.n == 0)
        return true;
    struct json_error error;
    struct json *names = json_parse(t->allow_from, &error);
    bool is_named = false;
    for (size_t i = 0; i < json_count(names) && !is_named; i++)
        is_named = span_equal(json_string(json_at(names, i)), from);
    json_free(names);
    return is_named;
}

/* -- backoff --------------------------------------------------------------------------------- */

static int64_t exponential_ms(const struct backoff *b, unsigned n) {
    double wait_ms = (double)b->base_ms, factor = b->factor_milli / 1000.0;
    for (unsigned i = 0; i < n && wait_ms < (double)b->cap_ms; i++) {
        double next_ms = wait_ms * factor;
        if (next_ms <= wait_ms)
            break; /* a factor of 1, or nothing to multiply */
        wait_ms = next_ms;
    }
    return wait_ms < (double)b->cap_ms ? (int64_t)wait_ms : b->cap_ms;
}

static int64_t base_delay_ms(const struct backoff *b, unsigned n) {
    switch (b->kind) {
    case BACKOFF_EXPONENTIAL:
        return exponential_ms(b, n);
    case BACKOFF_FIXED:
        return b->base_ms;
    case BACKOFF_LIST:
        if (b->list_count == 0)
            return 0;
        return b->list_seconds[n == 0              ? 0
                               : n > b->list_count ? b->list_count - 1
                                                   : n - 1] *
               INT64_C(1000);
    }
    return 0;
}

int64_t backoff_delay_ms(const struct backoff *b, unsigned n, uint64_t random) {
    int64_t wait_ms = base_delay_ms(b, n);
    if (wait_ms < 0)
        wait_ms = 0;
    if (wait_ms > BACKOFF_SECONDS_MAX * INT64_C(1000))
        wait_ms = BACKOFF_SECONDS_MAX * INT64_C(1000);

    uint64_t wait = (uint64_t)wait_ms;
    switch (b->jitter) {
    case JITTER_NONE:
        break;
    case JITTER_FULL:
        wait = random % (wait + 1);
        break;
    case JITTER_EQUAL:
        wait = wait / 2 + random % (wait - wait / 2 + 1);
        break;
    }
    return (int64_t)wait;
}
