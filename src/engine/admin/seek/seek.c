/* A seek has up to three phases: it lists the messages of the snapshot, resets the queue's own messages, and copies those
 * that the queue lacks from the archive. Each step plans, audits, and then writes. */
#include "engine/seek.h"
#include "base/clock.h"
#include "base/mem.h"
#include "engine/admin/seek/archive.h"
#include "engine/admin/seek/copy.h"
#include "engine/delivery/arrival.h"
#include "engine/delivery/length.h"
#include "engine/inspect/routing/route.h"
#include "engine/lineage.h"
#include "engine/memory.h"
#include "engine/store/append.h"
#include "engine/store/audit.h"
#include "engine/store/context.h"
#include "engine/store/envelopes.h"
#include "engine/store/read.h"
#include "engine/store/transition.h"
#include "model/webhook_id.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

enum phase { PHASE_LIST_SNAPSHOT, PHASE_RESET_QUEUE, PHASE_COPY_ARCHIVE, PHASE_DONE };

struct known {
    uint64_t publish_id;
    uint32_t next;
    bool is_present; /* in the queue */
};

struct seek {
    struct engine *engine;
    uint64_t queue, archive; /* numbers; archive 0 = none */
    /* The target: one message, the snapshot's first_id, or else a time. */
    uint64_t id, first_id;
    int64_t time;
    bool has_tag;
    uint64_t tag;
    int64_t restores_from;  /* older succeeded messages stay */
    uint64_t discard_fence; /* the first arrival that stays */
    bool is_resend, is_dry_run;
    bool has_found_id;
    bool has_removed_succeeded; /* before the seek began */
    /* The earliest success among the queue's messages, and the earliest creation among the archive's. */
    int64_t oldest_succeeded_at, oldest_archived_at;
    enum phase phase;
    struct scan scan;
    struct seek_progress progress;
    int64_t growth,
        growth_bytes; /* of the queue, had the earlier steps of a dry run been written */
    struct act act;
    struct span description; /* for the audit log */
    char *texts;
    /* The messages of the snapshot, and those that the queue keeps. Index 0 is unused. */
    struct known *known;
    uint32_t known_cap;
    struct hash_index by_publish_id;
};

struct plan {
    const struct slot *discards[RECORD_GONE_IDS], *copies[RECORD_GONE_IDS];
    uint32_t discard_count, copy_count;
    uint64_t added, added_bytes; /* to the queue's unfinished messages */
    size_t log_bytes;
};

/* -- known messages ---------------------------------------------------------------------------- */

static uint64_t known_hash(void *ctx, uint32_t i) {
    const struct known *k = &((struct seek *)ctx)->known[i];
    return hash64(span_of(&k->publish_id, sizeof k->publish_id), 0);
}

static uint32_t *known_link(void *ctx, uint32_t i) {
    return &((struct seek *)ctx)->known[i].next;
}

static struct known *known_find(const struct seek *s, uint64_t id) {
    uint32_t i = hash_index_first(&s->by_publish_id, hash64(span_of(&id, sizeof id), 0));
    while (i && s->known[i].publish_id != id)
        i = s->known[i].next;
    return i ? &s->known[i] : NULL;
}

static struct known *known_add(struct seek *s, uint64_t id) {
    struct known *k = known_find(s, id);
    if (k)
        return k;
    uint32_t i = s->by_publish_id.count + 1;
    if (i >= s->known_cap) {
        s->known_cap = s->known_cap ? 2 * s->known_cap : 64;
        s->known = mem_grow(s->known, s->known_cap * sizeof *s->known);
    }
    s->known[i] = (struct known){.publish_id = id};
    hash_index_add(&s->by_publish_id, i);
    return &s->known[i];
}

/* -- planning ---------------------------------------------------------------------------------- */

static bool is_wanted(const struct seek *s, const struct record_message *m) {
    uint64_t id = message_publish_id(m);
    if (s->id)
        return m->id == s->id || id == s->id;
    return s->first_id ? id >= s->first_id || known_find(s, id) : m->created_at >= s->time;
}

