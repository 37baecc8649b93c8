#include "api/queues/attention.h"

#include <string.h>

#include "service/service.h"
#include "sources/runner/sources.h"

bool queue_source_needs_attention(const struct service *s, struct span queue) {
    struct source_status source;
    return sources_status(s->sources, queue, &source) &&
           (source.state == SOURCE_PAUSED || source.state == SOURCE_FULL ||
            source.state == SOURCE_FAILING || source.stalls.n > strlen("[]"));
}

unsigned queue_attention(const struct service *s, int64_t now, const struct queue_view *q) {
    int64_t idle_since = engine_queue_unattended(s->engine, now, q);
    unsigned attention = 0;
    if (q->paused_at != 0)
        attention |= ATTENTION_PAUSED;
    if (q->breaker != BREAKER_CLOSED)
        attention |= ATTENTION_BREAKER_OPEN;
    if (idle_since != 0 && now - idle_since >= ATTENTION_IDLE_MS)
        attention |= ATTENTION_NO_WORKERS;
    if (q->soonest_expiry != 0 && q->soonest_expiry - now < ATTENTION_EXPIRY_MS)
        attention |= ATTENTION_EXPIRING;
    if (queue_source_needs_attention(s, q->name))
        attention |= ATTENTION_SOURCE;
    if (slowdown_is_by_protect(&q->slowdown))
        attention |= ATTENTION_SLOWED;
    return attention;
}

void view_attention(unsigned attention, struct json_writer *w) {
    static const char *const names[] = {"paused",   "breaker_open", "no_workers",
                                        "expiring", "source",       "slowed"};
    if (attention == 0)
        return;
    json_name(w, "attention");
    json_begin(w, '[');
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (attention & 1U << i)
            json_put_str(w, names[i]);
    json_end(w, ']');
}
