/* Checks the promises of lifecycle_world.h by comparing the messages before and after a step with the clients' actions. */
#include "sim/lifecycle_world.h"

#include "cold_cache.h"
#include "engine/inspect/message_views.h"
#include "engine/inspect/routing/role.h"
#include "engine/masking.h"
#include "engine/store/context.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

enum { LETTER_CREDIT = 1000000, BURST_MS = 1000, YIELD_MS = 1000, TURNS_MAX = 1000 };

/* -- the inventory ----------------------------------------------------------------------------- */

static struct ledger_entry read_entry(struct engine *e, const struct slot *s) {
    struct message_view v;
    view_slot(e, s, SIZE_MAX, &v);
    const struct queue *q = queue_at(&e->st, s->queue);
    struct ledger_entry m = {
        .id = v.id,
        .parent_id = v.parent_id,
        .dead_seq = v.dead_seq,
        .bytes = v.payload.n,
        .updated_at = v.updated_at,
        .tag = (uint32_t)strtoul((const char *)v.payload.p + strlen("{\"tag\":"), NULL, 10),
        .redrive_count = v.redrive_count,
        .job = v.job,
        .job_part = v.job_part,
        .state = v.state,
        .queue = lifecycle_queue_index(v.queue),
        .owner = lifecycle_queue_index(v.source.n > 0 ? v.source : v.queue),
        .origin = lifecycle_queue_index(v.origin),
        .is_letter = v.is_letter,
        .is_ready = slot_set(s) == SET_READY,
        .is_resent = v.redrive_count > 0 && !slot_letter(&e->st, s)->dead_seq && !v.is_unroutable,
        .is_edited = v.edited_to != 0,
        .has_failed = slot_extra(&e->st, s)->reason != REASON_NONE,
        /* A crash may interrupt the deletion of a queue. */
        .is_removed = q->dropping,
        .is_queue_deleted = q->deleted_at != 0};
    engine_mask(e, &v);
    m.is_masked = !memmem(v.payload.p, v.payload.n, SECRET, strlen(SECRET));
    return m;
}

static void take_inventory(struct world *w, struct inventory *ret) {
    const struct engine_state *st = &w->engine->st;
    const struct queue *delay = queue_by_name(st, lifecycle_queue_name(DELAY));
    ret->delay_deaths = delay ? delay->deaths_by[REASON_EXPIRED] : 0;
    ret->count = 0;
    for (uint32_t i = 1; i <= st->slot_count; i++) {
        const struct slot *s = slot_at(st, i);
        if (s->state == STATE_SUCCEEDED || s->state == STATE_DISCARDED || slot_find(st, s->id) != i)
            continue;
        if (ret->count == ENTRIES_MAX)
            world_fail(w, "the messages multiply");
        ret->entries[ret->count++] = read_entry(w->engine, s);
    }
}

static const struct ledger_entry *find(struct inventory *inventory, uint64_t id) {
    FOR_ENTRIES(m, *inventory) {
        if (m->id == id)
            return m;
    }
    return NULL;
}

static void require(struct world *w, bool holds, const char *error, const struct ledger_entry *m) {
    if (!holds)
        world_fail(w, "%s: message %" PRIu64 " in queue %d", error, m->id, m->queue);
}

/* -- messages ---------------------------------------------------------------------------------- */

/* A queue that a resend has restored may lack its setup. */
static const struct effective_policy *policy_of(const struct world *w, int queue) {
    return &queue_by_name(&w->engine->st, lifecycle_queue_name(queue))->effective;
}

static bool has_successor(struct lifecycle_world *l, const struct ledger_entry *old) {
    FOR_ENTRIES(m, l->after) {
        if (m->tag == old->tag && !find(&l->before, m->id) &&
            (!old->is_resent || m->redrive_count >= old->redrive_count))
            return true;
    }
    return false;
}

/* True if the delay may lead to a queue that drops messages. */
static bool delay_leads_to_drops(const struct lifecycle_world *l) {
    for (int i = 0; i < WORK_QUEUES; i++)
        if (l->queues[i].drops && (i > 0) == l->delay_fans_out)
            return true;
    return false;
}

/* If its route does not return, a resent message leaves the delay as a dead letter, which the next queue's limit may drop in the same
 * step. Unless it has failed before, it uses up one of the delay's new deaths. False if nothing accounts for its drop. */