static bool has_room(const struct seek *s, const struct queue *q, uint64_t messages,
                     uint64_t bytes) {
    /* A queue that drops its oldest messages would take the copies at their expense (K6). */
    if (s->is_resend && !queue_length_allows(q, messages, bytes))
        return false;
    return intake_of(q, messages, bytes) == INTAKE_TAKES;
}

static bool has_room_after(const struct seek *s, const struct queue *q, const struct plan *p) {
    const int64_t messages = s->growth + (int64_t)p->added;
    const int64_t bytes = s->growth_bytes + (int64_t)p->added_bytes;
    return (messages <= 0 && bytes <= 0) ||
           has_room(s, q, (uint64_t)MAX(messages, 0), (uint64_t)MAX(bytes, 0));
}

static enum err plan_copy(struct seek *s, const struct queue *q, const struct slot *slot,
                          struct plan *p) {
    if (copy_frame_bytes(s->engine, slot) > log_frame_bytes_max(s->engine->log))
        return ERR_TOO_LARGE;
    p->copies[p->copy_count++] = slot;
    p->log_bytes += copy_frame_bytes(s->engine, slot);
    if (slot->queue == q->place && slot_is_unfinished(slot))
        return OK;
    if (slot->queue != q->place && engine_memory_is_full(s->engine))
        return ERR_MEMORY_FULL;
    p->added++;
    p->added_bytes += slot->payload_bytes;
    const bool fits = has_room_after(s, q, p);
    s->progress.fitting += fits;
    /* The plan of a resend goes on, to say how many of its messages fit. */
    return fits || (s->is_dry_run && s->is_resend) ? OK : ERR_QUEUE_FULL;
}

static enum err plan_own(struct seek *s, const struct queue *q, const struct slot *slot,
                         const struct record_message *m, struct plan *p) {
    const struct extra *x = slot_extra(&s->engine->st, slot);
    bool is_succeeded = slot->state == STATE_SUCCEEDED;
    const struct letter *l = slot_letter(&s->engine->st, slot);
    bool is_plain_copy = l && l->dead_seq && !l->group;
    bool is_protected = !is_succeeded && (s->is_resend || (l && !is_plain_copy)); /* K3, K6 */
    if (s->id && m->id == s->id)
        s->id = message_publish_id(m); /* by which the archive knows it */
    if (is_succeeded && (m->is_emptied || x->is_outbound || m->created_at < s->restores_from))
        return OK;
    if (is_succeeded)
        s->oldest_succeeded_at = MIN(s->oldest_succeeded_at, (int64_t)slot->updated_at);
    if (!is_wanted(s, m)) {
        if (!is_succeeded && !is_protected && slot_arrival(&s->engine->st, slot) < s->discard_fence)
            p->discards[p->discard_count++] = slot;
        return OK;
    }
    s->has_found_id = s->id != 0;
    if (s->archive) {
        struct known *k = known_add(s, message_publish_id(m));
        /* A dead letter that was both restored and redriven has succeeded twice. */
        if (k->is_present && is_succeeded && m->origin.n == 0)
            return OK;
        k->is_present = true;
    }
    return is_protected || slot->deliveries == 0 ? OK : plan_copy(s, q, slot, p);
}

/* Would the queue receive the message if it were published now? ERR_TOO_LARGE if the rules take too long. */
static enum err check_route(struct seek *s, const struct queue *q, const struct queue *archive,
                            const struct record_message *m, bool *ret_is_routed) {
    struct engine *e = s->engine;
    struct exchange *topic = queue_topic(e, archive);
    struct envelope v;
    if (!topic || envelope_unpack(m->envelope, &v) != OK)
        return OK;
    const uint64_t start = e->published->rule_steps;
    if (v.key_count == 0)
        v.keys[v.key_count++] = (struct span){0};
    const struct message_new archived = {
        .payload = m->payload, .headers = message_headers(e, m), .key = m->key};
    const struct message_keys keys = {.keys = v.keys,
                                      .count = v.key_count,
                                      .headers = archived.headers,
                                      .deaths = &v,
                                      .message = &archived,
                                      .now = m->created_at,
                                      .skips_actions = true,
                                      .rule_steps_end = start + RULE_STEPS_MAX};
    route(&e->st, topic, &keys, e->published);
    const uint64_t steps = e->published->rule_steps - start;
    budget_charge(&s->scan.budget, steps * COST_STEP / RULE_STEPS_MAX);
    *ret_is_routed = q->routed == e->published->routing;
    return steps > RULE_STEPS_MAX ? ERR_TOO_LARGE : OK;
}

