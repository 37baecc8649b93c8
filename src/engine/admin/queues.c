#include "engine/admin/queues.h"

#include "base/json_member.h"
#include "base/json_merge.h"
#include "base/number.h"
#include "engine/admin/backlog.h"
#include "engine/admin/policy_removals.h"
#include "engine/admin/schedules/scheduler.h"
#include "engine/admin/seek/archive_masks.h"
#include "engine/admin/topology/topology.h"
#include "engine/delivery/dead_letters/deferred_moves.h"
#include "engine/delivery/pause.h"
#include "engine/inspect/mask_scope.h"
#include "engine/inspect/masking.h"
#include "engine/publish/vacate.h"
#include "engine/queues.h"
#include "engine/sources.h"
#include "engine/state/declared_members.h"
#include "engine/state/retention_start.h"
#include "engine/state/schedule_pauses.h"
#include "engine/store/append.h"
#include "engine/store/audit.h"
#include "engine/store/queue_records.h"
#include "engine/store/transition.h"
#include "engine/topology.h"
#include "model/content/mask.h"
#include "model/policy/alert.h"
#include "model/policy/dead_target.h"
#include "model/policy/inherited_attempts.h"
#include "model/policy/policy_extensions.h"
#include "model/policy/policy_report.h"
#include "model/policy/protocol_settings.h"

#include <assert.h>
#include <sys/param.h>

static uint64_t unfinished(const struct queue *q) {
    return q->count[STATE_PENDING] + q->count[STATE_PROCESSING] + q->count[STATE_PARKED] +
           q->count[STATE_DEAD];
}

/* Lines of keys begin with the messages: a queue that holds some keeps its order. */
static bool order_may_change(const struct queue *q) {
    return (q->deleted_at ? queue_kept(q) : unfinished(q)) == 0 && q->count[STATE_DISCARDED] == 0;
}

static const struct policy_texts *find_texts(void *st, struct span queue) {
    const struct queue *q = queue_by_name(st, queue);
    return q ? &q->effective.texts : NULL;
}

static bool closes_breaker(const struct queue *q, const struct record_queue *r) {
    return q->breaker != BREAKER_CLOSED && q->effective.base.breaker.is_on &&
           !r->policy.breaker.is_on;
}

/* Returns the result for the audit entry, in e->result. */
static const char *describe_policy(struct engine *e, const struct queue *q,
                                   const struct record_queue *r) {
    buf_clear(&e->result);
    policy_describe_change(&q->effective.base, queue_declared_texts(q), &r->policy, &r->texts,
                           &e->result);
    buf_add_str(&e->result, closes_breaker(q, r) ? ", circuit breaker closed" : "");
    buf_add_byte(&e->result, 0);
    return (const char *)e->result.p;
}

enum err queue_put_extensions(struct engine *e, int64_t now, const struct queue *q,
                              struct span extensions, const struct act *act) {
    struct record_queue r = queue_image(q);
    r.texts.extensions = extensions;
    return emit_queue_audited(e, &r, now, AUDIT_QUEUE_CHANGED, act, describe_policy(e, q, &r));
}

enum err engine_queue_put(struct engine *e, int64_t now, struct span queue,
                          const struct policy *policy, const struct policy_texts *texts,
                          const struct act *act, bool *ret_created) {
    const struct queue_config config = {.policy = policy, .texts = texts};
    return engine_queue_configure(e, now, queue, &config, act, ret_created);
}

void engine_expect_policy_defaults(struct engine *e, const struct policy_defaults *defaults) {
    e->st.replay_finish_ms = defaults->values.objectives.finish_ms;
}

void engine_set_policy_defaults(struct engine *e, const struct policy_defaults *defaults) {
    struct engine_state *st = &e->st;
    st->defaults = *defaults;
    st->replay_finish_ms = 0;
    for (uint32_t i = st->oldest_queue; i; i = queue_at(st, i)->newer)
        queue_compile_policy(st, queue_at(st, i), queue_pattern(st, queue_at(st, i)));
}

