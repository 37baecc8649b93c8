#include "engine/state/state.h"

#include "base/mem.h"
#include "engine/state/declared_members.h"
#include "engine/state/retention_start.h"
#include "model/policy/policy_removal.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

/* -- what the indexes need to know ----------------------------------------------------------- */

static uint64_t slot_hash(void *ctx, uint32_t i) {
    return slot_at(ctx, i)->id;
}

static uint32_t *slot_link(void *ctx, uint32_t i) {
    return &slot_at(ctx, i)->next;
}

static uint64_t number_hash(void *ctx, uint32_t i) {
    return queue_at(ctx, i)->number;
}

static uint32_t *number_link(void *ctx, uint32_t i) {
    return &queue_at(ctx, i)->next_by_number;
}

static uint64_t name_hash(void *ctx, uint32_t i) {
    const struct engine_state *st = ctx;
    const struct queue *q = queue_at(st, i);
    return hash64(span_of(q->name, q->name_bytes), st->hash_seed);
}

static uint32_t *name_link(void *ctx, uint32_t i) {
    return &queue_at(ctx, i)->next_by_name;
}

static uint64_t line_hash(void *ctx, uint32_t i) {
    const struct engine_state *st = ctx;
    return st->lines[i].key;
}

static uint32_t *line_link(void *ctx, uint32_t i) {
    const struct engine_state *st = ctx;
    return &st->lines[i].next;
}

static uint64_t crowd_hash(void *ctx, uint32_t i) {
    const struct engine_state *st = ctx;
    return st->crowds[i].key;
}

static uint32_t *crowd_link(void *ctx, uint32_t i) {
    const struct engine_state *st = ctx;
    return &st->crowds[i].next;
}

static uint64_t group_number_hash(void *ctx, uint32_t i) {
    return group_at(ctx, i)->number;
}

static uint32_t *group_number_link(void *ctx, uint32_t i) {
    return &group_at(ctx, i)->next_by_number;
}

static uint64_t group_key_hash(void *ctx, uint32_t i) {
    return group_at(ctx, i)->image.key;
}

static uint32_t *group_key_link(void *ctx, uint32_t i) {
    return &((struct engine_state *)ctx)->group_keys[i].next;
}

static uint32_t *timer_place(void *ctx, uint32_t owner) {
    struct engine_state *st = ctx;
    if (owner & TIMER_OF_JOB && !(owner & TIMER_OF_QUEUE))
        return &job_by_number(st, owner & ~TIMER_OF_JOB)->timer;
    if (owner & TIMER_OF_QUEUE)
        return &queue_at(st, owner & ~TIMER_OF_QUEUE)->timer;
    const struct slot *s = slot_at(st, owner);
    assert(s->extra);
    return &extra_at(st, s->extra)->timer;
}

/* Messages whose time is the same go in their order, before jobs and queues. */
static uint64_t timer_rank(void *ctx, uint32_t owner) {
    const struct engine_state *st = ctx;
    return owner & (TIMER_OF_JOB | TIMER_OF_QUEUE) ? UINT64_MAX
                                                   : slot_arrival(st, slot_at(st, owner));
}

void state_init(struct engine_state *st, uint64_t seed) {
    *st = (struct engine_state){.next_id = 1,
                                .next_queue = 1,
                                .next_dead_seq = 1,
                                .next_audit = 1,
                                .next_group = 1,
                                .next_job = 1,
                                .hash_seed = seed};
    hash_index_init(&st->by_id, st, slot_hash, slot_link);
    hash_index_init(&st->queues_by_number, st, number_hash, number_link);
    hash_index_init(&st->queues_by_name, st, name_hash, name_link);
    keys_init(st);
    hash_index_init(&st->lines_by_key, st, line_hash, line_link);
    hash_index_init(&st->crowds_by_key, st, crowd_hash, crowd_link);
    hash_index_init(&st->groups_by_number, st, group_number_hash, group_number_link);
    hash_index_init(&st->groups_by_key, st, group_key_hash, group_key_link);
    timers_init(&st->timers, st, timer_place);
    st->timers.rank = timer_rank;
    renumbered_init(&st->renumbered, seed);
    payload_table_init(&st->payloads);
    uid_index_init(&st->uids);
    report_table_init(&st->reports);
    fan_outs_init(st);
    topology_init(st);
}

