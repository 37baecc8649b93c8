#include "engine/admin/seek/archive.h"

#include "base/mem.h"
#include "engine/admin/queues.h"
#include "engine/admin/seek/copy.h"
#include "engine/archive.h"
#include "engine/backlog.h"
#include "engine/memory.h"
#include "engine/queues.h"
#include "engine/store/audit.h"
#include "engine/topics.h"
#include "engine/topology.h"
#include "model/policy/policy_extensions.h"
#include "model/scope.h"

#include <stdlib.h>

#define SNAPSHOT_LIFETIME_MIN_MS 3600000 /* also of one whose creation was interrupted */

struct snapshot_build {
    struct engine *engine;
    uint64_t queue, snapshot; /* numbers */
    struct scan scan;
    int64_t oldest_at, lifetime_ms;
    struct act act;
    char *texts;
};

/* -- archives ---------------------------------------------------------------------------------- */

struct queue *queue_in_use_by_number(const struct engine_state *st, uint64_t number) {
    struct queue *q = queue_by_number(st, number);
    return q && !q->dropping && !q->deleted_at ? q : NULL;
}

struct exchange *queue_topic(const struct engine *e, const struct queue *q) {
    struct binding_new b;
    return engine_oldest_binding(e, queue_name(q), &b) ? exchange_by_name(&e->st, b.source) : NULL;
}

bool archive_expire(struct engine *e, const struct queue *q, int64_t now) {
    const struct audit_entry entry = {.at = now,
                                      .action = AUDIT_QUEUE_DELETED,
                                      .queue = queue_name(q),
                                      .actor = span_str("system"),
                                      .result = span_str("the archive expired")};
    return emit_deleted(e, q, now, &entry) == OK;
}

/* In these topics an archive would take messages away from the other queues, or get none. */
static bool can_archive(const struct exchange *topic) {
    return !topic->is_default && topic->image.type != EXCHANGE_LOCAL_RANDOM;
}

/* Binds it to all messages; of a direct topic, to those with `key`. */
static enum err bind_archive(struct engine *e, int64_t now, const struct exchange *topic,
                             struct span archive, struct span key) {
    if (topic->image.type != EXCHANGE_DIRECT)
        key = span_str(topic->image.type == EXCHANGE_TOPIC ? "#" : "");
    return engine_bind(
        e, now,
        &(struct binding_new){.source = topic->image.name, .destination = archive, .key = key});
}

struct archive_config {
    struct archive_policy archive;
    struct policy policy;
    const struct json *mask_from; /* extensions, or NULL */
    const struct span *protocols; /* NULL: unchanged */
};

static enum err put_archive(struct engine *e, int64_t now, struct span name,
                            const struct archive_config *a, const struct act *act) {
    struct buf own, with_mask;
    buf_init(&own, SIZE_MAX);
    buf_init(&with_mask, SIZE_MAX);
    archive_policy_write(&a->archive, &own);
    const struct queue *q = queue_in_use(&e->st, name);
    struct policy_texts texts = q ? q->effective.texts : (struct policy_texts){0};
    texts.extensions = policy_extensions_inherit_mask(buf_span(&own), a->mask_from, &with_mask);
    const struct queue_config config = {
        .policy = &a->policy, .texts = &texts, .protocols = a->protocols};
    bool is_created;
    enum err err = texts.extensions.n > LIMIT_POLICY_TEXT
                       ? ERR_TOO_LARGE
                       : engine_queue_configure(e, now, name, &config, act, &is_created);
    buf_release(&own);
    buf_release(&with_mask);
    return err;
}

/* -- a topic's retention ----------------------------------------------------------------------- */

const struct queue *topic_retention(const struct engine_state *st, const struct exchange *topic) {
    const struct queue *found = NULL;
    for (uint32_t i = topic ? topic->first_to_archive : 0; i;
         i = binding_at(st, i)->next_to_archive) {
        const struct queue *q = queue_at(st, binding_at(st, i)->to);
        if (!q->effective.archive.first_id && (!found || q->number < found->number))
            found = q;
    }
    return found;
}

int64_t engine_topic_retention_ms(const struct engine *e, struct span topic) {
    const struct queue *q = topic_retention(&e->st, exchange_by_name(&e->st, topic));
    return q ? q->effective.base.ttl_ms : 0;
}