static bool account_for_drop_after_delay(struct lifecycle_world *l,
                                         const struct ledger_entry *old) {
    if (old->queue != DELAY || old->is_queue_deleted || !delay_leads_to_drops(l))
        return false;
    if (old->has_failed)
        return true;
    if (l->before.delay_deaths >= l->after.delay_deaths)
        return false;
    l->before.delay_deaths++;
    return true;
}

/* After a crash, the relay may hold a new message for a topic whose transient subscribers are gone. */
static bool is_for_empty_topic(const struct world *w, const struct ledger_entry *old) {
    const struct exchange *topic = exchange_by_name(&w->engine->st, span_str(FAN_OUT_TOPIC));
    return old->queue == RELAY && !old->is_letter && topic && topic->first == 0;
}

/* A letter that leaves for another queue releases its key. The next message then counts against the limit, as a new one would. */
static bool has_unparked(struct lifecycle_world *l, int queue) {
    FOR_ENTRIES(old, l->before) {
        if (old->queue != queue || old->state != STATE_PARKED)
            continue;
        const struct ledger_entry *m = find(&l->after, old->id);
        if (!m || m->is_ready || m->queue != queue || m->state == STATE_DEAD)
            return true;
    }
    return false;
}

static void check_fate(struct world *w, const struct ledger_entry *old) {
    struct lifecycle_world *l = w->lifecycle;
    const struct ledger_entry *m = find(&l->after, old->id);
    if (l->is_resend_step && old->queue < WORK_QUEUES && !old->is_letter &&
        !has_unparked(l, old->queue))
        require(w, m && m->queue == old->queue && m->state != STATE_DEAD, "L4: evicted", old);
    if (m || old->is_acknowledged || old->may_be_passed_on || old->is_removed ||
        has_successor(l, old))
        return;

    const bool may_drop = old->is_resent
                              ? account_for_drop_after_delay(l, old)
                              : old->is_queue_deleted || old->is_republished ||
                                    l->queues[old->queue].drops || is_for_empty_topic(w, old);
    require(w, may_drop && old->state != STATE_DEAD, "L1: lost", old);
}

static void check_resend(struct world *w, const struct ledger_entry *letter,
                         const struct ledger_entry *m) {
    const bool is_job = m->job_part == JOB_PART_OPEN;
    const struct job_entry *job = &w->lifecycle->jobs[m->job];
    const int to = is_job ? job->to : NO_QUEUE;
    w->lifecycle->departures[m->tag] = (struct departure){m->id, m->job, letter->queue};
    const bool is_default = (is_copy_of_retry(letter) && m->queue < WORK_QUEUES) ||
                            m->queue == letter->owner ||
                            (m->queue == letter->origin &&
                             (m->queue != DELAY || w->lifecycle->has_died_in_delay[m->tag])) ||
                            (m->queue == letter->queue && letter->state == STATE_DEAD);
    require(w, to == NO_QUEUE ? is_default : m->queue == to, "L3: wrong destination", m);
    require(w, !is_job || letter->dead_seq <= job->fence, "L9: it died after its job began", m);
    require(w, !is_job || job->force || letter->redrive_count < policy_default().redrive_limit,
            "L9: above the redrive limit", m);
    const struct effective_policy *p = policy_of(w, m->queue);
    if (!is_job && m->id == letter->id && p->base.order == ORDER_PARK) /* it may end a stall */
        return;
    uint64_t count = 0, ready = 0, bytes = m->bytes;
    FOR_ENTRIES(other, w->lifecycle->after) {
        const struct ledger_entry *old = find(&w->lifecycle->before, other->id);
        const bool has_stayed = old && old->queue == m->queue && old->state == other->state;
        const bool was_parked =
            p->base.order == ORDER_PARK && other->tag % ORDER_KEYS == m->tag % ORDER_KEYS;
        const bool takes_room = other->queue == m->queue && !was_parked && has_stayed &&
                                other->state != STATE_DEAD && other->state != STATE_PARKED;
        count += takes_room;
        bytes += takes_room ? other->bytes : 0;
        ready += other->queue == m->queue && has_stayed && old->is_ready && other->is_ready;
    }
    const bool fits =
        (!p->base.messages_max || count < p->base.messages_max) &&
        (!p->base.bytes_max || bytes <= p->base.bytes_max || p->base.order == ORDER_PARK) &&
        ((!is_job && p->ready.overflow == READY_DROP_OLDEST) || ready < p->ready.messages);
    const bool had_room = letter->queue == m->queue && letter->state != STATE_DEAD;
    require(w, had_room || fits, "L4: above the limit", m);
}

