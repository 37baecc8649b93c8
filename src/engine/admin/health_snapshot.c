#include "engine/health_snapshot.h"

#include "base/json_member.h"
#include "base/mem.h"
#include "engine/delivery/guard.h"
#include "engine/health.h"
#include "engine/inspect/causes/failing.h"
#include "engine/inspect/mask_scope.h"
#include "engine/state/stored_fields.h"

#include <string.h>
#include <sys/param.h>

enum { CAUSES_BYTES_MAX = 16 * 1024, SNAPSHOT_ROOM = 64 * 1024 };

/* -- integer members --------------------------------------------------------------------------- */

static const struct stored_field EVIDENCE_FIELDS[] = {
    COLUMN(health_evidence, buckets, succeeded),
    COLUMN(health_evidence, buckets, failed),
    COLUMN(health_evidence, buckets, harmed),
    COLUMN(health_evidence, buckets, died),
    COLUMN(health_evidence, buckets, recovered),
    COLUMN(health_evidence, deaths.marks, at),
    COLUMN(health_evidence, deaths.marks, successes),
    COLUMN(health_evidence, repeats.marks, at),
    COLUMN(health_evidence, repeats.marks, successes),
    COLUMN(health_evidence, repeats.marks, recoveries),
    FIELD(health_evidence, deaths.oldest),
    FIELD(health_evidence, repeats.oldest),
    FIELD(health_evidence, bucket_at),
    FIELD(health_evidence, newest),
    FIELD(health_evidence, delivered_at),
    FIELD(health_evidence, succeeded_at),
    FIELD(health_evidence, failed_at),
    FIELD(health_evidence, died_at),
    FIELD(health_evidence, retry_succeeded_at),
    FIELD(health_evidence, successes),
    FIELD(health_evidence, recoveries),
    FIELD(health_evidence, harmed),
    FIELD(health_evidence, has_dead_share),
    FIELD(health_evidence, lacks_successes),
    FIELD(health_evidence, harm.since),
    FIELD(health_evidence, harm.confirmed_at),
    FIELD(health_evidence, harm.due_at),
    FIELD(health_evidence, harm_end),
    FIELD(health_evidence, harm_rate.harmed),
    FIELD(health_evidence, harm_rate.successes),
    FIELD(health_evidence, harm_rate.harmed_mark),
    FIELD(health_evidence, harm_rate.successes_mark),
    FIELD(health_evidence, streak.since),
    FIELD(health_evidence, streak.last_new_at),
    FIELD(health_evidence, streak.last_at),
    FIELD(health_evidence, streak.messages),
    FIELD(health_evidence, streak.successes_before),
    FIELD(health_evidence, streak.successes),
    FIELD(health_evidence, streak.is_interrupted),
    FIELD(health_evidence, streak.has_harm),
    FIELD(health_evidence, streak.stuck_id),
    FIELD(health_evidence, surge.since),
    FIELD(health_evidence, surge.failed),
    FIELD(health_evidence, surge.succeeded),
    FIELD(health_evidence, surge.has_counted),
    FIELD(health_evidence, loop.signal.since),
    FIELD(health_evidence, loop.signal.confirmed_at),
    FIELD(health_evidence, loop.signal.due_at),
    FIELD(health_evidence, loop.id),
    FIELD(health_evidence, loop.failures),
    FIELD(health_evidence, loop.is_crash),
    FIELD(health_evidence, loop.blocking_since),
    FIELD(health_evidence, blocker_id),
    {0},
};

