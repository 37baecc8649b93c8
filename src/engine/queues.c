#include "engine/dead_letters/deferred_moves.h"
#include "engine/dead_letters/vacate.h"
#include "engine/guard.h"
#include "engine/seek/archive_masks.h"
#include "engine/sources/sources.h"
#include "model/policy/alert.h"
#include "model/policy/policy_extensions.h"

#include "base/clock.h"
#include "base/hash.h"
#include "base/number.h"
#include "engine/backlog.h"
#include "engine/dead_letters/retention.h"
#include "engine/mask_scope.h"
#include "model/mask.h"
#include "model/policy/policy_report.h"
#include "model/policy/protocol_settings.h"

#include <assert.h>
#include <string.h>

static uint64_t unfinished(const struct queue *q) {
    return q->count[STATE_PENDING] + q->count[STATE_PROCESSING] + q->count[STATE_PARKED] +
           q->count[STATE_DEAD];
}

struct record_queue new_queue(const struct engine *e, int64_t now, struct span name,
                              const struct policy *policy, const struct policy_texts *texts) {
    static const struct policy_texts none;
    assert(name.n > 0 && name.n <= LIMIT_QUEUE_NAME);
    return (struct record_queue){
        .queue = e->st.next_queue,
        .created_at = now,
        .name = name,
        .policy = policy ? *policy : policy_default(),
        .texts = texts ? *texts : none,
        .amqp = {.settings = queue_settings_none()},
    };
}

size_t queue_room(const struct queue *q) {
    struct record_queue r = queue_image(q);
    return queue_bytes(&r);
}

static enum err make_queue(struct engine *e, int64_t now, struct span name, enum log_use use,
                           struct queue **ret) {
    if (e->st.live_queues >= LIMIT_QUEUES)
        return ERR_TOO_MANY_QUEUES;
    if (!log_has_room(e->log, use, LOG_STATE_ROOM))
        return ERR_DISK_FULL;
    struct record_queue r = new_queue(e, now, name, NULL, NULL);
    emit_queue(e, &r);
    *ret = queue_by_number(&e->st, r.queue);
    return OK;
}

enum err need_queue(struct engine *e, int64_t now, struct span name, enum log_use use,
                    struct queue **ret) {
    *ret = queue_by_name(&e->st, name);
    if (*ret)
        return queue_bring_back(e, *ret) ? OK : ERR_DISK_FULL;
    return make_queue(e, now, name, use, ret);
}

/* A queue's new image and who wants it so, as one frame. */
static enum err emit_audited(struct engine *e, const struct record_queue *r, int64_t now,
                             enum audit_action action, const struct act *act, const char *result) {
    struct act who = act_cut(act);
    const struct audit_entry entry = {.at = now,
                                      .action = action,
                                      .queue = r->name,
                                      .actor = who.actor,
                                      .reason = who.reason,
                                      .result = span_str(result)};
    size_t bytes = queue_bytes(r) + audit_bytes(&entry);
    if (r->dropping)
        return emit_dropping(e, r, &entry);
    enum log_use use = action == AUDIT_QUEUE_RESUMED ? LOG_USE_SETTLE : LOG_USE_OPTIONAL;
    if (!log_has_room(e->log, use, bytes))
        return ERR_DISK_FULL;
    log_frame_begin(e->log, bytes);
    append_audit(e, &entry); /* first: its spans may point into what the queue's image replaces */
    append_queue(e, r);
    log_frame_end(e->log);
    return OK;
}

/* Like emit_audited, and closes the circuit breaker in the same frame. */
static enum err emit_closing_breaker(struct engine *e, struct record_queue *r, int64_t now,
                                     enum audit_action action, const struct act *act,
                                     const char *result) {
    r->breaker = BREAKER_CLOSED;
    r->breaker_at = now;
    r->breaker_until = 0;
    enum err err = emit_audited(e, r, now, action, act, result);
    if (err == OK)
        breaker_state_changed(e, queue_by_number(&e->st, r->queue));
    return err;
}

/* Lines of keys begin with the messages: a queue that holds some keeps its order. */
static bool order_may_change(const struct queue *q) {
    return unfinished(q) == 0 && q->count[STATE_DISCARDED] == 0;
}