/* A message sheds masks in its first queue, and where the operator sends it. A consumer's copy of a fresh message is a new message. */
static bool passes_on_mask(const struct lifecycle_world *l, const struct ledger_entry *old,
                           const struct ledger_entry *m) {
    const bool is_sent = old->is_letter && m->redrive_count > old->redrive_count;
    /* The mask of a queue that only stored the letter stays there. */
    const bool was_guest = old->queue != old->owner && old->queue < WORK_QUEUES;
    const bool is_elsewhere =
        was_guest || m->queue != old->owner || (m->job && l->jobs[m->job].to != NO_QUEUE);
    return old->is_masked && old->origin != m->queue && !(is_sent && is_elsewhere) &&
           (old->is_resent || !old->is_republished);
}

static bool inherits_mask(struct lifecycle_world *l, const struct ledger_entry *m) {
    bool has_predecessor = false;
    FOR_ENTRIES(old, l->before) {
        if (old->tag == m->tag && !passes_on_mask(l, old, m))
            return false;
        has_predecessor |= old->tag == m->tag;
    }
    return has_predecessor;
}

static void check_claim_order(struct world *w, const struct ledger_entry *claimed) {
    if (claimed->job_part != JOB_PART_OPEN || claimed->updated_at + YIELD_MS <= w->now)
        return;
    FOR_ENTRIES(m, w->lifecycle->after) {
        const struct ledger_entry *old = find(&w->lifecycle->before, m->id);
        const bool was_passed = old && old->queue == claimed->queue && old->is_ready && m->is_ready;
        require(w, !was_passed || m->job, "L11: overtaken", m);
    }
}

static void check_message(struct world *w, const struct ledger_entry *m) {
    struct lifecycle_world *l = w->lifecycle;
    const struct ledger_entry *same = find(&l->before, m->id),
                              *old = same ? same : find(&l->before, m->parent_id);
    if (!same || same->queue != m->queue || same->state != m->state)
        world_note(w,
                   "  message %" PRIu64
                   ", tag %u: %s in queue %d, owner %d, origin %d, redrives %u, job %u/%d",
                   m->id, m->tag, state_name(m->state), m->queue, m->owner, m->origin,
                   m->redrive_count, m->job, m->job_part);
    if (old && old->is_letter && m->is_resent && m->redrive_count > old->redrive_count)
        check_resend(w, old, m);
    require(w, m->is_masked || !(old ? passes_on_mask(l, old, m) : inherits_mask(l, m)),
            "L6: unmasked", m);
    if (same && same->is_ready && m->state == STATE_PROCESSING)
        check_claim_order(w, same);
    if (m->state != STATE_PROCESSING || policy_of(w, m->queue)->base.order == ORDER_NONE)
        return;
    for (const struct ledger_entry *other = l->after.entries; other < m; other++)
        require(w,
                other->state != STATE_PROCESSING || other->queue != m->queue ||
                    other->tag % ORDER_KEYS != m->tag % ORDER_KEYS,
                "L7: its key is in flight", m);
}

static void check_listing(struct world *w) {
    uint64_t ids[ENTRIES_MAX];
    struct letter_page page;
    engine_letters(w->engine, w->now, &(struct letter_query){.limit = ENTRIES_MAX}, ids, &page);
    FOR_ENTRIES(m, w->lifecycle->after) {
        size_t i = 0;
        while (i < page.n && ids[i] != m->id)
            i++;
        require(w, (i < page.n) == (m->is_letter || m->state == STATE_DEAD),
                "L8: the list of letters is wrong", m);
    }
}

/* -- jobs -------------------------------------------------------------------------------------- */

bool job_removes(enum job_kind kind, int queue, const struct ledger_entry *m) {
    if (kind == JOB_CANCEL)
        return m->queue == queue && (m->state == STATE_PENDING || m->state == STATE_PARKED);
    return kind != JOB_REDRIVE && m->is_letter && (m->queue == queue || m->owner == queue);
}

void lifecycle_restart_rate(struct world *w, uint32_t job) {
    struct job_entry *j = &w->lifecycle->jobs[job];
    j->credit = LETTER_CREDIT;
    j->credit_at = w->now;
}