void state_release(struct engine_state *st) {
    slots_release(st);
    delivery_records_release(&st->deliveries);
    payload_table_release(&st->payloads);
    topology_release(st);
    schedules_release(st);
    queues_release(st);
    groups_release(st);
    retry_causes_release(st);
    jobs_release(st);
    lines_release(st);
    crowds_release(st);
    audit_release(st);
    token_table_release(&st->tokens);
    token_table_release(&st->ended_sessions);
    source_table_release(&st->sources);
    report_table_release(&st->reports);
    destination_cache_release(&st->destinations);
    renumbered_release(&st->renumbered);
    uid_index_release(&st->uids);
    hash_table_release(&st->in_order.by_topic);
    free(st->keys);
    free(st->copies.nodes);
    free(st->due_seconds.nodes);
    free(st->changed_health.items);
    hash_index_release(&st->by_id);
    hash_index_release(&st->fan_outs);
    hash_index_release(&st->queues_by_number);
    hash_index_release(&st->queues_by_name);
    hash_index_release(&st->by_key);
    hash_index_release(&st->lines_by_key);
    hash_index_release(&st->groups_by_number);
    hash_index_release(&st->groups_by_key);
    timers_release(&st->timers);
}

/* -- ledgers: a function of the record alone (S3) -------------------------------------------- */

static bool is_death(const struct record_state *r) {
    enum event e = r->event.event;
    return r->image.state == STATE_DEAD &&
           (e == EVENT_FAILED || e == EVENT_LEASE_EXPIRED || e == EVENT_EXPIRED);
}

static void count_death(const struct engine_state *st, struct queue *q,
                        const struct message_image *m) {
    const struct group *g = group_by_number(st, m->letter.group);
    q->deaths_by[m->reason]++;
    q->muted_deaths += g != NULL && g->image.rules.is_muted;
}

bool event_is_policy_discard(const struct record_event *event, const char *text) {
    return event->event == EVENT_DISCARDED && span_equal_str(event->worker, POLICY_DISCARD_ACTOR) &&
           span_equal_str(event->error, text);
}

static void count_event(const struct engine_state *st, struct queue *q,
                        const struct record_state *r) {
    bool was_redriven = r->image.has_letter && r->image.letter.redrive_count > 0;
    if (is_death(r)) {
        count_death(st, q, &r->image);
        q->redriven_died += was_redriven;
    }
    switch (r->event.event) {
    case EVENT_CLAIMED:
        q->deliveries++;
        q->alone_claims += r->image.is_alone;
        break;
    case EVENT_FAILED:
    case EVENT_LEASE_EXPIRED:
        q->failures++;
        break;
    case EVENT_SUCCEEDED:
        if (was_redriven && r->image.letter.is_outbound) { /* a broker reports no success */
            q->ledger.moved_out++;
            break;
        }
        q->ledger.succeeded++;
        q->succeeded_at = r->event.at;
        q->redriven_succeeded += was_redriven;
        break;
    case EVENT_REPLAYED:
    case EVENT_REDRIVEN:
        q->redriven++;
        break;
    case EVENT_DISCARDED:
        q->ledger.discarded++;
        q->ledger.expired += event_is_policy_discard(&r->event, POLICY_DISCARD_RETENTION);
        if (event_is_policy_discard(&r->event, POLICY_DISCARD_LENGTH))
            queue_count_evicted(q, 0, 1);
        break;
    case EVENT_UNDISCARDED:
        q->ledger.discarded--;
        q->ledger.undiscarded++;
        break;
    case EVENT_RECALLED:
        q->ledger.moved_in++;
        break;
    case EVENT_NONE:
    case EVENT_WITHDRAWN:
    case EVENT_RELEASED:
    case EVENT_EXPIRED:
    case EVENT_EDITED:
    case EVENT_PATCHED:
    case EVENT_DEAD_LETTERED:
        break;
    }
}