static const struct stored_field SUSPECT_FIELDS[] = {
    FIELD(health_suspect, kind),
    FIELD(health_suspect, id),
    FIELD(health_suspect, signal.since),
    FIELD(health_suspect, signal.confirmed_at),
    FIELD(health_suspect, signal.due_at),
    FIELD(health_suspect, since),
    FIELD(health_suspect, failed_at),
    FIELD(health_suspect, halved_at),
    FIELD(health_suspect, recent.failures),
    FIELD(health_suspect, recent.deliveries),
    FIELD(health_suspect, recent.all_failures),
    FIELD(health_suspect, recent.all_deliveries),
    FIELD(health_suspect, total.failures),
    FIELD(health_suspect, total.deliveries),
    FIELD(health_suspect, total.all_failures),
    FIELD(health_suspect, total.all_deliveries),
    FIELD(health_suspect, is_unproven),
    FIELD(health_suspect, cause),
    FIELD(health_suspect, cause_lead),
    {0},
};

static const struct stored_field GUARD_FIELDS[] = {
    FIELD(guard, lost_at),
    FIELD(guard, copy_failed_at),
    FIELD(guard, limited_at),
    {0},
};

static const struct stored_field BACKLOG_FIELDS[] = {
    FIELD(queue, trend.older.at),
    FIELD(queue, trend.older.ready),
    FIELD(queue, trend.older.deliveries),
    FIELD(queue, trend.newer.at),
    FIELD(queue, trend.newer.ready),
    FIELD(queue, trend.newer.deliveries),
    FIELD(queue, long_trend.older.at),
    FIELD(queue, long_trend.older.ready),
    FIELD(queue, long_trend.older.deliveries),
    FIELD(queue, long_trend.newer.at),
    FIELD(queue, long_trend.newer.ready),
    FIELD(queue, long_trend.newer.deliveries),
    FIELD(queue, has_fallen_behind),
    {0},
};

static const struct stored_field REFUSAL_FIELDS[] = {
    FIELD(queue, refusal.since),
    FIELD(queue, refusal.last_at),
    FIELD(queue, refusal.accepted),
    FIELD(queue, refusal.lacks_memory),
    {0},
};

static const struct stored_field VERDICT_FIELDS[] = {
    FIELD(stored_verdict, absent_since),
    FIELD(stored_verdict, hung_since),
    FIELD(stored_verdict, active_at),
    FIELD(stored_verdict, has_failures),
    {0},
};

static const struct stored_field IMAGE_FIELDS[] = {
    FIELD(record_group, key),
    FIELD(record_group, reason),
    FIELD(record_group, is_explicit),
    FIELD(record_group, state_at),
    FIELD(record_group, first_seen),
    FIELD(record_group, last_seen),
    FIELD(record_group, site),
    FIELD(record_group, lines),
    FIELD(record_group, rules.split_from),
    {0},
};

static const struct stored_field CAUSE_FIELDS[] = {
    FIELD(retry_cause, active_since),
    FIELD(retry_cause, has_acked_failures),
    FIELD(retry_cause, has_foreign_messages),
    COLUMN(retry_cause, recoveries.buckets, number),
    COLUMN(retry_cause, recoveries.buckets, events),
    {0},
};

static void write_text(struct json_writer *w, const char *name, struct span text) {
    if (text.n > 0 && span_is_utf8(text))
        member_put_text(w, name, text);
}

/* -- hosts and versions ------------------------------------------------------------------------ */

static void write_suspects(const struct health_evidence *ev, struct json_writer *w) {
    json_name(w, "suspects");
    json_begin(w, '[');
    for (size_t i = 0; ev->suspects != NULL && i <= HEALTH_SUSPECTS; i++) {
        const struct health_suspect *s = &ev->suspects[i];
        json_begin(w, '{');
        if (s->signal.since != 0) {
            stored_fields_write(SUSPECT_FIELDS, s, w);
            write_text(w, "name", span_of(s->name.chars, s->name.bytes));
        }
        json_end(w, '}');
    }
    json_end(w, ']');
}

