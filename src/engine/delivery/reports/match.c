#include "engine/delivery/reports/match.h"

#include "engine/prefetch.h"
#include "engine/store/letter_source.h"
#include "engine/store/read.h"
#include "engine/store/report_index.h"
#include "engine/store/story.h"
#include "model/content/placeholder.h"
#include "model/predicate/message_fields.h"
#include "model/source_record.h"

#include <stdio.h>
#include <sys/param.h>

/* -- scope ------------------------------------------------------------------------------------- */

static bool is_in_scope(const struct record_report *r, struct span queue) {
    return queue.n > 0 && (r->queue.n > 0 ? span_equal(queue, r->queue)
                                          : queue_patterns_match(r->permitted, queue));
}

/* A worker may know a URL or a resource name by its last segment. */
static struct span last_segment(struct span name) {
    size_t n = 0;
    while (n < name.n && name.p[name.n - n - 1] != '/')
        n++;
    return n < name.n ? span_of(name.p + name.n - n, n) : name;
}

static bool is_remote_in_scope(const struct record_report *r, struct span name) {
    return name.n > 0 && (is_in_scope(r, name) || is_in_scope(r, last_segment(name)));
}

/* Service Bus addresses ignore case, unless a queue has the exact name. */
static bool is_named_in_other_case(const struct engine *e, const struct record_report *r,
                                   struct span queue) {
    return r->queue.n > 0 &&
           (names_match(r->queue, queue) || names_match(r->queue, last_segment(queue))) &&
           queue_by_name(&e->st, r->queue) == NULL;
}