static enum err plan_archived(struct seek *s, const struct queue *q, const struct queue *archive,
                              const struct slot *slot, const struct record_message *m,
                              struct plan *p) {
    const struct known *k = known_find(s, message_publish_id(m));
    s->oldest_archived_at = MIN(s->oldest_archived_at, m->created_at);
    if (!is_wanted(s, m) || (k && k->is_present))
        return OK;
    bool is_routed = false;
    enum err err = check_route(s, q, archive, m, &is_routed);
    s->has_found_id = s->id != 0 && is_routed;
    return err == OK && is_routed ? plan_copy(s, q, slot, p) : err;
}

static enum err plan_step(struct seek *s, const struct queue *q, const struct queue *source,
                          struct plan *p) {
    struct engine *e = s->engine;
    enum err err = OK;
    scan_begin_step(e, &s->scan);
    for (const struct slot *slot;
         err == OK && !s->has_found_id && (slot = scan_next(e, source, &s->scan));) {
        struct record_message m;
        read_message_head(e, slot, &e->message, &m);
        if (s->has_tag && webhook_id_tag(engine_log_id(e), m.created_at) != s->tag)
            continue;
        if (m.origin.n > 0 && forwarded_at(e, slot))
            m.created_at = forwarded_at(e, slot);
        if (s->phase == PHASE_RESET_QUEUE)
            err = plan_own(s, q, slot, &m, p);
        else if (slot->state != STATE_PENDING)
            continue;
        else if (s->phase == PHASE_LIST_SNAPSHOT)
            (void)known_add(s, message_publish_id(&m));
        else
            err = plan_archived(s, q, source, slot, &m, p);
    }
    return err;
}

/* -- writing ----------------------------------------------------------------------------------- */

static void emit_audit(struct engine *e, struct audit_entry entry, enum audit_action action,
                       uint32_t count) {
    if (count == 0)
        return;
    entry.action = action;
    entry.count = count;
    log_frame_begin(e->log, audit_bytes(&entry));
    append_audit(e, &entry);
    log_frame_end(e->log);
}

static void note_growth(struct seek *s, const struct plan *p) {
    s->growth += (int64_t)p->added - p->discard_count;
    s->growth_bytes += (int64_t)p->added_bytes;
    for (uint32_t i = 0; i < p->discard_count; i++)
        s->growth_bytes -= p->discards[i]->payload_bytes;
}

static enum err write_step(struct seek *s, int64_t now, const struct queue *q,
                           const struct plan *p) {
    struct engine *e = s->engine;
    if (p->discard_count + p->copy_count == 0)
        return OK;
    struct audit_entry entry = entry_about(q, now, AUDIT_DISCARD, 0, &s->act, "");
    entry.result = s->description;
    size_t bytes = p->log_bytes + 2 * audit_bytes(&entry) + RECORD_GONE_META_MAX + LOG_STATE_ROOM;
    if (!log_has_room(e->log, p->copy_count > 0 ? LOG_USE_ACCEPT : LOG_USE_REMOVE, bytes))
        return ERR_DISK_FULL;
    if (s->is_dry_run) {
        note_growth(s, p);
        return OK;
    }
    emit_audit(e, entry, AUDIT_DISCARD, p->discard_count);
    emit_audit(e, entry, AUDIT_REPLAY, p->copy_count);
    struct removal removal = {.trigger = ON_CLEAR};
    for (uint32_t i = 0; i < p->discard_count; i++)
        removal_add(e, &removal, p->discards[i]);
    removal_finish(e, &removal);
    for (uint32_t i = 0; i < p->copy_count; i++)
        (void)copy_message(e, now, p->copies[i], q);
    (void)relieve(e, now);
    return OK;
}

