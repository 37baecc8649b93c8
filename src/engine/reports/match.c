#include "engine/reports/match.h"

#include "model/source_record.h"

/* -- scope ------------------------------------------------------------------------------------- */

static bool is_in_scope(const struct record_report *r, struct span queue) {
    return queue.n > 0 && (r->queue.n > 0 ? span_equal(queue, r->queue)
                                          : queue_patterns_match(r->permitted, queue));
}

/* A worker may know a URL or a resource name by its last segment. */
static bool is_remote_in_scope(const struct record_report *r, struct span name) {
    size_t n = 0;
    while (n < name.n && name.p[name.n - n - 1] != '/')
        n++;
    return name.n > 0 && (is_in_scope(r, name) || is_in_scope(r, span_of(name.p + name.n - n, n)));
}

static struct span failed_in(const struct engine *e, const struct slot *s) {
    const struct letter *l = slot_letter(&e->st, s);
    const struct queue *q = queue_at(&e->st, s->queue);
    return l != NULL && l->group != 0 && l->dead_seq != 0
               ? group_owner(&e->st, group_at(&e->st, l->group))
               : span_of(q->name, q->name_bytes);
}

static bool read_origin(struct engine *e, const struct slot *s, struct source_origin *ret) {
    if (slot_letter(&e->st, s) == NULL)
        return false;
    struct record_message m;
    read_message_but(e, s, 0, &e->message, &m);
    return source_origin_unpack(m.provenance, ret) && !ret->is_live;
}

static bool is_origin_in_scope(const struct record_report *r, const struct source_origin *o,
                               struct span source) {
    if (o->topic.n + o->consumer.n == 0) /* the broker does not say where it failed */
        return queue_patterns_match(r->permitted, source);
    return is_remote_in_scope(r, o->topic) || is_remote_in_scope(r, o->consumer);
}

/* -- attempts ---------------------------------------------------------------------------------- */

uint32_t last_attempt(const struct engine *e, const struct slot *s) {
    const struct letter *l = slot_letter(&e->st, s);
    const bool is_moved = l != NULL && l->dead_seq != 0 && slot_source(&e->st, s).n > 0;
    return is_moved ? l->deliveries_before : (uint32_t)s->deliveries;
}

/* The latest attempt that had begun at that time, since the last redrive; 0 if there is none. */
static uint32_t attempt_at(struct engine *e, const struct slot *s, bool is_collected, int64_t at) {
    const uint32_t last = last_attempt(e, s);
    const struct letter *l = slot_letter(&e->st, s);
    /* Without claims: it was delivered by another broker, is a further copy of a letter, or has lost its history. */
    bool is_unrecorded = l != NULL && l->group != 0 && l->dead_seq != 0;
    struct record_event line;
    size_t bytes;
    for (uint64_t position = slot_extra(&e->st, s)->history; position != 0;
         position = line.previous) {
        read_event(e, position, &e->story, &line, &bytes);
        if (line.event == EVENT_REDRIVEN || line.event == EVENT_REPLAYED)
            return is_unrecorded && is_collected && line.at <= at ? last : 0;
        if (line.event != EVENT_CLAIMED || line.attempt > last)
            continue;
        if (line.at <= at)
            return line.attempt;
        is_unrecorded = false;
    }
    return is_unrecorded ? last : 0;
}

/* 0 if the message is no candidate. */
static uint32_t candidate_attempt(struct engine *e, const struct slot *s,
                                  const struct record_report *r) {
    const struct letter *l = slot_letter(&e->st, s);
    if (!index_covers(e, s, r->received_at) || queue_at(&e->st, s->queue)->dropping ||
        (l != NULL && (l->is_spare || slot_extra(&e->st, s)->is_outbound)))
        return 0;
    struct source_origin origin;
    const bool is_collected = read_origin(e, s, &origin);
    const struct span queue = failed_in(e, s);
    /* A worker knows its queue without the virtual host, project or topic. */
    const bool is_named = is_in_scope(r, queue) || (queue_patterns_match(r->permitted, queue) &&
                                                    is_remote_in_scope(r, queue));
    if (!is_named && !(is_collected && is_origin_in_scope(r, &origin, queue)))
        return 0;
    return attempt_at(e, s, is_collected, r->failure.at);
}

/* -- matching ---------------------------------------------------------------------------------- */

/* Celery retries by publishing the task again, and then acknowledges the earlier message. */
static bool was_retried(const struct engine *e, const struct report_match *earlier,
                        const struct report_match *later) {
    return earlier->slot->id < later->slot->id && earlier->slot->state == STATE_PROCESSING &&
           span_equal(failed_in(e, earlier->slot), failed_in(e, later->slot));
}

static struct report_match match_key(struct engine *e, const struct record_report *r,
                                     uint64_t key) {
    struct report_match best = {0};
    bool is_task = true;
    size_t entries = 0;
    for (const struct index_entry *it = NULL; (it = index_next(e->reports.index, key, it));) {
        if (++entries == INDEX_SHARERS_MAX) /* the index may have left out others */
            return (struct report_match){.count = entries};
        const uint32_t i = slot_find(&e->st, it->id);
        struct report_match m = {.count = 1, .slot = i != 0 ? slot_at(&e->st, i) : NULL};
        if (i == 0 || (it->is_task && m.slot->state == STATE_SUCCEEDED) ||
            (m.attempt = candidate_attempt(e, m.slot, r)) == 0)
            continue;
        is_task = is_task && it->is_task;
        if (best.count == 0 || (is_task && was_retried(e, &best, &m)))
            best = m;
        else if (!is_task || !was_retried(e, &m, &best))
            return (struct report_match){.count = 2};
    }
    return best;
}

/* True if a report about another message has the same trace context. */
static bool is_fallback_shared(const struct engine *e, const struct record_report *r) {
    uint32_t cursor = 0;
    for (const struct waiting_report *w; (w = report_next(&e->st.reports, r->keys[1], &cursor));)
        if (w->image.keys[0] != r->keys[0])
            return true;
    return false;
}

struct report_match report_match(struct engine *e, const struct record_report *r) {
    const struct report_match m = match_key(e, r, r->keys[0]);
    if (m.count > 0 || r->keys[1] == 0 || is_fallback_shared(e, r))
        return m;
    return match_key(e, r, r->keys[1]);
}