static enum err retain(struct engine *e, int64_t now, const struct exchange *topic,
                       struct span name, int64_t retention_ms, const struct act *act) {
    const struct queue *q = queue_in_use(&e->st, name);
    if (q && !q->effective.archive.is_set)
        return retention_ms > 0 ? ERR_IN_USE : OK;
    enum err err = OK;
    /* An unbound archive is left over from a deleted topic of the same name. */
    if (q && (retention_ms == 0 || queue_topic(e, q) != topic)) {
        err = engine_queue_vacate(e, now, name, act);
        q = NULL;
    }
    if (err != OK || retention_ms == 0)
        return err;
    if (!can_archive(topic))
        return ERR_REFUSED;
    struct archive_config a = {.policy = q ? q->effective.base : policy_default()};
    a.policy.ttl_ms = retention_ms;
    /* One step is enough: the engine completes an unfinished update by itself. */
    err = engine_backlog_update(e, now, name, &a.policy, &(struct backlog_update){0});
    a.mask_from = q ? q->extensions : NULL;
    if (err == OK)
        err = put_archive(e, now, name, &a, act);
    return err == OK ? bind_archive(e, now, topic, name, span_str("")) : err;
}

enum err engine_topic_retain(struct engine *e, int64_t now, struct span topic, int64_t retention_ms,
                             const struct act *act) {
    const struct exchange *x = exchange_by_name(&e->st, topic);
    if (!x)
        return ERR_NO_EXCHANGE;
    struct span vhost, local;
    scope_split(topic, &vhost, &local);
    struct buf name;
    buf_init(&name, SIZE_MAX);
    buf_add(&name, topic.p, topic.n - local.n);
    buf_add_str(&name, "retention:");
    buf_add_span(&name, local);
    enum err err = retention_ms > 0 ? ERR_TOO_LARGE : OK;
    if (name.n <= LIMIT_QUEUE_NAME)
        err = retain(e, now, x, buf_span(&name), retention_ms, act);
    buf_release(&name);
    return err;
}

/* -- snapshots --------------------------------------------------------------------------------- */

struct queue *snapshot_find(const struct engine_state *st, int64_t now, struct span name) {
    struct queue *q = queue_in_use(st, name);
    const struct archive_policy *a = q ? &q->effective.archive : NULL;
    bool is_usable = a && a->first_id && !a->is_incomplete && a->expires_at > now;
    return is_usable ? q : NULL;
}

bool engine_snapshot(const struct engine *e, int64_t now, struct span name,
                     struct snapshot_view *ret) {
    const struct queue *q = snapshot_find(&e->st, now, name);
    if (!q)
        return false;
    const struct exchange *topic = queue_topic(e, q);
    *ret = (struct snapshot_view){.topic = topic ? topic->image.name : (struct span){0},
                                  .protocols = q->extras,
                                  .expires_at = q->effective.archive.expires_at};
    return true;
}

static enum err put_complete(struct engine *e, int64_t now, const struct queue *q,
                             int64_t expires_at, const struct span *protocols,
                             const struct act *act) {
    const struct archive_config a = {
        .archive = {.first_id = q->effective.archive.first_id, .expires_at = expires_at},
        .policy = q->effective.base,
        .mask_from = q->extensions,
        .protocols = protocols};
    return put_archive(e, now, queue_name(q), &a, act);
}

enum err engine_snapshot_update(struct engine *e, int64_t now, struct span name, int64_t expires_at,
                                struct span protocols, const struct act *act) {
    const struct queue *q = snapshot_find(&e->st, now, name);
    return q ? put_complete(e, now, q, expires_at, &protocols, act) : ERR_NO_QUEUE;
}

static enum err bind_snapshot(struct engine *e, int64_t now, const struct queue *q,
                              const struct exchange *topic, struct span name) {
    /* Adding a binding may reorder the index, so the keys are collected first. */
    struct buf keys;
    buf_init(&keys, SIZE_MAX);
    for (const struct binding *b = NULL; (b = queue_next_binding(&e->st, q, b));) {
        struct span key = binding_key(b);
        if (b->source == topic->place)
            buf_add(&keys, &key, sizeof key);
    }
    enum err err = OK;
    for (size_t at = 0; err == OK && at < keys.n; at += sizeof(struct span)) {
        struct span key;
        memcpy(&key, keys.p + at, sizeof key);
        err = bind_archive(e, now, topic, name, key);
    }
    buf_release(&keys);
    return err;
}

static enum err make_name_free(struct engine *e, int64_t now, const struct snapshot_new *request) {
    const struct queue *old = queue_in_use(&e->st, request->name);
    if (!old)
        return OK;
    if (!old->effective.archive.first_id || snapshot_find(&e->st, now, request->name))
        return ERR_NOT_EMPTY;
    return engine_queue_vacate(e, now, request->name, &request->act);
}