/* -- the reach of retention -------------------------------------------------------------------- */

/* The policy alone is not enough: it may have been shorter, and limits or a full disk remove messages early. Messages go
 * oldest first, so those that went before a restart were created no later than `oldest_at`, the time of the oldest one left. */
static int64_t complete_from(const struct queue *q, bool has_removed, int64_t oldest_at,
                             int64_t now) {
    if (q->retained_after)
        return MIN(q->retained_after, now) + 1;
    return has_removed ? MIN(oldest_at, now) + 1 : 0;
}

static bool archive_has_removed(const struct queue *archive) {
    return archive->ledger.accepted + archive->ledger.moved_in > archive->count[STATE_PENDING];
}

static int64_t retained_from(const struct seek *s, const struct queue *q,
                             const struct queue *archive, int64_t now) {
    int64_t own = MAX(now - q->effective.base.keep_succeeded_ms + 1,
                      complete_from(q, s->has_removed_succeeded, s->oldest_succeeded_at, now));
    if (queue_topic(s->engine, q))
        own = MAX(own, q->created_at);
    if (!archive)
        return own;
    const int64_t ttl_ms = archive->effective.base.ttl_ms;
    const int64_t by_policy = MAX(archive->created_at, ttl_ms ? now - ttl_ms + 1 : 0);
    const int64_t archived = MAX(by_policy, complete_from(archive, archive_has_removed(archive),
                                                          s->oldest_archived_at, now));
    return MIN(own, MAX(archived, archive_coverage_from(q, archive)));
}

/* -- the operation ----------------------------------------------------------------------------- */

static bool is_subscribed(const struct engine_state *st, const struct queue *q,
                          const struct exchange *topic) {
    for (const struct binding *b = NULL; topic && (b = queue_next_binding(st, q, b));)
        if (b->source == topic->place)
            return true;
    return false;
}

/* Resent messages count against the length limit, so any later publish could then drop an undelivered one. */
static bool drops_overflow(const struct effective_policy *p) {
    const bool has_target =
        p->texts.target.n > 0 && p->base.target_reasons & 1U << REASON_MAX_LENGTH;
    return p->ready.overflow == READY_DROP_OLDEST &&
           !ready_limit_allows(&p->ready, UNLIMITED, UNLIMITED) && p->discards_evicted &&
           !has_target && !dead_topic_takes(p, REASON_MAX_LENGTH);
}

static int64_t restores_from(const struct seek_request *r, const struct queue *archive,
                             int64_t now) {
    if (r->snapshot.n > 0 || !r->ignores_succeeded)
        return INT64_MIN;
    if (!archive)
        return TIME_NEVER;
    return archive->effective.base.ttl_ms ? now - archive->effective.base.ttl_ms : INT64_MIN;
}

static void keep_texts(struct seek *s, const struct seek_request *r) {
    struct buf *text = &s->engine->result;
    char time[TIME_TEXT_SIZE];
    time_format(r->time, time);
    buf_clear(text);
    if (r->id) {
        buf_printf(text, "resend of message %" PRIu64, r->id);
    } else {
        buf_add_str(text, r->is_resend ? "resend from " : "seek to ");
        buf_add_span(text, r->snapshot.n > 0 ? r->snapshot : span_str(time));
    }
    const struct act act = act_cut(&r->act);
    struct span texts[] = {act.actor, act.reason, buf_span(text)};
    s->texts = spans_keep(texts, sizeof texts / sizeof *texts);
    s->act = (struct act){.actor = texts[0], .reason = texts[1]};
    s->description = texts[2];
}

/* Spares the scan the messages before one that the queue still has under this id. */
static uint64_t arrival_before(const struct engine_state *st, const struct queue *q, uint64_t id) {
    const uint32_t i = id ? slot_find(st, id) : 0;
    return i && slot_at(st, i)->queue == q->place ? slot_arrival(st, slot_at(st, i)) - 1 : 0;
}