static void read_suspects(const struct json *list, struct health_evidence *ev) {
    if (ev->suspects == NULL)
        ev->suspects = mem_alloc((HEALTH_SUSPECTS + 1) * sizeof *ev->suspects);
    for (size_t i = 0; i < json_count(list) && i <= HEALTH_SUSPECTS; i++) {
        struct health_suspect s = {0};
        stored_fields_read(SUSPECT_FIELDS, json_at(list, i), &s);
        scope_text_set(&s.name, member_text(json_at(list, i), "name"));
        if (i == HEALTH_SUSPECTS ? s.kind <= SUSPECT_KEY : s.kind <= SUSPECT_VERSION)
            ev->suspects[i] = s;
    }
}

/* -- causes without letters -------------------------------------------------------------------- */

struct mask_sum {
    const struct engine *engine;
    uint64_t hash;
};

static bool add_mask(void *ctx, struct span queue) {
    struct mask_sum *sum = ctx;
    const struct json *mask = queue_mask(sum->engine, queue);
    if (mask == NULL)
        return true;
    struct buf text = {.max = SIZE_MAX};
    struct json_writer w;
    json_writer_init(&w, &text);
    json_put_value(&w, mask);
    sum->hash += hash64(buf_span(&text), hash64(queue, 0));
    buf_release(&text);
    return true;
}

/* A title may quote a value that a later mask hides, so it is valid only under the same masks. */
static int64_t hash_of_masks(const struct engine *e, const struct queue *q, bool of_all_queues) {
    const struct engine_state *st = &e->st;
    struct mask_sum sum = {.engine = e};
    if (!st->topology.has_had_masks)
        return 0;
    (void)add_mask(&sum, queue_name(q));
    (void)mask_destinations_each(e, queue_name(q), add_mask, &sum);
    for (uint32_t i = st->oldest_queue; of_all_queues && i != 0; i = queue_at(st, i)->newer)
        if (queue_at(st, i)->extensions != NULL)
            (void)add_mask(&sum, queue_name(queue_at(st, i)));
    return (int64_t)(sum.hash >> 1);
}

static void write_cause(const struct engine *e, const struct queue *q, const struct retry_cause *c,
                        struct json_writer *w) {
    const struct record_group *r = &c->image;
    json_begin(w, '{');
    stored_fields_write(IMAGE_FIELDS, r, w);
    stored_fields_write(CAUSE_FIELDS, c, w);
    write_text(w, "title", r->title);
    write_text(w, "error_class", r->error_class);
    write_text(w, "culprit", r->culprit);
    write_text(w, "pattern", r->pattern);
    member_put_number(w, "masks", (uint64_t)hash_of_masks(e, q, c->has_foreign_messages));
    /* The retrying messages add their last failures when they are sorted again. */
    const uint64_t failures = group_count_in_window(r, r->last_seen);
    member_put_number(w, "failures", failures - MIN(failures, c->count));
    json_end(w, '}');
}

/* The involved causes come first. The others are stored for their recoveries, without which they would seem to be failing. */
static void write_causes(const struct engine *e, const struct queue *q, int64_t now,
                         struct json_writer *w) {
    json_name(w, "causes");
    json_begin(w, '[');
    const size_t end = w->out->n + CAUSES_BYTES_MAX;
    for (int pass = 0; pass < 2; pass++) {
        for (const struct retry_cause *c = NULL;
             w->out->n < end && (c = retry_cause_next(&e->st, q, c));) {
            const bool is_involved = cause_health_of(e, q, c->image.key, now).is_involved;
            if (pass == 0 ? is_involved : !is_involved && c->count > 0)
                write_cause(e, q, c, w);
        }
    }
    json_end(w, ']');
}

static void read_cause(struct engine *e, struct queue *q, const struct json *v) {
    struct record_group r = {.title = member_text(v, "title"),
                             .error_class = member_text(v, "error_class"),
                             .culprit = member_text(v, "culprit"),
                             .pattern = member_text(v, "pattern")};
    stored_fields_read(IMAGE_FIELDS, v, &r);
    if (r.reason >= REASON_COUNT || r.last_seen < 0 || retry_cause_by_key(&e->st, r.key) != NULL)
        return;
    group_count_death(&r, r.last_seen, VERSION_NONE);
    r.total = r.hours[r.hour_at % GROUP_HOURS] = r.minutes[r.minute_at % GROUP_MINUTES] =
        (uint32_t)MAX(member_integer(v, "failures", 0), 1);
    struct retry_cause *c = retry_cause_new(&e->st, q, &r);
    if (c == NULL)
        return;
    stored_fields_read(CAUSE_FIELDS, v, c);
    c->is_stale = member_integer(v, "masks", 0) != hash_of_masks(e, q, c->has_foreign_messages);
}