static void ledger_add(struct ledger *sum, const struct ledger *l) {
    sum->accepted += l->accepted;
    sum->moved_in += l->moved_in;
    sum->succeeded += l->succeeded;
    sum->discarded += l->discarded;
    sum->moved_out += l->moved_out;
    sum->expired += l->expired;
    sum->undiscarded += l->undiscarded;
}

/* -- queues ---------------------------------------------------------------------------------- */

static void take_pause(struct engine_state *st, struct queue *q, const struct record_queue *r) {
    bool resumes = q->paused_at && !r->paused_at;
    char *texts = mem_alloc(r->paused_by.n + r->pause_reason.n + 1);
    if (r->paused_by.n)
        memcpy(texts, r->paused_by.p, r->paused_by.n);
    if (r->pause_reason.n)
        memcpy(texts + r->paused_by.n, r->pause_reason.p, r->pause_reason.n);
    free(q->pause_texts); /* r may point into the old ones */
    q->pause_texts = texts;
    q->paused_by_bytes = (uint32_t)r->paused_by.n;
    q->pause_reason_bytes = (uint32_t)r->pause_reason.n;
    q->paused_at = r->paused_at;
    if (resumes && q->ready > 0)
        queue_wake(st, q);
}

/* What waits for a route may find one, or room, when a queue comes or goes, or may hold more. */
static bool may_open_routes(const struct queue *q, const struct record_queue *r) {
    return !q->deleted_at != !r->deleted_at ||
           queue_is_declared(q) != (r->has_amqp && r->amqp.is_declared) ||
           q->effective.base.messages_max != r->policy.messages_max ||
           q->effective.base.bytes_max != r->policy.bytes_max;
}

static void take_totals(struct queue *q, const struct record_queue *r) {
    q->ledger = r->ledger;
    q->deliveries = r->deliveries;
    q->failures = r->failures;
    memcpy(q->deaths_by, r->deaths_by, sizeof q->deaths_by);
    q->redriven = r->redriven;
    q->redriven_succeeded = r->redriven_succeeded;
    q->redriven_died = r->redriven_died;
}

static void follow_letters(struct engine_state *st, const struct queue *q, enum set set) {
    for (uint32_t i = set_first(st, q, set); i;
         i = set_after(st, q, set, 0, slot_arrival(st, slot_at(st, i))))
        line_follow(st, i);
}

/* Call it before the policy is replaced. */
static void apply_retention(struct queue *q, const struct record_queue *r) {
    if (q->effective.base.keep_succeeded_ms != r->policy.keep_succeeded_ms) {
        q->trim_at = INT64_MIN; /* what is kept is measured anew */
        q->trim_after = 0;
    }
    const struct letter_place start = retention_start_get(r);
    if (q->effective.base.keep_dead_ms != r->policy.keep_dead_ms ||
        q->retention_start.died_at != start.died_at) {
        q->dead_trim_at = INT64_MIN;
        q->dead_trim_group = 0;
    }
    q->retention_start = start;
    q->retention_cut = retention_cut_get(r);
}