/* A change of a queue's settings that is decided, but not written. */
struct update {
    struct queue *queue; /* NULL if it is new */
    struct record_queue image;
    struct buf extensions, alert_state, retention_cut, with_origins,
        with_declared;           /* storage for the image */
    struct stored_pauses pauses; /* the same */
    struct policy_removals removals;
    enum queue_change change;
    bool changes_policy;
    const char *audit_result; /* NULL: no entry, as for a protocol's modification time */
    struct buf result;        /* storage for it */
};

static enum err check_config(const struct engine *e, const struct queue *q, struct span name,
                             const struct queue_config *config) {
    assert(!config->policy || config->texts);
    assert(!config->protocols || config->protocols->n <= LIMIT_EXTRAS);
    const enum err err = q ? OK : check_new_queue(e, name);
    if (err != OK)
        return err;
    if (!q)
        return log_has_room(e->log, LOG_USE_ACCEPT, LOG_STATE_ROOM) ? OK : ERR_DISK_FULL;
    const bool changes_order = config->policy && config->policy->order != q->effective.base.order;
    return changes_order && !order_may_change(q) ? ERR_NOT_EMPTY : OK;
}

static enum err plan_policy(struct engine *e, const struct queue_config *config, struct update *u) {
    const struct queue *q = u->queue;
    struct record_queue *r = &u->image;
    const struct policy *policy = &r->policy;
    r->texts = *config->texts;
    if (q->deleted_at && !config->is_patch) {
        r->texts.extensions =
            policy_extensions_inherit_mask(r->texts.extensions, q->extensions, &u->extensions);
        if (r->texts.extensions.n > LIMIT_POLICY_TEXT)
            return ERR_TOO_LARGE;
    }
    if (config->sets_retention || policy->keep_dead_ms != q->effective.base.keep_dead_ms)
        retention_start_set(r,
                            policy->keep_dead_ms ? RETENTION_COVERS_ALL : (struct letter_place){0},
                            &u->alert_state);
    u->changes_policy = !policy_equal(policy, &q->effective.base) ||
                        policy->inherited != q->effective.base.inherited ||
                        !policy_texts_equal(&r->texts, queue_declared_texts(q));
    if (u->changes_policy) {
        if (policy->breaker.is_on)
            r->breaker_until = MIN(r->breaker_until, r->breaker_at + policy->breaker.open_ms);
        u->audit_result = describe_policy(e, q, r);
    } else if (retention_start_get(r).died_at != q->retention_start.died_at) {
        u->audit_result = "retention applied to all stored letters";
    }
    return OK;
}

/* Turns the declared schedules of the image into their stored form. */
static enum err plan_pauses(struct update *u) {
    const struct queue *q = u->queue;
    const struct json *origins = q ? queue_pause_origins(q) : NULL;
    struct json *declared = json_parse_stored(u->image.texts.extensions);
    const bool has_schedules = policy_extension(declared, "schedules") != NULL;
    if (has_schedules)
        pauses_follow_policy(declared, q ? queue_schedules(q) : NULL, origins, &u->pauses);
    else
        buf_add_span(&u->pauses.extensions, u->image.texts.extensions);
    json_free(declared);
    return has_schedules || origins != NULL
               ? schedule_pauses_set(&u->image, &u->pauses, &u->with_origins)
               : OK;
}

/* A discarded letter counts, because it may be restored. */
static bool has_letters(const struct engine_state *st, const struct queue *q) {
    for (const struct group *g = NULL; (g = group_next_in(st, q, g));)
        if (g->dead.count + g->moved.count + g->in_flight > 0)
            return true;
    return q->count[STATE_DISCARDED] > 0;
}

static void plan_removals(struct engine *e, int64_t now, const struct queue_config *config,
                          struct update *u) {
    if (policy_shortens_retention(u->queue, &u->image) && has_letters(&e->st, u->queue))
        retention_cut_set(&u->image, (struct retention_cut){now, e->st.next_id}, &u->retention_cut);
    struct record_queue after = u->image;
    if (config->declaration)
        queue_image_declare(&after, config->declaration);
    u->removals = policy_removals_of(e, now, u->queue, &after);
    buf_add_str(&u->result, u->audit_result);
    policy_removals_describe(&u->removals, &u->result);
    buf_add_byte(&u->result, 0);
    u->audit_result = (const char *)u->result.p;
}