enum err engine_seek_begin(struct engine *e, int64_t now, const struct seek_request *r,
                           struct seek **ret) {
    assert(r->id == 0 || (r->is_resend && r->snapshot.n == 0));
    struct queue *q = queue_in_use(&e->st, r->queue);
    if (!q)
        return ERR_NO_QUEUE;
    bool is_snapshot = r->snapshot.n > 0;
    const struct queue *archive = is_snapshot ? snapshot_find(&e->st, now, r->snapshot)
                                              : topic_retention(&e->st, queue_topic(e, q));
    if (!is_snapshot && archive == q)
        archive = NULL;
    if (is_snapshot && !archive)
        return ERR_NO_QUEUE;
    if (is_snapshot && (archive == q || !is_subscribed(&e->st, q, queue_topic(e, archive))))
        return ERR_REFUSED;
    if (r->is_resend && drops_overflow(&q->effective))
        return ERR_WRONG_STATE;
    if (q->is_seeking || q->is_being_copied)
        return ERR_IN_USE;
    struct seek *s = *ret = mem_alloc(sizeof *s);
    *s = (struct seek){
        .engine = e,
        .queue = q->number,
        .archive = archive ? archive->number : 0,
        .id = r->id,
        .has_tag = r->has_tag,
        .tag = r->tag,
        .first_id = archive ? archive->effective.archive.first_id : 0,
        .time = r->time,
        .restores_from = restores_from(r, archive, now),
        .discard_fence = r->fence ? r->fence : UINT64_MAX,
        .is_resend = r->is_resend,
        .is_dry_run = r->is_dry_run,
        .has_removed_succeeded =
            q->ledger.succeeded > q->count[STATE_SUCCEEDED] + q->replaced_by_seeks,
        .oldest_succeeded_at = TIME_NEVER,
        .oldest_archived_at = TIME_NEVER,
        .phase = is_snapshot ? PHASE_LIST_SNAPSHOT : PHASE_RESET_QUEUE,
        .scan = {.passed = arrival_before(&e->st, q, r->id), .fence = e->st.next_id - 1},
        .progress.fence = e->st.next_id};
    keep_texts(s, r);
    hash_index_init(&s->by_publish_id, s, known_hash, known_link);
    q->is_seeking = !r->is_dry_run;
    return OK;
}

enum err engine_seek_step(struct seek *s, int64_t now, struct seek_progress *ret) {
    assert(s->phase != PHASE_DONE);
    const struct engine_state *st = &s->engine->st;
    const struct queue *q = queue_in_use_by_number(st, s->queue);
    const struct queue *archive = queue_in_use_by_number(st, s->archive);
    struct plan plan = {0};
    enum err err = !q || (s->archive && !archive)
                       ? ERR_NO_QUEUE
                       : plan_step(s, q, s->phase == PHASE_RESET_QUEUE ? q : archive, &plan);
    if (err == OK)
        err = write_step(s, now, q, &plan);
    if (err == OK) {
        s->progress.discarded += plan.discard_count;
        s->progress.restored += plan.copy_count;
    }
    if (err == OK && (s->scan.is_done || s->has_found_id)) {
        s->phase = s->archive && !s->has_found_id ? s->phase + 1 : PHASE_DONE;
        s->scan = (struct scan){.fence = s->scan.fence};
    }
    s->progress.is_done = s->phase == PHASE_DONE;
    if (s->progress.is_done && !s->id && !s->first_id) {
        s->progress.retained_from = retained_from(s, q, archive, now);
        s->progress.is_partial =
            s->time < s->progress.retained_from &&
            (archive ? archive_has_removed(archive) : s->has_removed_succeeded);
    }
    if (s->progress.is_done && s->id && s->progress.restored == 0)
        err = s->has_found_id ? ERR_WRONG_STATE : ERR_NO_MESSAGE;
    *ret = s->progress;
    return err;
}

void engine_seek_free(struct seek *s) {
    if (!s)
        return;
    struct queue *q = queue_by_number(&s->engine->st, s->queue);
    if (q && !s->is_dry_run) {
        q->is_seeking = false;
        if (q->ready > 0)
            queue_wake(&s->engine->st, q);
        key_wake_all(q);
    }
    hash_index_release(&s->by_publish_id);
    free(s->known);
    free(s->texts);
    free(s);
}