void apply_queue(struct engine_state *st, const struct record_queue *r, uint64_t position,
                 size_t bytes) {
    struct queue *q = queue_of_record(st, r->queue);
    if (r->queue >= st->next_queue)
        st->next_queue = r->queue + 1;
    q->created_at = r->created_at;
    apply_retention(q, r);
    queue_apply_objective_state(q, r);
    bool has_new_limits = q->effective.base.processing_max != r->policy.processing_max ||
                          q->effective.base.rate_milli != r->policy.rate_milli;
    st->topology.has_new_routes |= may_open_routes(q, r);
    bool orders_anew = q->effective.base.order != r->policy.order;
    q->effective.base = declared_policy_get(r); /* queue_take_settings adds the server's defaults */
    q->backlog_change = r->backlog_change;
    if (r->deleted_at)
        q->backlog_change = (struct backlog_change){0};
    take_totals(q, r);
    bool lets_more = q->breaker != r->breaker && r->breaker != BREAKER_OPEN;
    q->breaker = r->breaker;
    q->breaker_at = r->breaker_at;
    q->breaker_until = r->breaker_until;
    q->breaker_opened = r->breaker_opened;
    q->alone_claims = r->alone_claims;
    queue_leave_order(st, q);
    queue_take_texts(q, r);
    take_pause(st, q, r);
    if ((lets_more || has_new_limits) && q->ready > 0)
        queue_wake(st, q);
    /* While the log is read letters may come before it: whether they hold their keys is known now. */
    if (orders_anew) {
        follow_letters(st, q, SET_DEAD);
        follow_letters(st, q, SET_DEAD_ASIDE);
    }
    /* The same of those that wait. */
    for (unsigned k = 0; orders_anew && k < 2; k++) {
        enum set set = k ? SET_WAITING : SET_HELD;
        for (uint32_t i = set_first(st, q, set), next; i; i = next) {
            next = set_after(st, q, set, 0, slot_arrival(st, slot_at(st, i)));
            line_review(st, i);
        }
    }
    queue_index_copies(st, q, !r->deleted_at && !r->dropping);
    const bool affects_groups =
        !q->name || q->deleted_at != r->deleted_at || q->dropping != r->dropping;
    q->deleted_at = r->deleted_at;
    bool was_dropping = q->dropping;
    q->dropping = r->dropping;
    if (!q->name)
        queue_set_name(st, q, r->name);
    else if (r->dropping && !was_dropping)
        queue_lose_name(st, q);
    if (affects_groups)
        group_index_update_queue(st, q);
    if (orders_anew || (q->dropping && (q->first_group || queue_undead(q) > 0 ||
                                        q->effective.base.order == ORDER_PARK)))
        key_holds_update(st);
    queue_enter_order(st, q);
    if (q->dropping || q->deleted_at) {
        queue_lose_bindings(st, q);
        queue_unpark_all(st, q);
        key_table_clear(st, q);
        queue_remove_schedules(st, q);
    }
    st->live_bytes += bytes - q->image_bytes;
    q->position = position;
    q->image_bytes = bytes;
    queue_take_settings(st, q);
    queue_plan_upkeep(st, q);
}

void apply_queue_gone(struct engine_state *st, const struct record_queue_gone *r) {
    ledger_add(&st->deleted, &r->ledger);
    struct queue *q = queue_by_number(st, r->queue);
    if (!q)
        return;
    while (q->first_group)
        group_remove(st, group_at(st, q->first_group));
    queue_lose_bindings(st, q);
    queue_remove(st, q);
}

/* -- messages -------------------------------------------------------------------------------- */

/* Also of a message that is not known (any more, or yet): a number is never given out again. */
static void note_dead_seq(struct engine_state *st, const struct letter_image *m) {
    if (m->dead_seq >= st->next_dead_seq)
        st->next_dead_seq = m->dead_seq + 1;
}

/* The same of an id, or what is given out like one. */
static void note_id(struct engine_state *st, uint64_t id) {
    if (id >= st->next_id)
        st->next_id = id + 1;
}

static void take_letter(struct engine_state *st, uint32_t i, const struct letter_image *m) {
    struct letter *l = slot_need_letter(st, i);
    struct queue *q = queue_at(st, slot_at(st, i)->queue);
    l->died_at = m->died_at;
    l->dead_seq = m->dead_seq;
    l->edited_to = m->edited_to & LIMIT_ID;
    l->group = m->group ? group_of_record(st, m->group, q)->place : 0;
    l->job = m->job;
    l->job_part = (unsigned)m->job_part & 3;
    l->is_in_fan_out = m->fan_out && m->job_part == JOB_PART_OPEN && !m->dead_seq;
    l->fan_out = m->fan_out;
    l->deliveries_before = m->deliveries_before;
    l->redrive_count = m->redrive_count;
    l->version = m->version;
    extra_at(st, slot_at(st, i)->extra)->is_outbound = m->is_outbound;
    note_dead_seq(st, m);
}

static enum crowd crowd_in(const struct message_image *m) {
    return m->state == STATE_PENDING || m->state == STATE_PROCESSING ? m->crowd : CROWD_NONE;
}

/* The limits are a million years away. A time from another system can be negative. */
static int64_t clamp_time(int64_t at) {
    return MAX(-EXTRA_TIME_MAX, MIN(at, EXTRA_TIME_MAX));
}