/* A worker knows its queue without the virtual host, project or topic. */
bool report_names_queue(const struct engine *e, const struct record_report *r, struct span queue) {
    return is_in_scope(r, queue) ||
           (queue_patterns_match(r->permitted, queue) &&
            (is_remote_in_scope(r, queue) || is_named_in_other_case(e, r, queue)));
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

/* The full name in Service Bus, where two topics may have subscriptions of one name. */
static bool is_subscription_in_scope(const struct record_report *r, const struct source_origin *o) {
    if (o->topic.n == 0 || o->consumer.n == 0)
        return false;
    char path[2 * SOURCE_ORIGIN_TEXT_MAX + sizeof "/Subscriptions/"];
    snprintf(path, sizeof path, "%.*s/Subscriptions/%.*s", (int)o->topic.n,
             (const char *)o->topic.p, (int)o->consumer.n, (const char *)o->consumer.p);
    return is_in_scope(r, span_str(path));
}

static bool is_origin_in_scope(const struct record_report *r, const struct source_origin *o,
                               struct span source) {
    if (o->topic.n + o->consumer.n == 0) /* the broker does not say where it failed */
        return queue_patterns_match(r->permitted, source);
    return is_remote_in_scope(r, o->topic) || is_remote_in_scope(r, o->consumer) ||
           is_subscription_in_scope(r, o);
}

/* -- attempts ---------------------------------------------------------------------------------- */

bool event_is_failure(const struct record_event *line) {
    return line->event == EVENT_FAILED || line->event == EVENT_LEASE_EXPIRED;
}

bool event_has_error(const struct record_event *line) {
    return event_is_failure(line) &&
           !error_is_placeholder(line->error_class, line->error, line->detail);
}

struct delivery {
    uint32_t attempt; /* 0 = none */
    bool is_amqp;     /* it had no lease */
};

/* The attempt that was running at the report's time, if it lacks an error. Otherwise the latest that had begun by then, allowing for
 * the worker's clock. None if that attempt precedes the last redrive. */
static struct delivery delivery_of(struct engine *e, const struct slot *s, bool is_collected,
                                   const struct record_report *r) {
    const int64_t at = r->failure.at, latest_at = MIN(r->received_at, at + REPORT_CLOCK_SKEW_MS);
    const uint32_t last = last_attempt(e, s);
    const struct letter *l = slot_letter(&e->st, s);
    /* Without claims: it was delivered by another broker, is a further copy of a letter, or has lost its history. */
    bool is_unrecorded = l != NULL && l->group != 0 && l->dead_seq != 0, is_redriven = false;
    struct delivery latest = {0};
    struct record_event line, end = {0}; /* the texts of `end` are not valid */
    bool end_has_error = false;
    size_t bytes;
    for (uint64_t position = slot_extra(&e->st, s)->history; position != 0;
         position = line.previous) {
        read_event(e, position, &e->story, &line, &bytes);
        if (line.event == EVENT_REDRIVEN || line.event == EVENT_REPLAYED) {
            if (latest.attempt == 0)
                return (struct delivery){
                    .attempt = is_unrecorded && is_collected && line.at <= latest_at ? last : 0};
            is_redriven = true;
        } else if ((event_is_failure(&line) && excuse_of_line(&line) == EXCUSE_NONE) ||
                   line.event == EVENT_RELEASED) {
            end = line;
            end_has_error = event_has_error(&line);
        } else if (line.event == EVENT_CLAIMED && line.attempt <= last) {
            const struct delivery found = {line.attempt, line.next_at == 0};
            is_unrecorded = false;
            if (latest.attempt == 0 && line.at <= latest_at)
                latest = found;
            if (line.at > at)
                continue;
            if (end.attempt != line.attempt || end.at < at)
                return latest;
            if (is_redriven)
                return (struct delivery){0};
            return end_has_error ? latest : found;
        }
    }
    if (is_unrecorded)
        return (struct delivery){.attempt = last};
    return latest;
}

/* Its count is 0 if the entry's message is no candidate. */
static struct report_match candidate_of(struct engine *e, const struct index_entry *entry,
                                        const struct record_report *r) {
    const struct report_match none = {0};
    const uint32_t i = slot_find(&e->st, entry->id);
    if (i == 0)
        return none;
    const struct slot *s = slot_at(&e->st, i);
    const struct letter *l = slot_letter(&e->st, s);
    if (!index_covers(e, s, r->received_at) || queue_at(&e->st, s->queue)->dropping ||
        (entry->is_task && s->state == STATE_SUCCEEDED) ||
        (l != NULL && (l->is_spare || l->edited_to != 0 || slot_extra(&e->st, s)->is_outbound)))
        return none;
    struct source_origin origin;
    const bool is_collected = read_origin(e, s, &origin);
    if (r->is_external && !is_collected)
        return none;
    const struct span queue = failed_in(e, s);
    if (!report_names_queue(e, r, queue) &&
        !(is_collected && is_origin_in_scope(r, &origin, queue)))
        return none;
    const struct delivery d = delivery_of(e, s, is_collected, r);
    if (d.attempt == 0 || (d.is_amqp && entry->is_shadowed))
        return none;
    return (struct report_match){1, s, d.attempt, is_collected};
}

/* -- matching ---------------------------------------------------------------------------------- */

/* Celery retries by publishing the task again, and then acknowledges the earlier message. */
static bool was_retried(const struct engine *e, const struct report_match *earlier,
                        const struct report_match *later) {
    return earlier->slot->id < later->slot->id && earlier->slot->state == STATE_PROCESSING &&
           span_equal(failed_in(e, earlier->slot), failed_in(e, later->slot));
}

static bool lacks_error(struct engine *e, const struct report_match *m) {
    const uint64_t position = slot_extra(&e->st, m->slot)->error;
    struct record_event line = {0};
    size_t bytes;
    if (position != 0)
        read_event(e, position, &e->story, &line, &bytes);
    return m->slot->state != STATE_SUCCEEDED && m->slot->state != STATE_DISCARDED &&
           (line.attempt != m->attempt || !event_has_error(&line));
}

/* A hook reports before it settles, and a consumer starts with its oldest message. */
static bool is_likelier(const struct slot *a, const struct slot *b) {
    const bool is_in_flight = a->state == STATE_PROCESSING;
    if (is_in_flight != (b->state == STATE_PROCESSING))
        return is_in_flight;
    return is_in_flight ? a->id < b->id : a->id > b->id;
}

static struct report_match match_key(struct engine *e, const struct record_report *r,
                                     uint64_t key) {
    struct report_match best = {0};
    bool is_task = true;
    size_t entries = 0;
    for (const struct index_entry *it = NULL; (it = index_next(e->reports.index, key, it));) {
        if (++entries == INDEX_SHARERS_MAX) /* the index may have left out others */
            return (struct report_match){.count = entries};
        const struct report_match m = candidate_of(e, it, r);
        if (m.count == 0)
            continue;
        if (it->is_payload) {
            if (lacks_error(e, &m) && (best.count == 0 || is_likelier(m.slot, best.slot)))
                best = m;
            continue;
        }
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

bool report_prefetch(struct engine *e, const struct record_report *r) {
    bool is_cached = true;
    for (size_t i = 0; i < 2 && r->keys[i] != 0; i++)
        for (const struct index_entry *it = NULL;
             (it = index_next(e->reports.index, r->keys[i], it));) {
            const uint64_t id = it->id;
            is_cached &= engine_prefetch(e, &id, 1, PREFETCH_VIEW);
        }
    return is_cached;
}

struct report_match report_match(struct engine *e, const struct record_report *r) {
    const struct report_match m = match_key(e, r, r->keys[0]);
    if (m.count > 0 || r->keys[1] == 0 || is_fallback_shared(e, r))
        return m;
    return match_key(e, r, r->keys[1]);
}
