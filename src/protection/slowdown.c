#include "protection/slowdown.h"

#include "base/clock.h"

#include <assert.h>
#include <inttypes.h>

const char *slowdown_kind_name(enum slowdown_kind kind) {
    static const char *const names[] = {
        [SLOWDOWN_NONE] = "none",       [SLOWDOWN_WORKER] = "worker",
        [SLOWDOWN_KEY] = "key",         [SLOWDOWN_OUTAGE] = "outage",
        [SLOWDOWN_BREAKER] = "breaker", [SLOWDOWN_THROTTLED] = "throttled"};
    return names[kind];
}

bool slowdown_is_by_protect(const struct slowdown *s) {
    return s->kind == SLOWDOWN_WORKER || s->kind == SLOWDOWN_KEY || s->kind == SLOWDOWN_OUTAGE;
}

/* For example: worker "web-3" at 10.0.0.3 and 2 more */
static void add_subject(const struct slowdown *s, const char *noun, struct buf *out) {
    if (s->name.n > 0)
        buf_printf(out, "%s \"%.*s\"", noun, (int)s->name.n, (const char *)s->name.p);
    else
        buf_printf(out, "a %s", noun);
    if (s->address.n > 0)
        buf_printf(out, " at %.*s", (int)s->address.n, (const char *)s->address.p);
    if (s->port != 0)
        buf_printf(out, ":%u", (unsigned)s->port);
    if (s->count > 1)
        buf_printf(out, " and %" PRIu32 " more", s->count - 1);
}

void slowdown_describe(const struct slowdown *s, struct buf *out) {
    switch (s->kind) {
    case SLOWDOWN_WORKER:
        add_subject(s, "worker", out);
        buf_printf(out, " %s only probes: every attempt has failed", s->count > 1 ? "get" : "gets");
        break;
    case SLOWDOWN_KEY:
        buf_add_str(out, "the retries of ");
        add_subject(s, s->is_task ? "task" : "key", out);
        buf_add_str(out, " are slowed: every attempt has failed");
        break;
    case SLOWDOWN_OUTAGE:
        buf_add_str(out, s->is_suspension
                             ? "retries are suspended: many new messages have failed"
                             : "the workers get only probes: every attempt has failed");
        break;
    case SLOWDOWN_BREAKER:
        buf_add_str(out, "all workers get only probes: the circuit breaker has not closed");
        break;
    case SLOWDOWN_THROTTLED:
        buf_add_str(out, "calls to the webhook are throttled: none has succeeded");
        break;
    case SLOWDOWN_NONE:
        assert(false && "nothing is held back");
    }
    char since[TIME_TEXT_SIZE];
    time_format(s->since, since);
    buf_printf(out, " since %s UTC", since);
    if (s->error.n > 0)
        buf_printf(out, " (last error: %.*s)", (int)s->error.n, (const char *)s->error.p);
}