static void take_times(struct extra *x, const struct message_image *m) {
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wconversion" /* C has no cast to a signed bit-field */
    x->next_at = clamp_time(m->next_at);
    x->expires_at = clamp_time(m->expires_at);
    x->first_failed_at = clamp_time(m->first_failed_at);
#pragma GCC diagnostic pop
}

void slot_take_image(struct engine_state *st, uint32_t i, const struct message_image *m) {
    struct slot *s = slot_at(st, i);
    if (s->by_hand) /* whoever changed it finds it again */
        line_clear(st, i);
    enum crowd crowd = crowd_in(m);
    if (!crowd)
        crowd_leave(st, i);
    s->state = (unsigned)m->state & 7;
    s->priority = m->priority;
    s->max_retries = m->max_retries;
    s->has_own_max_retries = m->has_own_max_retries;
    s->updated_at = (uint64_t)m->updated_at & UPDATED_AT_MOST;
    s->deliveries = m->deliveries & LIMIT_DELIVERIES;
    s->untried = m->untried;
    bool plain = m->next_at == 0 && m->expires_at == 0 && m->retry_count == 0 &&
                 m->first_failed_at == 0 && !m->has_letter && !m->is_ordered && !m->is_alone &&
                 !m->in_company && !m->is_excused && !m->is_unroutable && !m->is_deferred &&
                 !m->arrival && !crowd;
    if (plain && !s->extra)
        return;
    struct extra *x = slot_need_extra(st, s);
    take_times(x, m);
    x->retry_count = m->retry_count;
    x->reason = (uint8_t)m->reason;
    x->is_retry = m->is_retry;
    x->is_alone = m->is_alone;
    x->in_company = m->in_company;
    x->is_excused = m->is_excused;
    x->is_unroutable = m->is_unroutable && phase_keeps_unroutable(image_phase(m));
    x->is_deferred = m->is_deferred;
    x->arrival = m->arrival & LIMIT_ID;
    if (m->has_letter)
        take_letter(st, i, &m->letter);
    if (m->is_ordered)
        line_set(st, i, m->order_key, m->order_rank);
    else
        line_clear(st, i);
    s->crowd = (unsigned)crowd & 3;
}

static void forget_story(struct engine_state *st, struct extra *x) {
    st->live_bytes -= x->history_bytes;
    x->history = x->error = 0;
    x->history_bytes = 0;
    x->has_story = false;
}

/* What a message's image counts in ledgers. */
static void count_message(struct engine_state *st, struct queue *q,
                          const struct record_message *r) {
    switch (r->how) {
    case MESSAGE_ACCEPTED:
    case MESSAGE_COPIED:
        q->ledger.accepted++;
        if (r->image.state == STATE_DEAD) /* there was no room for it in its queue */
            count_death(st, q, &r->image);
        if (r->image.letter.group)
            group_count_letter(st, q, &r->image.letter);
        break;
    case MESSAGE_IMPORTED:
        q->ledger.moved_in++;
        group_count_letter(st, q, &r->image.letter);
        break;
    case MESSAGE_MOVED:
        queue_of_record(st, r->moved_from)->ledger.moved_out++;
        q->ledger.moved_in++;
        if (r->image.letter.group)
            group_count_letter(st, q, &r->image.letter);
        break;
    case MESSAGE_CARRIED:
        break;
    }
}