static enum err check_target(const struct engine *e, struct span queue,
                             const struct policy_texts *texts) {
    if (!texts || texts->target.n == 0)
        return OK;
    if (target_makes_cycle(e, queue, texts->target))
        return ERR_TARGET_CYCLE;
    const struct queue *to = queue_by_name(&e->st, texts->target);
    return to && !policy_admits(&to->effective.texts, queue) ? ERR_TARGET_REFUSED : OK;
}

/* A change of a protocol's local fields, such as a modification time, is not audited. */
static enum err put_protocols(struct engine *e, int64_t now, const struct queue *q,
                              const struct queue_config *config, const struct act *act) {
    struct record_queue r = queue_image(q);
    r.extras = config->protocols ? *config->protocols : q->extras;
    if (config->is_always_audited || !protocol_settings_equal(r.extras, q->extras))
        return emit_audited(e, &r, now, AUDIT_QUEUE_CHANGED, act, "protocol settings");
    if (span_equal(r.extras, q->extras))
        return OK;
    if (!log_has_room(e->log, LOG_USE_OPTIONAL, queue_bytes(&r)))
        return ERR_DISK_FULL;
    emit_queue(e, &r);
    return OK;
}

static enum err emit_policy(struct engine *e, int64_t now, const struct queue *q,
                            struct record_queue *r, const struct act *act) {
    bool closes_breaker =
        q->breaker != BREAKER_CLOSED && q->effective.base.breaker.is_on && !r->policy.breaker.is_on;
    buf_clear(&e->result);
    policy_describe_change(&q->effective.base, &q->effective.texts, &r->policy, &r->texts,
                           &e->result);
    buf_add_str(&e->result, closes_breaker ? ", circuit breaker closed" : "");
    buf_add_byte(&e->result, 0);
    const char *result = (const char *)e->result.p;
    return closes_breaker ? emit_closing_breaker(e, r, now, AUDIT_QUEUE_CHANGED, act, result)
                          : emit_audited(e, r, now, AUDIT_QUEUE_CHANGED, act, result);
}

enum err queue_put_extensions(struct engine *e, int64_t now, const struct queue *q,
                              struct span extensions, const struct act *act) {
    struct record_queue r = queue_image(q);
    r.texts.extensions = extensions;
    return emit_policy(e, now, q, &r, act);
}

enum err engine_queue_put(struct engine *e, int64_t now, struct span queue,
                          const struct policy *policy, const struct policy_texts *texts,
                          const struct act *act, bool *ret_created) {
    const struct queue_config config = {.policy = policy, .texts = texts};
    return engine_queue_configure(e, now, queue, &config, act, ret_created);
}

static enum err configure(struct engine *e, int64_t now, struct span queue,
                          const struct queue_config *config, const struct act *act,
                          bool *ret_created) {
    const struct policy *policy = config->policy;
    const struct policy_texts *texts = config->texts;
    assert(!policy || texts);
    assert(!config->protocols || config->protocols->n <= LIMIT_EXTRAS);
    struct queue *q = queue_by_name(&e->st, queue);
    enum err err = check_target(e, queue, texts);
    if (err != OK)
        return err;
    if (texts && !log_allows_format(e->log, 3) &&
        (texts->extensions.n > 0 || alerts_need_format_3(texts->alerts)))
        return ERR_OLD_NODE;
    if (texts && !log_allows_format(e->log, 4) && alerts_need_format_4(texts->alerts))
        return ERR_OLD_NODE;
    *ret_created = !q || q->deleted_at;
    if (q && !queue_bring_back(e, q))
        return ERR_DISK_FULL;
    if (!q) {
        if (e->st.live_queues >= LIMIT_QUEUES)
            return ERR_TOO_MANY_QUEUES;
        if (!log_has_room(e->log, LOG_USE_ACCEPT, LOG_STATE_ROOM))
            return ERR_DISK_FULL;
        struct record_queue r = new_queue(e, now, queue, policy, texts);
        if (config->protocols)
            r.extras = *config->protocols;
        return emit_audited(e, &r, now, AUDIT_QUEUE_CREATED, act, "");
    }
    if (!policy || (policy_equal(policy, &q->effective.base) &&
                    policy_texts_equal(texts, &q->effective.texts)))
        return put_protocols(e, now, q, config, act);
    if (policy->order != q->effective.base.order && !order_may_change(q))
        return ERR_NOT_EMPTY;
    struct record_queue r = queue_image(q);
    r.backlog_change = backlog_follow_policy(q, policy);
    r.policy = *policy;
    r.texts = *texts;
    if (config->protocols)
        r.extras = *config->protocols;
    if (policy->breaker.is_on && r.breaker_until > r.breaker_at + policy->breaker.open_ms)
        r.breaker_until = r.breaker_at + policy->breaker.open_ms;
    err = emit_policy(e, now, q, &r, act);
    if (err == OK)
        jobs_wake_for_room(&e->st, q);
    return err;
}

