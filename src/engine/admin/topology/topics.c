#include "engine/topics.h"
#include "engine/admin/seek/archive_masks.h"
#include "engine/admin/topology/topology_walk.h"
#include "engine/archive.h"
#include "engine/publish/need_queue.h"
#include "engine/publish/vacate.h"
#include "engine/state/binding_order.h"
#include "engine/state/declared_members.h"
#include "engine/store/append.h"
#include "engine/store/audit.h"
#include "engine/store/context.h"
#include "engine/store/queue_records.h"
#include "engine/topology.h"
#include "model/policy/policy_extensions.h"
#include "model/predicate/binding_filter.h"

static struct audit_entry topic_entry(int64_t now, enum audit_action action, struct span topic,
                                      struct span queue, const struct act *act) {
    struct act who = act_cut(act);
    return (struct audit_entry){.at = now,
                                .action = action,
                                .queue = queue,
                                .scope = topic,
                                .actor = who.actor,
                                .reason = who.reason};
}

/* A removal must succeed on a full disk, so it may go without its entry. */
static void audit(struct engine *e, int64_t now, enum audit_action action, struct span topic,
                  struct span queue, const struct act *act) {
    const struct audit_entry entry = topic_entry(now, action, topic, queue, act);
    if (!log_has_room(e->log, LOG_USE_REMOVE, audit_bytes(&entry)))
        return;
    log_frame_begin(e->log, audit_bytes(&entry));
    append_audit(e, &entry);
    log_frame_end(e->log);
}

enum err engine_topic_create(struct engine *e, int64_t now, const struct exchange_new *topic,
                             const struct act *act) {
    enum err err = engine_exchange_declare(e, now, topic);
    if (err == OK)
        audit(e, now, AUDIT_TOPIC_CREATED, topic->name, (struct span){0}, act);
    return err;
}

enum err engine_topic_configure(struct engine *e, int64_t now, struct span topic,
                                struct span arguments, const struct act *act) {
    const struct exchange *x = exchange_by_name(&e->st, topic);
    if (!x)
        return ERR_NO_EXCHANGE;
    if (arguments.n > LIMIT_ARGUMENTS)
        return ERR_TOO_LARGE;
    if (arguments_equal(arguments, x->image.arguments))
        return OK;
    struct record_exchange r = x->image;
    r.arguments = arguments;
    const struct audit_entry entry =
        topic_entry(now, AUDIT_TOPIC_CHANGED, topic, (struct span){0}, act);
    size_t bytes = exchange_bytes(&r) + audit_bytes(&entry);
    if (!log_has_room(e->log, LOG_USE_ACCEPT, bytes))
        return ERR_DISK_FULL;
    log_frame_begin(e->log, bytes);
    append_audit(e, &entry); /* first: `topic` may point into the image that is replaced */
    append_exchange(e, &r);
    log_frame_end(e->log);
    return OK;
}

enum err engine_topic_delete(struct engine *e, int64_t now, struct span topic, bool if_unused,
                             const struct act *act) {
    const struct exchange *x = exchange_by_name(&e->st, topic);
    if (x && if_unused && x->from > 0)
        return ERR_IN_USE;
    enum err err = engine_topic_retain(e, now, topic, 0, act);
    if (err == OK)
        err = engine_exchange_delete(e, now, topic, false);
    if (err == OK)
        audit(e, now, AUDIT_TOPIC_DELETED, topic, (struct span){0}, act);
    return err;
}

void engine_topic_bindings(const struct engine *e, struct span topic, uint64_t after,
                           bool (*f)(void *ctx, uint64_t number, const struct binding_new *b),
                           void *ctx) {
    const struct exchange *x = exchange_by_name(&e->st, topic);
    for (uint32_t i; x && (i = binding_after(&e->st, x, after));) {
        const struct binding *b = binding_at(&e->st, i);
        const struct binding_new view = binding_view(&e->st, b);
        after = b->number;
        if (!f(ctx, after, &view))
            break;
    }
}

/* The first binding from the exchange to the queue at or after index `i` of a destination chain; 0 = none. */
static uint32_t next_binding(const struct engine_state *st, uint32_t i, uint32_t exchange,
                             const struct queue *q) {
    for (; i; i = binding_at(st, i)->next_by_destination) {
        const struct binding *b = binding_at(st, i);
        if (b->source == exchange && !b->to_exchange && b->destination == q->number)
            break;
    }
    return i;
}

static uint32_t first_binding(const struct engine_state *st, uint32_t exchange,
                              const struct queue *q) {
    return q ? next_binding(st, binding_to(st, q->number, false), exchange, q) : 0;
}

