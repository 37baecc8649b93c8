#include "api/queues/ranking.h"
#include "api/view.h"
#include "api/work.h"
#include "base/kept.h"

#include "api/queues/attention.h"
#include "base/mem.h"

#include <stdlib.h>

enum {
    LOOKS = 1000, /* at queues, in a turn */
};

const char *const ranked_by_names[] = {"dead", "ready", "trouble", "name", "harm", NULL};

struct ranked {
    uint64_t value; /* 0: it isn't listed */
    struct kept name;
};

struct ranking {
    struct work work; /* first */
    enum ranked_by by;
    struct queue_options options;
    uint64_t limit, count, queues, attention_total;
    struct ranked *first; /* `limit` of them, the highest value first */
    struct kept part, after;
    struct kept at; /* the last queue that was seen */
    unsigned looks, in_doubt;
    struct kept doubtful[LOOKS]; /* of this turn: a whole look says whether they are in trouble */
};

static uint8_t small(uint8_t c) {
    return c >= 'A' && c <= 'Z' ? (uint8_t)(c + 'a' - 'A') : c;
}

static bool has_part(struct span name, struct span part) {
    for (size_t at = 0; at + part.n <= name.n; at++) {
        size_t i = 0;
        while (i < part.n && small(name.p[at + i]) == small(part.p[i]))
            i++;
        if (i == part.n)
            return true;
    }
    return false;
}

/* Equal values are in the order of their names. */
static bool precedes(struct span name, uint64_t value, const struct ranked *other) {
    return value != other->value ? value > other->value
                                 : span_compare(name, kept(&other->name)) < 0;
}

static void rank(struct ranking *r, struct span name, uint64_t value) {
    uint64_t i = r->count;
    if (value == 0 || (i == r->limit && !precedes(name, value, &r->first[i - 1])))
        return;
    r->count += i < r->limit;
    for (i = r->count - 1; i > 0 && precedes(name, value, &r->first[i - 1]); i--)
        r->first[i] = r->first[i - 1];
    r->first[i].value = value;
    keep(&r->first[i].name, name);
}

enum harm_level {
    HARM_NONE = 1,
    HARM_RETRYING,
    HARM_DEAD_LETTERS,
    HARM_ATTENTION,
    HARM_DEGRADED,
    HARM_STOPPED_WORK
};

/* Within a level, queues rank by their affected messages. */
static uint64_t harm(enum harm_level level, uint64_t messages) {
    return (uint64_t)level << 56 | messages;
}

/* Of a queue that is healthy or paused. */
static uint64_t harm_of(const struct service *s, int64_t now, const struct queue_view *q) {
    const unsigned attention = queue_attention(s, now, q);
    if (attention != 0)
        return harm(HARM_ATTENTION, q->ready);
    if (q->dead_letters > 0)
        return harm(HARM_DEAD_LETTERS, q->dead_letters);
    return harm(q->retrying > 0 ? HARM_RETRYING : HARM_NONE, q->retrying);
}

static bool see(void *ctx, const struct queue_view *q) {
    struct ranking *r = ctx;
    keep(&r->at, q->name);
    if (!has_part(q->name, kept(&r->part)) || !queue_patterns_match(work_queues(&r->work), q->name))
        return ++r->looks < LOOKS;
    r->queues++;
    struct health health = {0};
    if (r->by == RANKED_BY_HARM)
        health = engine_health(r->work.api->service->engine, r->work.now, q->name);
    bool is_idle = q->ready > 0 && q->waiting == 0 && q->count[STATE_PROCESSING] == 0;
    if (r->by == RANKED_BY_DEAD)
        rank(r, q->name, q->dead_letters + 1);
    else if (r->by == RANKED_BY_READY)
        rank(r, q->name, q->ready + 1);
    else if (r->by == RANKED_BY_NAME) /* they come in this order */
        rank(r, q->name, r->after.n == 0 || span_compare(q->name, kept(&r->after)) > 0);
    else if (r->by == RANKED_BY_HARM && health_is_bad(&health))
        rank(r, q->name,
             harm(health.state == HEALTH_DEGRADED ? HARM_DEGRADED : HARM_STOPPED_WORK,
                  health.messages));
    else if (is_idle || q->paused_at != 0 || q->breaker != BREAKER_CLOSED || q->dead_letters > 0 ||
             q->effective->protects || q->retrying > 0 ||
             queue_source_needs_attention(r->work.api->service, q->name))
        keep(&r->doubtful[r->in_doubt++], q->name);
    else if (r->by == RANKED_BY_HARM)
        rank(r, q->name, harm(HARM_NONE, 0));
    return ++r->looks < LOOKS;
}

/* Queues without workers come first, by backlog; then those with expiring dead letters; then the rest. */
static uint64_t urgency_of(const struct service *s, int64_t now, const struct queue_view *q) {
    unsigned attention = queue_attention(s, now, q);
    int64_t left = q->soonest_expiry > now ? q->soonest_expiry - now : 0;
    if (attention & ATTENTION_NO_WORKERS)
        return ATTENTION_EXPIRY_MS + 1 + q->ready;
    return attention & ATTENTION_EXPIRING ? (uint64_t)(ATTENTION_EXPIRY_MS - left) + 1
                                          : attention != 0;
}

static void write(struct ranking *r) {
    struct json_writer w;
    struct queue_view q;
    uint64_t count = 0;
    json_writer_init(&w, r->work.reply.body);
    json_begin(&w, '{');
    json_name(&w, "queues");
    json_begin(&w, '[');
    for (uint64_t i = 0; i < r->count; i++) {
        if (engine_queue(r->work.api->service->engine, kept(&r->first[i].name), &q) != OK)
            continue; /* it is gone since */
        view_whole_queue(r->work.api->service, &r->work.principal, r->work.now, &q, r->options, &w);
        count++;
    }
    json_end(&w, ']');
    view_number(&w, "count", count);
    view_number(&w, "total", r->queues);
    if (r->by == RANKED_BY_TROUBLE)
        view_number(&w, "attention_total", r->attention_total);
    json_end(&w, '}');
}

static bool go_on(struct work *w) {
    struct ranking *r = (struct ranking *)w;
    struct engine *e = w->api->service->engine;
    const struct queue_range range = {.after = kept(&r->at)};
    r->looks = r->in_doubt = 0;
    engine_queues_in(e, &range, see, r);
    for (unsigned i = 0; i < r->in_doubt; i++) {
        struct queue_view q;
        if (engine_queue(e, kept(&r->doubtful[i]), &q) != OK)
            continue;
        if (r->by == RANKED_BY_HARM) {
            rank(r, q.name, harm_of(w->api->service, w->now, &q));
            continue;
        }
        uint64_t urgency = urgency_of(w->api->service, w->now, &q);
        r->attention_total += urgency > 0;
        rank(r, q.name, urgency);
    }
    if (r->looks == LOOKS)
        return false;
    write(r);
    return true;
}

static void release(struct work *w) {
    free(((struct ranking *)w)->first);
    free(w);
}

void ranking_begin(struct call *c, const struct ranking_query *query) {
    (void)call_engine(c);
    struct ranking *r = mem_alloc(sizeof *r);
    r->by = query->by;
    r->limit = query->limit;
    r->options = query->options;
    r->options.with_failing = true;
    keep(&r->part, query->part);
    keep(&r->after, query->after);
    r->first = mem_alloc(query->limit * sizeof *r->first);
    r->work.step = go_on;
    r->work.release = release;
    work_begin(c, &r->work);
}