void apply_message(struct engine_state *st, const struct record_message *r, uint64_t position,
                   size_t bytes) {
    struct queue *q = queue_of_record(st, r->queue);
    count_message(st, q, r);
    if (st->scheduled_runs.count > 0)
        schedules_follow_message(st, r);
    archive_coverage_note(st, q, r);
    note_id(st, r->id);
    note_id(st, r->image.arrival);

    uint32_t i = slot_find(st, r->id);
    const bool is_known = i != 0;
    bool was_on_time = false; /* its wait was over: it does not begin again */
    struct letter_lease lease = {0};
    int64_t due_at = r->due_at;
    if (is_known) {
        assert(r->how == MESSAGE_CARRIED || r->how == MESSAGE_MOVED);
        lease = letter_lease_of(st, slot_at(st, i));
        was_on_time = r->how == MESSAGE_CARRIED && !slot_at(st, i)->aside;
        due_at = r->how == MESSAGE_CARRIED ? slot_due_at(st, slot_at(st, i)) : 0;
        slot_detach(st, i);
    } else {
        i = slot_new(st, r->id);
    }
    struct slot *s = slot_at(st, i);
    if (r->how == MESSAGE_MOVED) { /* it stood in the other queue's */
        line_clear(st, i);
        crowd_leave(st, i);
        if (s->extra)
            extra_at(st, s->extra)->retry_cause = RETRY_NONE;
    }
    st->live_bytes += bytes - slot_record_bytes(s);
    s->queue = q->place;
    s->position8 = position / 8 & POSITION8_MOST;
    s->bytes8 = bytes / 8 & BYTES8_MAX;
    s->payload_bytes = (uint32_t)r->payload.n;
    if (r->shared_payload || s->is_shared)
        slot_share_payload(st, i, r->shared_payload);
    if (s->extra)
        forget_story(st, extra_at(st, s->extra)); /* its lines follow, carried */
    slot_take_image(st, i, &r->image);
    slot_set_due_at(st, s, due_at);
    if (s->crowd)
        crowd_join(st, i, r->crowd_key);
    if (r->idempotency_until) {
        slot_need_extra(st, s)->idempotency_until =
            (uint64_t)r->idempotency_until & IDEMPOTENCY_UNTIL_MAX;
        if (r->how == MESSAGE_ACCEPTED) /* a standby and recovery run no timers */
            keys_forget_until(st, q, r->created_at);
        key_add(st, q, r->idempotency_hash, r->id, r->idempotency_until);
        queue_plan_upkeep(st, q);
    }
    if (r->uid.is_set || (is_known && st->uids.by_id.count > 0))
        uids_follow_message(st, r);
    if (r->origin_id)
        renumbered_add(st, r->origin_id, r->created_at, r->id);
    if (r->is_restored)
        renumbered_add(st, r->publish_id | RENUMBERED_BY_SEEK, r->created_at, r->id);
    if (r->image.has_letter) {
        key_hold_set(st, i, &r->source);
        extra_at(st, s->extra)->destination = destination_cache_add(&st->destinations, r);
    }
    hold_by_hand(st, i, r->key);
    slot_attach_again(st, i, was_on_time);
    if (lease.token && r->how == MESSAGE_CARRIED)
        letter_lease_set(st, i, lease);
}

void apply_verbatim_copy(struct engine_state *st, struct slot *s, uint64_t position) {
    struct extra *x = extra_at(st, s->extra);
    const uint64_t distance = position - slot_position(s);
    footprint_remove(&st->footprint, st, s);
    s->position8 = position / 8 & POSITION8_MOST;
    x->history += x->history ? distance : 0;
    x->error = x->error ? (x->error + distance) & EXTRA_POSITION_MAX : 0;
    footprint_add(&st->footprint, st, s);
}

static void remember(struct engine_state *st, struct slot *s, const struct record_event *line,
                     bool is_error, uint64_t position, size_t bytes) {
    struct extra *x = slot_need_extra(st, s);
    x->history = position;
    if ((line->event != EVENT_CLAIMED && line->event != EVENT_SUCCEEDED) || line->detail.n > 0 ||
        line->result.kind != RESULT_NONE)
        x->has_story = true;
    if (is_error)
        x->error = position & EXTRA_POSITION_MAX;
    x->history_bytes += (uint32_t)bytes;
    st->live_bytes += bytes;
}

static void mark_retrying(struct engine_state *st, struct slot *s) {
    if (slot_extra(st, s)->retry_cause == RETRY_NONE)
        slot_set_retry_cause(st, s, RETRY_UNSORTED);
}