static void update_release(struct update *u) {
    buf_release(&u->result);
    buf_release(&u->retention_cut);
    buf_release(&u->extensions);
    buf_release(&u->alert_state);
    buf_release(&u->with_origins);
    buf_release(&u->with_declared);
    buf_release(&u->pauses.extensions);
    buf_release(&u->pauses.origins);
}

/* Neither a protocol's modification time nor declaring a built-in value has an effect now. */
static bool changes_without_audit(const struct queue *q, const struct record_queue *r) {
    return !span_equal(r->extras, q->extras) ||
           declared_policy_get(r).declared != q->effective.base.declared;
}

/* Writes nothing. The caller releases `u`, also after an error. */
static enum err plan_update(struct engine *e, int64_t now, struct span name,
                            const struct queue_config *config, struct update *u) {
    struct queue *q = queue_by_name(&e->st, name);
    *u = (struct update){.queue = q,
                         .extensions.max = SIZE_MAX,
                         .alert_state.max = SIZE_MAX,
                         .retention_cut.max = SIZE_MAX,
                         .with_origins.max = SIZE_MAX,
                         .with_declared.max = SIZE_MAX,
                         .pauses = {.extensions.max = SIZE_MAX, .origins.max = SIZE_MAX},
                         .result.max = SIZE_MAX};
    enum err err = check_config(e, q, name, config);
    if (err != OK)
        return err;
    u->image = q ? queue_image(q) : new_queue(e, now, name, config->policy, config->texts);
    const struct policy defaults =
        q ? defaults_for_queue(&q->effective) : queue_policy_defaults(&e->st, name)->values.base;
    if (config->policy)
        u->image.policy = policy_inherit(config->policy, &defaults);
    if (config->protocols)
        u->image.extras = *config->protocols;
    if (!q)
        u->audit_result = "";
    else if (config->is_always_audited || !protocol_settings_equal(u->image.extras, q->extras))
        u->audit_result = "protocol settings";
    if (q && config->policy && (err = plan_policy(e, config, u)) != OK)
        return err;
    if (config->policy && (err = plan_pauses(u)) != OK)
        return err;
    declared_members_set(&u->image, &u->with_declared);
    if (q && u->audit_result)
        plan_removals(e, now, config, u);
    u->change = !q || q->deleted_at ? QUEUE_CREATED
                : u->audit_result   ? QUEUE_CHANGED
                                    : QUEUE_UNCHANGED;
    const bool writes = u->audit_result || changes_without_audit(q, &u->image);
    if (writes && !log_has_room(e->log, LOG_USE_OPTIONAL, queue_bytes(&u->image)))
        return ERR_DISK_FULL;
    /* Last, because the dry run of a file may know that an earlier change removes the conflict. */
    return config->texts ? dead_target_check(name, config->texts->target, e->st.live_queues,
                                             find_texts, &e->st)
                         : OK;
}

static enum err write_update(struct engine *e, int64_t now, struct update *u,
                             const struct act *act) {
    struct queue *q = u->queue;
    struct record_queue *r = &u->image;
    enum err err = OK;
    if (!q)
        return emit_queue_audited(e, r, now, AUDIT_QUEUE_CREATED, act, u->audit_result);
    if (u->changes_policy)
        r->backlog_change = backlog_follow_policy(q, &r->policy);
    if (closes_breaker(q, r))
        err = emit_closing_breaker(e, r, now, AUDIT_QUEUE_CHANGED, act, u->audit_result);
    else if (u->audit_result)
        err = emit_queue_audited(e, r, now, AUDIT_QUEUE_CHANGED, act, u->audit_result);
    else if (changes_without_audit(q, r))
        emit_queue(e, r);
    if (err == OK && u->changes_policy)
        jobs_wake_for_room(&e->st, q);
    return err == OK ? archives_inherit_masks(e, now, q, NULL) : err;
}