/* `q` is NULL for a new queue. */
static bool extends_mask(const struct queue *q, struct span extensions) {
    struct json *members = json_parse_container(extensions);
    bool does = !mask_includes(q ? policy_extension(q->extensions, "mask") : NULL,
                               policy_extension(members, "mask"));
    json_free(members);
    return does;
}

/* Archives inherit the new mask, and a deleted queue's mask is inherited by its successor. */
static enum err configure_inheriting(struct engine *e, int64_t now, struct span queue,
                                     const struct queue_config *config, const struct act *act,
                                     bool *ret_created) {
    const struct queue *q = queue_by_name(&e->st, queue);
    if (q && !q->deleted_at) { /* only such a queue can have bindings */
        enum err err = configure(e, now, queue, config, act, ret_created);
        return err == OK ? archives_inherit_masks(e, now, q, NULL) : err;
    }
    if (!q || !config->texts || config->is_patch)
        return configure(e, now, queue, config, act, ret_created);
    struct buf storage;
    buf_init(&storage, SIZE_MAX);
    struct policy_texts texts = *config->texts;
    texts.extensions = policy_extensions_inherit_mask(texts.extensions, q->extensions, &storage);
    struct queue_config inherited = *config;
    inherited.texts = &texts;
    enum err err = texts.extensions.n > LIMIT_POLICY_TEXT
                       ? ERR_TOO_LARGE
                       : configure(e, now, queue, &inherited, act, ret_created);
    buf_release(&storage);
    return err;
}

enum err engine_queue_configure(struct engine *e, int64_t now, struct span queue,
                                const struct queue_config *config, const struct act *act,
                                bool *ret_created) {
    const bool hides_more =
        config->policy && extends_mask(queue_by_name(&e->st, queue), config->texts->extensions);
    enum err err = configure_inheriting(e, now, queue, config, act, ret_created);
    if (err == OK && config->moves_dead_letters)
        deferred_moves_add_all(e, queue_by_name(&e->st, queue));
    return err == OK && hides_more ? mask_stored_causes(e, queue_by_name(&e->st, queue)) : err;
}

enum err engine_queue_pause(struct engine *e, int64_t now, struct span queue, bool paused,
                            const struct act *act) {
    const struct queue *q = queue_by_name(&e->st, queue);
    if (!q || queue_is_tombstone(q))
        return ERR_NO_QUEUE;
    if (!paused)
        engine_queue_unthrottle(e, queue);
    if (!paused && !q->paused_at && q->breaker == BREAKER_CLOSED)
        return OK;
    struct act who = act_cut(act);
    struct record_queue r = queue_image(q);
    r.paused_at = !paused ? 0 : q->paused_at ? q->paused_at : now;
    r.paused_by = paused ? who.actor : (struct span){0};
    r.pause_reason = paused ? span_cut_utf8(who.reason, LIMIT_PAUSE_REASON) : (struct span){0};
    if (!paused && q->breaker != BREAKER_CLOSED)
        return emit_closing_breaker(e, &r, now, AUDIT_QUEUE_RESUMED, act, "circuit breaker closed");
    return emit_audited(e, &r, now, paused ? AUDIT_QUEUE_PAUSED : AUDIT_QUEUE_RESUMED, act, "");
}

/* A source would create its queue again, without the policy and without the records already read. */
static bool has_source(const struct engine *e, struct span queue) {
    struct source_view source;
    return engine_source(e, queue, &source);
}