static bool is_wanted(const struct subscription *s, const struct binding_new *b) {
    for (size_t i = 0; i < s->key_count; i++)
        if (span_equal(s->keys[i], b->key))
            return arguments_equal(s->arguments, b->arguments);
    return false;
}

static enum err unbind_unwanted(struct engine *e, int64_t now, const struct subscription *s,
                                uint32_t exchange, const struct queue *q) {
    enum err err = OK;
    for (uint32_t i = first_binding(&e->st, exchange, q); err == OK && i;) {
        const struct binding *b = binding_at(&e->st, i);
        const struct binding_new view = binding_view(&e->st, b);
        i = next_binding(&e->st, b->next_by_destination, exchange, q);
        if (!is_wanted(s, &view))
            err = engine_unbind(e, now, &view);
    }
    return err;
}

/* In one frame, because two bindings with rules would both add their copies. */
static enum err replace_binding(struct engine *e, int64_t now, const struct subscription *s,
                                const struct binding *old, const struct act *act) {
    if (span_equal(binding_key(old), s->keys[0]) &&
        span_equal(binding_arguments(old), s->arguments))
        return OK;
    const struct record_binding r = {.binding = e->st.topology.next_binding,
                                     .source = exchange_at(&e->st, old->source)->number,
                                     .destination = old->destination,
                                     .key = s->keys[0],
                                     .arguments = s->arguments};
    const struct audit_entry entry = topic_entry(now, AUDIT_SUBSCRIBED, s->topic, s->queue, act);
    const uint64_t number = old->number;
    struct any_record gone = {RECORD_BINDING_GONE, .number = number};
    size_t bytes = audit_bytes(&entry) + record_bytes(&gone) + binding_bytes(&r);
    if (s->arguments.n > binding_arguments_max(s->arguments) || bytes > log_frame_bytes_max(e->log))
        return ERR_TOO_LARGE;
    if (!binding_filter_is_valid(s->arguments, &(struct predicate_error){0}))
        return ERR_INVALID;
    if (!log_has_room(e->log, LOG_USE_ACCEPT, bytes))
        return ERR_DISK_FULL;
    log_frame_begin(e->log, bytes);
    append_audit(e, &entry);
    append_binding(e, &r); /* first: its key may point into the old one */
    append_record(e, &gone);
    log_frame_end(e->log);
    return OK;
}

bool engine_subscription_binding(const struct engine *e, struct span topic, struct span queue,
                                 struct binding_new *ret) {
    const struct exchange *x = exchange_by_name(&e->st, topic);
    const struct queue *q = queue_in_use(&e->st, queue);
    const struct binding *oldest = NULL;
    for (uint32_t i = x ? first_binding(&e->st, x->place, q) : 0; i;) {
        const struct binding *b = binding_at(&e->st, i);
        if (!oldest || b->number < oldest->number)
            oldest = b;
        i = next_binding(&e->st, b->next_by_destination, x->place, q);
    }
    if (oldest)
        *ret = binding_view(&e->st, oldest);
    return oldest != NULL;
}

size_t engine_subscription_binding_count(const struct engine *e, struct span topic,
                                         struct span queue) {
    const struct exchange *x = exchange_by_name(&e->st, topic);
    const struct queue *q = queue_in_use(&e->st, queue);
    size_t count = 0;
    for (uint32_t i = x ? first_binding(&e->st, x->place, q) : 0; i; count++)
        i = next_binding(&e->st, binding_at(&e->st, i)->next_by_destination, x->place, q);
    return count;
}

enum err engine_subscribe(struct engine *e, int64_t now, const struct subscription *s,
                          const struct act *act, bool *ret_existed) {
    const struct exchange *x = exchange_by_name(&e->st, s->topic);
    if (!x)
        return ERR_NO_EXCHANGE;
    struct queue *q = queue_in_use(&e->st, s->queue);
    uint32_t first = first_binding(&e->st, x->place, q);
    const struct binding *old = first ? binding_at(&e->st, first) : NULL;
    bool existed = old != NULL;
    if (old && s->key_count == 1 && !next_binding(&e->st, old->next_by_destination, x->place, q) &&
        (old->rules || binding_is_filtered(s->arguments))) {
        *ret_existed = true;
        return replace_binding(e, now, s, old, act);
    }
    enum err err = s->key_count > 0 ? need_queue(e, now, s->queue, LOG_USE_ACCEPT, &q) : OK;
    uint64_t end = log_end(e->log);
    for (size_t i = 0; err == OK && i < s->key_count; i++)
        err = engine_bind(e, now,
                          &(struct binding_new){.source = s->topic,
                                                .destination = s->queue,
                                                .key = s->keys[i],
                                                .arguments = s->arguments});
    if (err == OK)
        err = unbind_unwanted(e, now, s, x->place, q);
    if (log_end(e->log) != end)
        audit(e, now, s->key_count > 0 ? AUDIT_SUBSCRIBED : AUDIT_UNSUBSCRIBED, s->topic, s->queue,
              act);
    if (err == OK)
        *ret_existed = existed;
    return err;
}