enum err engine_queue_plan(struct engine *e, int64_t now, struct span queue,
                           const struct queue_config *config, struct queue_plan *ret) {
    struct update u;
    const enum err err = plan_update(e, now, queue, config, &u);
    if (err == OK)
        *ret = (struct queue_plan){u.change, retention_start_get(&u.image), u.removals};
    update_release(&u);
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

/* Emptying a deleted queue changes its image, so the update is planned again, with the inherited mask. */
static enum err restore_and_write(struct engine *e, int64_t now, struct span name,
                                  struct queue_config config, const struct update *planned,
                                  const struct act *act) {
    if (!queue_bring_back(e, planned->queue))
        return ERR_DISK_FULL;
    if (config.policy)
        config.texts = &planned->image.texts;
    struct update u;
    enum err err = plan_update(e, now, name, &config, &u);
    if (err == OK)
        err = write_update(e, now, &u, act);
    update_release(&u);
    return err;
}

enum err engine_queue_configure(struct engine *e, int64_t now, struct span queue,
                                const struct queue_config *config, const struct act *act,
                                bool *ret_created) {
    const struct queue *former = queue_by_name(&e->st, queue);
    const bool hides_more = config->policy && (extends_mask(former, config->texts->extensions) ||
                                               mask_grows_by_allow_from(e, former, config->texts));
    struct update u;
    enum err err = plan_update(e, now, queue, config, &u);
    *ret_created = u.change == QUEUE_CREATED;
    if (err == OK && hides_more && config->may_postpone && u.queue &&
        !mask_prefetch_causes(e, u.queue))
        err = ERR_UNCACHED;
    if (err == OK)
        err = u.queue && u.queue->deleted_at ? restore_and_write(e, now, queue, *config, &u, act)
                                             : write_update(e, now, &u, act);
    update_release(&u);
    if (err == OK)
        (void)schedules_follow_policy(e, queue_by_name(&e->st, queue), now);
    if (err == OK && config->moves_dead_letters)
        deferred_moves_add_all(e, queue_by_name(&e->st, queue));
    return err == OK && hides_more ? mask_stored_causes(e, queue_by_name(&e->st, queue)) : err;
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
    const uint64_t restorable = q->count[STATE_DISCARDED] + q->not_returned;
    if (unfinished(q) == 0 && restorable > 0)
        buf_printf(&e->result, AUDIT_REMOVES "%s discarded or sent letters",
                   number_grouped(restorable).text);
    buf_add_byte(&e->result, 0);
    const struct audit_entry entry =
        queue_audit_entry(&r, now, AUDIT_QUEUE_DELETED, act, (const char *)e->result.p);
    return emit_dropping(e, &r, &entry);
}

/* -- deleted by clients (publish/vacate.h) ----------------------------------------------------- */

static struct record_queue image_of_deleted(const struct queue *q, int64_t now,
                                            struct buf *storage) {
    struct record_queue r = queue_image(q);
    if (queue_kept(q) == 0) {
        r.dropping = true;
        return r;
    }
    r.deleted_at = now != 0 ? now : 1; /* a test clock starts at 0 */
    if (q->effective.is_push || queue_schedules(q) != NULL) {
        (void)policy_extensions_without(q->extensions, "push", storage);
        json_set_member(storage, "schedules", span_of(NULL, 0));
        r.texts.extensions = span_of(storage->p, storage->n > strlen("{}") ? storage->n : 0);
    }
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
               number_grouped(queue_undead(q) - q->resent).text);
    if (queue_kept(q))
        buf_printf(&e->result, ", %s dead letters kept", number_grouped(queue_kept(q)).text);
    buf_add_byte(&e->result, 0);
    const struct audit_entry entry =
        queue_audit_entry(&r, now, AUDIT_QUEUE_DELETED, act, (const char *)e->result.p);
    return emit_deleted(e, q, now, &entry);
}