enum err engine_queue_delete(struct engine *e, int64_t now, struct span queue, bool discard,
                             const struct act *act) {
    const struct queue *q = queue_by_name(&e->st, queue);
    if (!q || queue_is_tombstone(q))
        return ERR_NO_QUEUE;
    if (has_source(e, queue))
        return ERR_IN_USE;
    if (!discard && unfinished(q) > 0)
        return ERR_NOT_EMPTY;
    struct record_queue r = queue_image(q);
    r.dropping = true;
    buf_clear(&e->result);
    buf_printf(&e->result, "%s unfinished messages discarded", number_grouped(unfinished(q)).text);
    buf_add_byte(&e->result, 0);
    return emit_audited(e, &r, now, AUDIT_QUEUE_DELETED, act, (const char *)e->result.p);
}

/* -- deleted by programs (vacate.h) ------------------------------------------------------------ */

static struct record_queue image_of_deleted(const struct queue *q, int64_t now,
                                            struct buf *storage) {
    struct record_queue r = queue_image(q);
    if (queue_dead(q) == 0) {
        r.dropping = true;
        return r;
    }
    r.deleted_at = now;
    if (q->effective.is_push)
        r.texts.extensions = policy_extensions_without(q->extensions, "push", storage);
    r.extras = (struct span){0};
    r.amqp = queue_undeclared(q);
    r.paused_at = 0;
    r.paused_by = r.pause_reason = (struct span){0};
    r.breaker = BREAKER_CLOSED;
    r.breaker_at = r.breaker_until = 0;
    return r;
}

enum err emit_deleted(struct engine *e, const struct queue *q, int64_t now,
                      const struct audit_entry *entry) {
    struct buf storage;
    buf_init(&storage, SIZE_MAX);
    const struct record_queue r = image_of_deleted(q, now, &storage);
    enum err err = emit_dropping(e, &r, entry);
    buf_release(&storage);
    return err;
}

enum err engine_queue_vacate(struct engine *e, int64_t now, struct span queue,
                             const struct act *act) {
    const struct queue *q = queue_in_use(&e->st, queue);
    if (!q)
        return ERR_NO_QUEUE;
    const struct record_queue r = queue_image(q);
    if (has_source(e, queue) && !queue_is_exclusive(q))
        return ERR_IN_USE;
    if (!act)
        return emit_deleted(e, q, now, NULL);
    buf_clear(&e->result);
    buf_printf(&e->result, "%s unfinished messages discarded",
               number_grouped(queue_undead(q)).text);
    if (queue_dead(q))
        buf_printf(&e->result, ", %s dead letters kept", number_grouped(queue_dead(q)).text);
    struct act who = act_cut(act);
    const struct audit_entry entry = {.at = now,
                                      .action = AUDIT_QUEUE_DELETED,
                                      .queue = r.name,
                                      .actor = who.actor,
                                      .reason = who.reason,
                                      .result = buf_span(&e->result)};
    return emit_deleted(e, q, now, &entry);
}

bool queue_make_way(struct engine *e, struct queue *q, uint32_t *budget) {
    while (q->deleted_at && !q->dropping && queue_rest(q) > 0) {
        if (*budget == 0 ||
            !log_has_room(e->log, LOG_USE_REMOVE, RECORD_GONE_META_MAX + LOG_STATE_ROOM))
            return false;
        uint32_t most = *budget < LIMIT_TICK_MESSAGES ? *budget : LIMIT_TICK_MESSAGES;
        *budget -= queue_empty_some(e, q, most);
    }
    return true;
}

bool queue_bring_back(struct engine *e, struct queue *q) {
    uint32_t all = UINT32_MAX;
    if (!q->deleted_at || q->dropping)
        return true;
    if (!queue_make_way(e, q, &all))
        return false;
    struct record_queue r = queue_image(q);
    r.deleted_at = 0;
    if (!log_has_room(e->log, LOG_USE_SETTLE, queue_bytes(&r)))
        return false;
    emit_queue(e, &r);
    return true;
}