static void check_rate(struct world *w, struct job_entry *j, const struct job_view *v) {
    const int64_t rate = (int64_t)v->rate_milli;
    j->credit = MIN(j->credit + (w->now - j->credit_at) * rate, LETTER_CREDIT + BURST_MS * rate);
    j->credit_at = w->now;
    j->credit -= rate && v->sent > j->sent ? (int64_t)(v->sent - j->sent) * LETTER_CREDIT : 0;
    if (j->credit < 0)
        world_fail(w, "L5: job %u exceeds its rate", v->number);
}

static bool has_twin(struct inventory *inventory, const struct ledger_entry *m) {
    FOR_ENTRIES(other, *inventory) {
        if (other != m && other->tag == m->tag && other->job == m->job)
            return true;
    }
    return false;
}

static void check_outcomes(struct world *w, const struct job_entry *j, const struct job_view *v) {
    uint64_t acks = 0, final_acks = 0, removals = 0, open = 0, new_letters = 0, passed_on = 0;
    FOR_ENTRIES(m, w->lifecycle->before) {
        acks += m->job == v->number && m->is_acknowledged;
        passed_on += m->job == v->number && m->may_be_passed_on;
        final_acks += m->job == v->number && m->is_acknowledged && m->job_part == JOB_PART_OPEN &&
                      !has_twin(&w->lifecycle->before, m);
        /* A queue without a dead-letter route may drop a letter that was moved into it, as in L1. */
        const bool is_dropped = w->lifecycle->queues[m->queue].drops && m->state != STATE_DEAD &&
                                !m->is_resent && !find(&w->lifecycle->after, m->id);
        removals += m->job == v->number &&
                    (m->is_removed || is_dropped || (m->is_queue_deleted && !m->is_resent));
    }
    FOR_ENTRIES(m, w->lifecycle->after) {
        open += m->job == v->number && m->job_part == JOB_PART_OPEN;
        const struct ledger_entry *old = find(&w->lifecycle->before, m->id);
        new_letters += m->job == v->number && (!old || old->job != m->job); /* late failures */
    }
    if (v->counts.unverified > j->counts.unverified + passed_on)
        world_fail(w, "L2: job %u does not follow a retry", v->number);
    if (v->counts.succeeded - v->counts.unverified >
        j->counts.succeeded - j->counts.unverified + acks)
        world_fail(w, "L2: job %u counts a success without an acknowledgement", v->number);
    const uint64_t deaths = v->counts.died_again - MIN(v->counts.died_again, j->counts.died_again);
    if (v->counts.succeeded + MIN(deaths, new_letters) < j->counts.succeeded + final_acks)
        world_fail(w, "L2: job %u misses a success", v->number);
    if (j->unproven_max && v->counts.succeeded == 0 &&
        v->counts.open + v->counts.died_again > j->unproven_max)
        world_fail(w, "L10: job %u sends more than its sample", v->number);
    if (v->counts.discarded > j->counts.discarded + removals)
        world_fail(w, "L2: job %u counts a discard without a removal", v->number);
    if (v->counts.open > open || (open > 0 && v->counts.open == 0) || !job_counts_hold(&v->counts))
        world_fail(w, "L2: job %u has %" PRIu64 " open messages, and other counts", v->number,
                   open);
}

static void check_progress(struct world *w, const struct job_view *v) {
    const struct queue_setup *queues = w->lifecycle->queues;
    const int full = lifecycle_queue_index(v->warnings.full);
    const bool may_wait =
        v->rate_milli || log_stats(w->log).full || (v->sample > 0 && v->counts.open > 0) ||
        (full != NO_QUEUE && (queues[full].ready_max || queues[full].policy.messages_max ||
                              queues[full].policy.bytes_max));
    if (v->state == JOB_RUNNING && v->counts.remaining > 0 && !may_wait)
        world_fail(w, "L4: job %u waits without a reason", v->number);
    bool has_deletions = false;
    for (int i = 0; i < QUEUES; i++)
        has_deletions |= queues[i].was_deleted;
    const uint64_t *skipped = v->counts.skipped;
    if (skipped[SKIP_TOO_LARGE] || skipped[SKIP_UNPATCHABLE] ||
        (skipped[SKIP_HOMELESS] && !has_deletions))
        world_fail(w, "L4: job %u skips without a reason", v->number);
}

