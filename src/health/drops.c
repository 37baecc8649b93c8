#include "health/drops.h"

#include <inttypes.h>
#include <sys/param.h>

void drop_streak_add(struct drop_streak *s, int64_t now, struct drop_counts totals) {
    if (s->since == 0)
        *s = (struct drop_streak){
            .since = now, .before = totals, .follows_return = s->follows_return};
    s->since = MIN(s->since, now); /* the clock may have been set back */
    s->last_at = now;
}

struct drop_facts drop_facts_of(const struct drop_streak *s, struct drop_counts totals,
                                int64_t finish_ms) {
    if (s->since == 0 || finish_ms == 0)
        return (struct drop_facts){0};
    return (struct drop_facts){
        .since = s->since,
        .last_at = s->last_at,
        .counts = {totals.expired - MIN(s->before.expired, totals.expired),
                   totals.over_length - MIN(s->before.over_length, totals.over_length)},
        .lacks_workers = s->unattended_at != 0,
        .late_since = s->last_at - s->since >= finish_ms ? s->since + finish_ms : 0};
}

void drops_describe(const struct drop_facts *f, struct buf *out) {
    const struct drop_counts *c = &f->counts;
    const uint64_t count = c->expired + c->over_length;
    buf_printf(out, "%" PRIu64 " %s dropped without a dead letter, ", count,
               count == 1 ? "message was" : "messages were");
    if (c->over_length == 0)
        buf_printf(out, "because %s time to live expired", count == 1 ? "its" : "their");
    else if (c->expired == 0)
        buf_add_str(out, "because the queue was at its length limit");
    else
        buf_printf(out, "%" PRIu64 " expired and %" PRIu64 " over the length limit", c->expired,
                   c->over_length);
}