bool engine_queue_is_free(struct engine *e, struct span queue) {
    struct queue *q = queue_by_name(&e->st, queue);
    uint32_t budget = LIMIT_TICK_MESSAGES - e->made_way;
    bool is_free = !q || queue_make_way(e, q, &budget);
    e->made_way = LIMIT_TICK_MESSAGES - budget;
    return is_free || budget > 0; /* no room on the disk: the verb says so */
}

bool goes_with_queue(const struct queue *q, bool is_moved) {
    return q->dropping || (is_moved && q->deleted_at);
}

/* -- what is told of one -------------------------------------------------------------------------- */

bool queue_is_seen(const struct queue *q) {
    return !q->deleted_at || queue_dead(q) > 0;
}

const struct queue *queue_seen(const struct engine *e, struct span name) {
    const struct queue *q = queue_by_name(&e->st, name);
    return q && queue_is_seen(q) ? q : NULL;
}

void view_deleted(const struct queue *q, struct queue_view *v) {
    v->ledger.discarded += queue_undead(q);
    for (int i = 0; i < STATE_COUNT; i++)
        if (i != STATE_DEAD && i != STATE_DISCARDED)
            v->count[i] = i == STATE_PENDING ? q->unrouted : 0;
    v->ready = v->held = v->parked_keys = v->moved_letters = 0;
    v->bytes = q->bytes[STATE_DEAD];
}

/* -- views ----------------------------------------------------------------------------------- */

static int64_t oldest_of(const struct engine *e, const struct letter_set *set) {
    uint32_t first = letters_first(&e->st, set);
    return first ? letter_at(&e->st, first)->died_at : 0;
}

static void take_older(int64_t *oldest, int64_t died_at) {
    if (died_at && (!*oldest || died_at < *oldest))
        *oldest = died_at;
}

/* True for one non-empty group of each cause. */
static bool represents_cause(const struct engine *e, const struct queue *q, const struct group *g) {
    const struct group *first = NULL;
    do
        first = cause_next_in(&e->st, g->image.key, q, first);
    while (first && first->count == 0);
    return first == g;
}

static void view_groups(const struct engine *e, const struct queue *q, struct queue_view *v) {
    v->dead_letters = queue_letter_count(&e->st, q);
    for (const struct group *g = NULL; (g = group_next_in(&e->st, q, g));) {
        v->groups += represents_cause(e, q, g);
        v->letters_in_flight += g->in_flight;
        const struct queue *owner = queue_seen(e, group_owner(&e->st, g));
        if (!owner || owner == q)
            v->owned_letters += g->count + g->in_flight;
        for (int reason = 0; reason < REASON_COUNT; reason++)
            v->letters_by[reason] += g->count_by[reason];
        for (int is_dead = 0; is_dead < 2; is_dead++) {
            int64_t died_at = oldest_of(e, is_dead ? &g->dead : &g->moved);
            take_older(&v->oldest_death_at, died_at);
            if (g->queue == q->place || q->moved_trim_at)
                take_older(&v->soonest_expiry, letter_expiry(&e->st, g, is_dead, died_at));
        }
    }
}

/* Since when it could be claimed: a delay, or the wait before a retry, is over at next_at. */
static int64_t ready_since(const struct engine_state *st, const struct slot *s) {
    int64_t changed = (int64_t)s->updated_at, due = slot_extra(st, s)->next_at;
    return due > changed ? due : changed;
}

/* The first ones of each line are looked at: those whose delay was over late stand before younger ones
 * that have waited for longer. After many looks at many lines, only the first one of each. */
int64_t queue_oldest_ready_at(const struct engine *e, const struct queue *q) {
    const struct engine_state *st = &e->st;
    enum { LOOKS = 8, LOOKS_MANY = 256 };
    int64_t oldest = 0;
    unsigned looks = 0, line = 0, total = 0;
    for (uint32_t i = set_first(st, q, SET_READY); i;) {
        const struct slot *s = slot_at(st, i);
        int64_t since = ready_since(st, s);
        if (oldest == 0 || since < oldest)
            oldest = since;
        looks = slot_line(s) == line ? looks + 1 : 1;
        line = slot_line(s);
        i = looks < LOOKS && ++total < LOOKS_MANY
                ? set_after(st, q, SET_READY, line, slot_arrival(st, s))
                : set_after(st, q, SET_READY, line + 1, 0);
    }
    return oldest;
}