void apply_state(struct engine_state *st, const struct record_state *r, uint64_t position,
                 size_t bytes) {
    struct queue *q = queue_of_record(st, r->queue);
    count_event(st, q, r);
    job_count_event(st, r);
    if (st->scheduled_runs.count > 0)
        schedules_follow_state(st, r);
    note_dead_seq(st, &r->image.letter);
    if (is_death(r))
        group_count_letter(st, q, &r->image.letter);
    uint32_t i = slot_find(st, r->id);
    if (!i) {
        st->orphans++;
        return;
    }
    slot_detach(st, i);
    struct slot *s = slot_at(st, i);
    bool was_held = s->state == STATE_PROCESSING && s->extra;
    const int64_t due_at = slot_due_at_after(st, s, r);
    slot_take_image(st, i, &r->image);
    slot_set_due_at(st, s, due_at);
    if (was_held)
        holder_follow(st, s, r->event.event, r->image.updated_at,
                      r->image.state == STATE_PROCESSING);
    enum event event = r->event.event;
    /* A letter that returns to its dead-letter queue keeps the error that it died of. */
    bool is_error = (event == EVENT_FAILED || event == EVENT_LEASE_EXPIRED) &&
                    !(s->state == STATE_PENDING && r->image.has_letter && r->image.letter.dead_seq);
    if (event != EVENT_NONE)
        remember(st, s, &r->event, is_error, position, bytes);
    /* A letter that goes to a broker keeps its error: it may be refused or recalled. */
    if ((event == EVENT_REPLAYED || event == EVENT_REDRIVEN) && s->extra &&
        !r->image.letter.is_outbound)
        extra_at(st, s->extra)->error = 0;
    /* A success at the first attempt has no story worth its memory. */
    if (s->state == STATE_SUCCEEDED && s->extra) {
        struct extra *x = extra_at(st, s->extra);
        if (!x->has_story)
            forget_story(st, x);
        line_clear(st, i); /* for good */
        if (!x->has_story && x->idempotency_until == 0 && !x->letter)
            slot_drop_extra(st, s);
    }
    slot_attach(st, i);
    if (is_error)
        mark_retrying(st, s);
}

void apply_history(struct engine_state *st, const struct record_history *r, uint64_t position,
                   size_t bytes) {
    uint32_t i = slot_find(st, r->id);
    if (!i) {
        st->orphans++;
        return;
    }
    footprint_remove(&st->footprint, st, slot_at(st, i));
    if (r->event.previous == 0 && slot_at(st, i)->extra) /* it begins anew, shorter */
        forget_story(st, extra_at(st, slot_at(st, i)->extra));
    remember(st, slot_at(st, i), &r->event, r->is_error, position, bytes);
    footprint_add(&st->footprint, st, slot_at(st, i));
    if (slot_is_succeeded(slot_at(st, i)))
        st->succeeded_bytes += bytes;
    /* An error that is reported during an attempt may yet be followed by a success. */
    struct slot *s = slot_at(st, i);
    if (r->is_error && (s->state != STATE_PROCESSING || r->event.attempt != s->deliveries))
        mark_retrying(st, s);
}

void apply_gone(struct engine_state *st, const struct record_gone *r) {
    struct queue *q = queue_of_record(st, r->queue);
    job_count_gone(st, r);
    if (st->scheduled_runs.count > 0)
        schedules_follow_removal(st, r);
    if (r->cause != GONE_KEPT_LONG_ENOUGH && r->cause != GONE_DISCARDED)
        q->ledger.discarded += r->count;
    if (r->cause == GONE_RETENTION)
        q->ledger.expired += r->count;
    if (r->cause == GONE_EXPIRED)
        queue_count_evicted(q, r->count, 0);
    if (r->cause == GONE_MAX_LENGTH)
        queue_count_evicted(q, 0, r->count);
    for (uint32_t k = 0; k < r->count; k++) {
        uint32_t i = slot_find(st, r->ids[k]);
        if (!i) {
            st->orphans++;
            continue;
        }
        slot_detach(st, i);
        struct slot *s = slot_at(st, i);
        holder_forget(st, s);
        st->live_bytes -= slot_record_bytes(s) + slot_extra(st, s)->history_bytes;
        slot_free(st, i);
    }
}

void apply_cleaned(struct engine_state *st, uint64_t segment) {
    st->cleaned_segment = segment;
    st->orphans = 0;
}