/* Empties a deleted queue of that name (`old`, or NULL), except for its dead letters. */
static enum err prepare_queue(struct engine *e, struct span name, struct queue *old,
                              const struct policy *policy) {
    uint32_t unlimited = UINT32_MAX;
    if (!old)
        return check_new_queue(e, name);
    if (!old->deleted_at)
        return ERR_IN_USE;
    if (policy->order != old->effective.base.order &&
        queue_kept(old) + old->count[STATE_DISCARDED] > 0)
        return ERR_NOT_EMPTY;
    return queue_make_way(e, old, &unlimited) ? OK : ERR_DISK_FULL;
}

static enum err emit_subscription(struct engine *e, int64_t now, const struct record_queue *queue,
                                  const struct binding_new *b, const struct act *act) {
    const struct record_binding binding = {.binding = e->st.topology.next_binding,
                                           .source = exchange_by_name(&e->st, b->source)->number,
                                           .destination = queue->queue,
                                           .key = b->key,
                                           .arguments = b->arguments};
    const struct audit_entry entries[] = {
        topic_entry(now, AUDIT_QUEUE_CREATED, (struct span){0}, b->destination, act),
        topic_entry(now, AUDIT_SUBSCRIBED, b->source, b->destination, act)};
    size_t bytes = queue_bytes(queue) + binding_bytes(&binding) + audit_bytes(&entries[0]) +
                   audit_bytes(&entries[1]);
    if (bytes > log_frame_bytes_max(e->log))
        return ERR_TOO_LARGE;
    if (!log_has_room(e->log, LOG_USE_ACCEPT, bytes))
        return ERR_DISK_FULL;
    log_frame_begin(e->log, bytes);
    append_audit(e, &entries[0]);
    append_audit(e, &entries[1]);
    append_queue(e, queue);
    append_binding(e, &binding);
    log_frame_end(e->log);
    return archives_inherit_masks(e, now, queue_by_number(&e->st, queue->queue), NULL);
}

enum err engine_subscription_create(struct engine *e, int64_t now,
                                    const struct binding_new *binding,
                                    const struct queue_config *config, const struct act *act) {
    if (!exchange_by_name(&e->st, binding->source))
        return ERR_NO_EXCHANGE;
    if (binding->arguments.n > binding_arguments_max(binding->arguments))
        return ERR_TOO_LARGE;
    if (!binding_filter_is_valid(binding->arguments, &(struct predicate_error){0}))
        return ERR_INVALID;
    if (e->st.topology.live_bindings >= LIMIT_BINDINGS)
        return ERR_TOO_MANY_BINDINGS;
    enum err err = prepare_queue(e, binding->destination,
                                 queue_by_name(&e->st, binding->destination), config->policy);
    if (err != OK)
        return err;
    const struct queue *old = queue_by_name(&e->st, binding->destination);
    struct record_queue r =
        old ? queue_image(old) : new_queue(e, now, binding->destination, NULL, NULL);
    struct buf storage;
    buf_init(&storage, SIZE_MAX);
    r.deleted_at = 0;
    r.policy = *config->policy;
    r.texts = *config->texts;
    r.texts.extensions =
        policy_extensions_inherit_mask(r.texts.extensions, old ? old->extensions : NULL, &storage);
    r.extras = *config->protocols;
    struct buf with_declared = {.max = SIZE_MAX};
    declared_members_set(&r, &with_declared);
    err = r.texts.extensions.n > LIMIT_POLICY_TEXT ? ERR_TOO_LARGE
                                                   : emit_subscription(e, now, &r, binding, act);
    buf_release(&with_declared);
    buf_release(&storage);
    return err;
}

bool engine_oldest_binding(const struct engine *e, struct span queue, struct binding_new *ret) {
    const struct queue *q = queue_in_use(&e->st, queue);
    const struct binding *oldest = NULL;
    for (uint32_t i = q ? binding_to(&e->st, q->number, false) : 0; i;) {
        const struct binding *b = binding_at(&e->st, i);
        if (!b->to_exchange && b->destination == q->number &&
            (!oldest || b->number < oldest->number))
            oldest = b;
        i = b->next_by_destination;
    }
    if (oldest)
        *ret = binding_view(&e->st, oldest);
    return oldest != NULL;
}