static void view_brief(const struct queue *q, struct queue_view *v) {
    *v = (struct queue_view){
        .name = span_of(q->name, q->name_bytes),
        .created_at = q->created_at,
        .deleted_at = q->deleted_at,
        .policy = &q->effective.base,
        .effective = &q->effective,
        .protocols = q->extras,
        .alert_state = q->alert_state,
        .ready = q->ready,
        .bytes = q->bytes[STATE_PENDING] + q->bytes[STATE_PROCESSING] + q->bytes[STATE_PARKED] +
                 q->bytes[STATE_DEAD],
        .ledger = q->ledger,
        .deliveries = q->deliveries,
        .failures = q->failures,
        .redriven = q->redriven,
        .redriven_succeeded = q->redriven_succeeded,
        .redriven_died = q->redriven_died,
        .paused_at = q->paused_at,
        .paused_by = span_of(q->pause_texts, q->paused_by_bytes),
        .pause_reason = span_of(q->pause_texts + q->paused_by_bytes, q->pause_reason_bytes),
        .claimed_at = q->claimed_at,
        .texts = &q->effective.texts,
        .held = q->held - q->parked,
        .parked_keys = q->parked_keys,
        .keys_parked_by_hand = queue_keys_parked(q),
        .alone_claims = q->alone_claims,
        .moved_letters = q->moved_letters,
        .breaker = q->breaker,
        .breaker_at = q->breaker_at,
        .breaker_until = q->breaker_until,
        .breaker_opened = q->breaker_opened,
        .breaker_cause = q->breaker_cause,
        .throttle = throttle_view_of(q),
        .tally = tally_of(q),
        .durations = q->guard ? q->guard->durations : NULL,
        .waiting = q->watchers,
    };
    memcpy(v->count, q->count, sizeof v->count);
    v->count[STATE_PENDING] -=
        q->parked; /* they stand behind a dead head, or a person parked them */
    v->count[STATE_PARKED] += q->parked;
    v->count[STATE_SUCCEEDED] -= q->not_returned;
    v->not_returned = q->not_returned;
    memcpy(v->deaths_by, q->deaths_by, sizeof v->deaths_by);
    memcpy(v->dead_by, q->dead_by, sizeof v->dead_by);
    for (int i = 0; i < REASON_COUNT; i++)
        v->deaths += q->deaths_by[i];
    if (q->deleted_at)
        view_deleted(q, v);
}

static struct queue_view view_of(const struct engine *e, const struct queue *q) {
    struct queue_view v;
    view_brief(q, &v);
    v.oldest_ready_at = q->deleted_at ? 0 : queue_oldest_ready_at(e, q);
    view_groups(e, q, &v);
    v.failing_since = failing_since(&e->st, q);
    return v;
}

bool queue_view_holds(const struct queue_view *q) {
    const struct ledger *l = &q->ledger;
    return l->accepted + l->moved_in == q->count[STATE_PENDING] + q->count[STATE_PROCESSING] +
                                            q->count[STATE_PARKED] + q->count[STATE_DEAD] +
                                            l->succeeded + l->discarded + l->moved_out;
}

uint64_t queue_view_fence(const struct queue_view *q) {
    const uint64_t came[] = {(uint64_t)q->created_at, q->ledger.accepted + q->ledger.moved_in};
    return hash64(span_of(came, sizeof came), 0) >> 11;
}

enum err engine_queue(struct engine *e, struct span queue, struct queue_view *ret) {
    const struct queue *q = queue_seen(e, queue);
    if (!q)
        return ERR_NO_QUEUE;
    *ret = view_of(e, q);
    return OK;
}

enum err engine_queue_brief(struct engine *e, struct span queue, struct queue_view *ret) {
    const struct queue *q = queue_seen(e, queue);
    if (!q)
        return ERR_NO_QUEUE;
    view_brief(q, ret);
    return OK;
}