static bool record_job(void *ctx, const struct job_view *v) {
    struct job_entry *j = &((struct world *)ctx)->lifecycle->jobs[v->number];
    j->counts = v->counts;
    j->unproven_max =
        v->counts.succeeded > 0 ? 0 : j->unproven_max; /* a late failure may revoke it */
    j->sent = v->sent;
    j->is_closed = v->ended_at && v->counts.open == 0;
    return true;
}

static bool check_job(void *ctx, const struct job_view *v) {
    struct world *w = ctx;
    struct job_entry *j = &w->lifecycle->jobs[v->number];
    if (v->kind == JOB_REDRIVE) {
        check_outcomes(w, j, v);
        check_rate(w, j, v);
    }
    check_progress(w, v);
    (void)record_job(w, v);
    return false;
}

/* -- steps and restarts ------------------------------------------------------------------------ */

static void run_timers(struct world *w) {
    const struct engine_state *st = &w->engine->st;
    for (uint32_t i = 0; w->control == CONTROL_JOB_TOO_FAST && i < st->job_count; i++)
        st->jobs[i]->due_ns = 0;
    if (w->is_cold)
        cold_start(w->log);
    for (int turns = 0; cold_tick(w->engine, w->log, w->now); turns++)
        if (turns == TURNS_MAX)
            world_fail(w, "L8: the engine is always due");
    log_prefetch_stop(w->log);
}

void lifecycle_audit(struct world *w) {
    struct lifecycle_world *l = w->lifecycle;
    run_timers(w);
    take_inventory(w, &l->after);
    FOR_ENTRIES(m, l->after) {
        check_message(w, m);
        const struct ledger_entry *old = find(&l->before, m->id);
        const bool is_from_delay = old ? old->queue == DELAY : m->origin == DELAY;
        const bool has_just_died = is_from_delay && l->after.delay_deaths > l->before.delay_deaths;
        l->has_died_in_delay[m->tag] |= m->is_letter && (m->owner == DELAY || has_just_died);
        struct tag_life *life = &l->tags[m->tag];
        life->until = log_end(w->log);
        life->from = life->from ? life->from : life->until;
    }
    check_listing(w);
    for (uint32_t number = 1; number < w->engine->st.next_job; number++)
        if (!l->jobs[number].is_closed)
            engine_jobs(w->engine, w->now, 0, number + 1, check_job, w);
    FOR_ENTRIES(old, l->before) {
        check_fate(w, old);
    }
    l->before.count = l->after.count;
    l->before.delay_deaths = l->after.delay_deaths;
    memcpy(l->before.entries, l->after.entries, l->after.count * sizeof *l->after.entries);
    l->is_resend_step = false;
}

static bool recover_job(void *ctx, const struct job_view *v) {
    struct world *w = ctx;
    /* A crash may undo a late failure that was not yet durable, and so restore the success that it had revoked. */
    const struct job_counts *old = &w->lifecycle->jobs[v->number].counts;
    const uint64_t undone_deaths = old->died_again - MIN(old->died_again, v->counts.died_again);
    if (v->counts.succeeded > old->succeeded + undone_deaths)
        world_fail(w, "L2: job %u gains a success in a restart", v->number);
    w->lifecycle->jobs[v->number].credit = 0;
    const int queue = lifecycle_queue_index(v->queue);
    FOR_ENTRIES(m, w->lifecycle->before) {
        m->is_removed |= !v->ended_at && job_removes(v->kind, queue, m);
    }
    return record_job(w, v);
}

void lifecycle_recover(struct world *w, uint64_t end) {
    struct lifecycle_world *l = w->lifecycle;
    bool is_held[TAGS_MAX] = {0};
    take_inventory(w, &l->before);
    FOR_ENTRIES(m, l->before) {
        is_held[m->tag] = true;
        m->is_queue_deleted |= l->queues[m->queue].is_transient;
    }
    for (uint32_t tag = 0; tag < l->tag_count; tag++) {
        if (!is_held[tag] && l->tags[tag].from <= end && end <= l->tags[tag].until)
            world_fail(w, "L1: tag %u is lost in a crash", tag);
        l->tags[tag] = is_held[tag] ? (struct tag_life){end, end} : (struct tag_life){0};
    }
    for (int i = 0; i < QUEUES; i++)
        l->queues[i].was_deleted |= l->queues[i].is_transient;
    engine_jobs(w->engine, w->now, 0, 0, recover_job, w);
}