/* If the disk is full, it stays until it expires. */
static void delete_incomplete(const struct snapshot_build *b, int64_t now) {
    const struct queue *snapshot = queue_in_use_by_number(&b->engine->st, b->snapshot);
    enum err err =
        snapshot ? engine_queue_vacate(b->engine, now, queue_name(snapshot), &b->act) : OK;
    (void)err;
}

enum err engine_snapshot_begin(struct engine *e, int64_t now, const struct snapshot_new *request,
                               struct snapshot_build **ret) {
    struct queue *q = queue_in_use(&e->st, request->queue);
    if (!q)
        return ERR_NO_QUEUE;
    const struct exchange *topic = queue_topic(e, q);
    if (!topic)
        return ERR_NO_EXCHANGE;
    if (!can_archive(topic) || q->effective.archive.is_set)
        return ERR_REFUSED;
    if (q->is_seeking || q->is_being_copied)
        return ERR_IN_USE;
    const struct archive_config a = {.archive = {.is_incomplete = true,
                                                 .first_id = e->st.next_id,
                                                 .expires_at = now + SNAPSHOT_LIFETIME_MIN_MS},
                                     .policy = policy_default(),
                                     .mask_from = q->extensions,
                                     .protocols = &request->protocols};
    enum err err = make_name_free(e, now, request);
    if (err != OK || (err = put_archive(e, now, request->name, &a, &request->act)) != OK)
        return err;
    const struct act act = act_cut(&request->act);
    struct span texts[] = {act.actor, act.reason};
    struct snapshot_build *b = mem_alloc(sizeof *b);
    *b = (struct snapshot_build){.engine = e,
                                 .queue = q->number,
                                 .snapshot = queue_in_use(&e->st, request->name)->number,
                                 .scan = {.fence = a.archive.first_id - 1},
                                 .oldest_at = now,
                                 .lifetime_ms = request->lifetime_ms,
                                 .texts = spans_keep(texts, 2)};
    b->act = (struct act){.actor = texts[0], .reason = texts[1]};
    q->is_being_copied = true;
    err = bind_snapshot(e, now, q, topic, request->name);
    if (err != OK) {
        delete_incomplete(b, now);
        engine_snapshot_free(b);
        return err;
    }
    *ret = b;
    return OK;
}

static enum err copy_to_snapshot(struct snapshot_build *b, int64_t now, const struct slot *s,
                                 const struct queue *snapshot) {
    struct engine *e = b->engine;
    if (copy_frame_bytes(e, s) > log_frame_bytes_max(e->log))
        return ERR_TOO_LARGE;
    if (engine_memory_is_full(e))
        return ERR_MEMORY_FULL;
    if (!log_has_room(e->log, LOG_USE_ACCEPT, copy_frame_bytes(e, s)))
        return ERR_DISK_FULL;
    int64_t created_at = copy_message(e, now, s, snapshot);
    if (created_at < b->oldest_at)
        b->oldest_at = created_at;
    return OK;
}

enum err engine_snapshot_step(struct snapshot_build *b, int64_t now, bool *ret_done) {
    struct engine *e = b->engine;
    const struct queue *q = queue_in_use_by_number(&e->st, b->queue);
    const struct queue *snapshot = queue_in_use_by_number(&e->st, b->snapshot);
    enum err err = q && snapshot ? OK : ERR_NO_QUEUE;
    scan_begin_step(e, &b->scan);
    for (const struct slot *s; err == OK && (s = scan_next(e, q, &b->scan));)
        if (slot_is_unfinished(s) && !slot_extra(&e->st, s)->is_outbound)
            err = copy_to_snapshot(b, now, s, snapshot);
    if (err == OK && b->scan.is_done) {
        int64_t expires_at = b->oldest_at + b->lifetime_ms;
        if (expires_at < now + SNAPSHOT_LIFETIME_MIN_MS)
            expires_at = now + SNAPSHOT_LIFETIME_MIN_MS;
        err = put_complete(e, now, snapshot, expires_at, NULL, &b->act);
    }
    if (err == OK)
        *ret_done = b->scan.is_done;
    else
        delete_incomplete(b, now);
    return err;
}

void engine_snapshot_free(struct snapshot_build *b) {
    if (!b)
        return;
    struct queue *q = queue_by_number(&b->engine->st, b->queue);
    if (q)
        q->is_being_copied = false;
    free(b->texts);
    free(b);
}