/* -- the queue --------------------------------------------------------------------------------- */

static void write_evidence(const struct engine *e, const struct queue *q, int64_t now,
                           struct json_writer *w) {
    static const struct guard none;
    const struct guard *g = q->guard != NULL ? q->guard : &none;
    const struct health h = engine_health(e, now, queue_name(q));
    const struct stored_verdict verdict = {.absent_since =
                                               h.rule == HEALTH_RULE_ABSENT ? h.since : 0,
                                           .hung_since = h.rule == HEALTH_RULE_HUNG ? h.since : 0,
                                           .active_at = evidence_active_at(&g->health),
                                           .has_failures = h.failure_rule != HEALTH_RULE_NONE};
    json_name(w, "evidence");
    json_begin(w, '{');
    stored_fields_write(EVIDENCE_FIELDS, &g->health, w);
    write_suspects(&g->health, w);
    json_end(w, '}');
    stored_fields_write(VERDICT_FIELDS, &verdict, w);
    stored_fields_write(GUARD_FIELDS, g, w);
    if (q->has_fallen_behind)
        stored_fields_write(BACKLOG_FIELDS, q, w);
    write_causes(e, q, now, w);
}

bool engine_health_snapshot_fits(const struct engine *e) {
    return log_has_room(e->log, LOG_USE_OPTIONAL, SNAPSHOT_ROOM);
}

void engine_health_snapshot(const struct engine *e, int64_t now, struct span queue,
                            struct json_writer *w) {
    const struct queue *q = queue_by_name(&e->st, queue);
    json_begin(w, '{');
    if (q != NULL)
        stored_fields_write(REFUSAL_FIELDS, q, w);
    if (q != NULL && engine_health_snapshot_fits(e))
        write_evidence(e, q, now, w);
    json_end(w, '}');
}

bool engine_health_restore(struct engine *e, struct span queue, const struct json *snapshot) {
    struct queue *q = queue_by_name(&e->st, queue);
    if (q == NULL || snapshot == NULL)
        return false;
    stored_fields_read(REFUSAL_FIELDS, snapshot, q);
    const struct json *evidence = json_get(snapshot, "evidence");
    if (evidence == NULL)
        return false;
    struct guard *g = guard_of(q);
    struct health_evidence *ev = &g->health;
    stored_fields_read(EVIDENCE_FIELDS, evidence, ev);
    ev->newest %= HEALTH_BUCKETS;
    ev->deaths.oldest %= HEALTH_MANY;
    ev->repeats.oldest %= HEALTH_MANY;
    read_suspects(member_array(evidence, "suspects"), ev);
    if (objective_replaces_rules(&q->effective.objectives, OBJECTIVE_DEAD_SHARE))
        evidence_declare_dead_share(ev);
    stored_fields_read(VERDICT_FIELDS, snapshot, &ev->stored);
    ev->is_restored = true;
    stored_fields_read(GUARD_FIELDS, snapshot, g);
    stored_fields_read(BACKLOG_FIELDS, snapshot, q);
    const struct json *causes = member_array(snapshot, "causes");
    for (size_t i = json_count(causes); i-- > 0;)
        read_cause(e, q, json_at(causes, i));
    return true;
}

void engine_health_resume(struct engine *e, int64_t now, struct span queue) {
    const struct queue *q = queue_by_name(&e->st, queue);
    if (q != NULL && q->guard != NULL)
        evidence_resume(&q->guard->health, now);
}