enum err engine_queues(struct engine *e, struct span after,
                       bool (*f)(void *ctx, const struct queue_view *q), void *ctx) {
    uint32_t i = e->st.oldest_queue;
    if (after.n > 0) {
        const struct queue *q = queue_by_name(&e->st, after);
        if (!q)
            return ERR_NO_QUEUE;
        i = q->newer;
    }
    for (; i; i = queue_at(&e->st, i)->newer) {
        const struct queue *q = queue_at(&e->st, i);
        if (q->dropping || !q->name || !queue_is_seen(q))
            continue;
        struct queue_view v = view_of(e, q);
        if (!f(ctx, &v))
            break;
    }
    return OK;
}

void engine_queues_in(struct engine *e, const struct queue_range *range,
                      bool (*f)(void *ctx, const struct queue_view *q), void *ctx) {
    bool is_inside = span_compare(range->after, range->prefix) >= 0 && range->after.n > 0;
    struct queue_place place = {.target = range->target,
                                .name = is_inside ? range->after : range->prefix,
                                .number = is_inside ? UINT64_MAX : 0};
    for (const struct queue *q; (q = queue_behind(&e->st, &place)) != NULL;) {
        place = queue_place_of(q, range->target.n > 0);
        if (place.name.n < range->prefix.n ||
            (range->prefix.n > 0 && memcmp(place.name.p, range->prefix.p, range->prefix.n) != 0))
            return;
        struct queue_view v;
        view_brief(q, &v);
        v.dead_letters = queue_letter_count(&e->st, q);
        if (queue_is_seen(q) && !f(ctx, &v))
            return;
    }
}

/* The last turn of a queue stands for those before it. */
static bool turns_again(const struct engine *e, uint64_t n) {
    for (uint64_t later = n + 1; later < e->turned_count; later++)
        if (e->turned[later % BREAKERS_TURNED] == e->turned[n % BREAKERS_TURNED])
            return true;
    return false;
}

void engine_breakers_turned(const struct engine *e, uint64_t *seen,
                            void (*f)(void *ctx, const struct queue_view *q), void *ctx) {
    uint64_t n = *seen;
    if (e->turned_count - n > BREAKERS_TURNED)
        n = e->turned_count - BREAKERS_TURNED;
    for (; n < e->turned_count; n++) {
        const struct queue *q = queue_by_number(&e->st, e->turned[n % BREAKERS_TURNED]);
        if (!q || q->dropping || !q->name || turns_again(e, n))
            continue;
        struct queue_view v;
        view_brief(q, &v);
        f(ctx, &v);
    }
    *seen = e->turned_count;
}

/* -- waiting --------------------------------------------------------------------------------- */

enum err engine_watch(struct engine *e, int64_t now, struct span queue, struct queue **ret) {
    enum err r = need_queue(e, now, queue, LOG_USE_ACCEPT, ret);
    if (r != OK)
        return r;
    (*ret)->watchers++;
    if ((*ret)->ready > 0)
        queue_wake(&e->st, *ret);
    return OK;
}

void engine_unwatch(struct engine *e, struct queue *q) {
    (void)e;
    queue_unwatch(q);
}

struct queue *engine_watched(const struct engine *e, struct span queue) {
    struct queue *q = queue_by_name(&e->st, queue);
    return q && q->watchers > 0 ? q : NULL;
}

struct queue *engine_woken(struct engine *e) {
    return state_woken(&e->st);
}

struct watch_view engine_watch_view(const struct queue *q) {
    return (struct watch_view){.name = span_of(q->name, q->name_bytes),
                               .policy = &q->effective,
                               .backlog = q->ready + q->held - q->parked,
                               .is_over = queue_is_over(q),
                               .is_deleted = q->dropping || q->deleted_at != 0};
}

bool engine_queue_changed(struct engine *e, struct span *ret_queue, int64_t *ret_idle_expiry_ms) {
    struct queue_numbers *l = &e->st.topology.expires;
    while (l->count > 0) {
        struct queue *q = queue_by_number(&e->st, l->items[--l->count]);
        if (!q)
            continue;
        q->on_expires_list = false;
        if (q->dropping)
            continue;
        *ret_queue = span_of(q->name, q->name_bytes);
        *ret_idle_expiry_ms = q->effective.idle_expiry_ms;
        return true;
    }
    return false;
}
