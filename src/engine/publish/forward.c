#include "engine/publish/forward.h"

#include "base/clock.h"
#include "base/mem.h"
#include "engine/delivery/dead_letters/death.h"
#include "engine/delivery/failure.h"
#include "engine/delivery/successor.h"
#include "engine/inspect/mask_scope.h"
#include "engine/inspect/routing/trail.h"
#include "engine/messages.h"
#include "engine/prefetch.h"
#include "engine/publish.h"
#include "engine/store/append.h"
#include "engine/store/space.h"
#include "engine/transaction.h"
#include "log/log_prefetch.h"
#include "model/metadata/death_attributes.h"
#include "model/metadata/metadata.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#define HOPS_MAX 4
#define QUEUE_MESSAGES 64 /* before the next queue has its turn */
#define BEHIND_PAUSE_MS 5
#define FULL_DISK_PAUSE_MS 500

struct refusal {
    const char *error_class, *text; /* NULL: none */
};

static const struct refusal too_many_hops = {"MaxTransferHopCountExceeded",
                                             "the message was already forwarded 4 times"},
                            missing = {"MessagingEntityNotFound", "it does not exist"},
                            disabled = {"MessagingEntityDisabled", "it does not accept messages"},
                            full = {"QuotaExceeded", "it is full"},
                            too_large = {"MessageSizeExceeded",
                                         "the message is too large, or too costly to route"},
                            no_match = {"NoMatchingSubscription",
                                        "it would deliver the message to no queue"},
                            no_key = {MISSING_KEY_CLASS, "it requires a session id"};

/* Adds a hop, which is an entry without a reason, to a copy of the message's trail. After a redrive the earlier hops no longer
 * count, but stay for their masks. False if there are too many. */
static bool add_hop(struct engine *e, const struct slot *s, const struct message_view *v,
                    const struct queue *q, uint8_t trail[static TRAIL_MAX * TRAIL_ENTRY_BYTES],
                    size_t *ret_bytes) {
    /* A successor that only inherited the redrive has neither died nor a parent. */
    const bool is_redriven = s->is_resent && (slot_letter(&e->st, s)->died_at || v->parent_id);
    const struct message_view after = {.queue = v->queue, .trail = v->trail};
    const struct span carried = mask_carry(e, v, &after, e->masked.trail);
    if (!trail_extend(e, carried, q->number, REASON_NONE, trail, ret_bytes))
        return false;
    unsigned hops = 0;
    for (size_t at = TRAIL_ENTRY_BYTES - 1; at < *ret_bytes - TRAIL_ENTRY_BYTES;
         at += TRAIL_ENTRY_BYTES) {
        if (trail[at] == REASON_NONE && is_redriven)
            trail[at] = REASON_MANUAL;
        hops += trail[at] == REASON_NONE;
    }
    return hops < HOPS_MAX;
}

/* Addresses the publish, and applies the target's rules for senders. A queue comes before a topic of that name. The message may
 * then point into `key_memory`. */
static struct refusal address(struct engine *e, int64_t now, struct span name,
                              struct message_new *m, struct publish *p, struct buf *key_memory) {
    const struct queue *q = queue_in_use(&e->st, name);
    const struct exchange *x = q ? NULL : exchange_by_name(&e->st, name);
    if (!q && !x)
        return missing;
    const struct sender_limits intake = x ? x->intake : effective_intake(&q->effective);
    if (intake.refuses_sends)
        return disabled;
    if (intake.message_bytes_max > 0 && m->payload.n > intake.message_bytes_max)
        return too_large;
    if (q && q->effective.requires_key && m->key.n == 0)
        return no_key;
    /* The target may remember the id of a dead letter, or of a redriven message, from before the failure. */
    if (intake.deduplicates_by_id && !p->death && !p->needs_queue)
        m->idempotency_key = metadata_unpack(m->envelope).properties[STANDARD_MESSAGE_ID];
    *(q ? &p->queue : &p->topic) = name;
    if (intake.is_partitioned) {
        enum err err = engine_partition_idempotency_key(e, now, p, m, key_memory);
        assert(err == OK); /* forwarding is never postponed */
    }
    return (struct refusal){0};
}

/* Publishes a claimed message and settles it, in one frame. Returns the error if that may work later. */
static enum err transfer(struct engine *e, const struct queue *q, const struct message_view *v,
                         int64_t now, struct refusal *ret) {
    uint8_t trail[TRAIL_MAX * TRAIL_ENTRY_BYTES];
    const struct slot *s = slot_at(&e->st, slot_find(&e->st, v->id));
    struct publish p = {
        .count = 1, .forwarded_id = v->id, .deduplicates_strictly = true, .trail.p = trail};
    if (!add_hop(e, s, v, q, trail, &p.trail.n)) {
        *ret = too_many_hops;
        return OK;
    }
    struct death_info death = death_info_of(v);
    struct span parts[] = {v->payload,  v->headers,        v->key,      v->envelope,
                           death.queue, death.error_class, death.error, death.detail};
    char *memory = spans_keep(parts, sizeof parts / sizeof parts[0]);
    if (death.queue.n > 0) {
        death.queue = parts[4];
        death.error_class = parts[5];
        death.error = parts[6];
        death.detail = parts[7];
        p.death = &death;
    }
    p.needs_queue = p.death ? v->group_key != 0 : v->redrive_count > 0;
    struct message_new m = {.payload = parts[0],
                            .headers = parts[1],
                            .key = parts[2],
                            .envelope = parts[3],
                            .priority = v->priority,
                            .priority_is_hint = true,
                            .delay_ms = -1,
                            .ttl_ms = successor_ttl_ms(e, SUCCESSOR_FORWARD, s, now),
                            .ignores_memory_max = true};
    p.messages = &m;
    struct buf key_memory = {.max = SIZE_MAX};
    *ret = address(e, now, q->effective.forward_to, &m, &p, &key_memory);
    /* The original's uid must not report this success, even if no copy takes the uid over. */
    const enum result_kind result =
        uid_is_indexed(&e->st.uids, v->id) ? RESULT_SUPERSEDED : RESULT_NONE;
    const struct queue_settle done = {
        .queue = span_of(q->name, q->name_bytes),
        .item = {.action = SETTLE_SUCCEED, .id = v->id, .result.kind = result}};
    const struct transaction t = {
        .publishes = &p, .publish_count = 1, .settles = &done, .settle_count = 1};
    enum err err = ret->text ? OK : engine_commit(e, now, &t);
    buf_release(&key_memory);
    free(memory);
    if (err == OK || err == ERR_DISK_FULL)
        return err;
    *ret = err == ERR_QUEUE_FULL  ? full
           : err == ERR_TOO_LARGE ? too_large
           : err == ERR_NO_QUEUE  ? no_match
                                  : disabled;
    return OK;
}

/* The dead letter stays in its queue, so that no cycle of targets can keep it moving. */
static void refuse(struct engine *e, const struct queue *q, uint64_t id, int64_t now,
                   struct refusal why) {
    char text[LIMIT_QUEUE_NAME + 100];
    snprintf(text, sizeof text, "cannot forward to %.*s: %s", (int)q->effective.forward_to.n,
             (const char *)q->effective.forward_to.p, why.text);
    log_frame_begin(e->log, UNROUTABLE_ROOM);
    append_unroutable(e, slot_find(&e->st, id), now, span_str(why.error_class), span_str(text),
                      false);
    log_frame_end(e->log);
}

/* ERR_NO_MESSAGE if none can be claimed. Does nothing while the next message is being prefetched. */
static enum err forward_one(struct engine *e, const struct queue *q, int64_t now) {
    const struct span name = span_of(q->name, q->name_bytes);
    const struct claim claim = {.count = 1,
                                .lease_ms = CLAIM_HELD,
                                .worker = span_str("forward_to"),
                                .is_push = q->effective.is_push};
    if (q->ready == 0 || q->dropping || q->effective.forward_to.n == 0)
        return ERR_NO_MESSAGE;
    if (!log_has_room(e->log, LOG_USE_OPTIONAL, 4 * LOG_DEATH_ROOM))
        return ERR_DISK_FULL;
    uint64_t id;
    size_t n;
    e->is_forwarding = true;
    enum err err = engine_claim(e, now, name, &claim, &id, &n);
    e->is_forwarding = false;
    if (err == ERR_UNCACHED)
        return OK;
    if (err != OK || n == 0)
        return err != OK ? err : ERR_NO_MESSAGE;
    struct message_view v;
    struct refusal why;
    err = engine_message(e, name, id, &v);
    if (err == OK)
        err = transfer(e, q, &v, now, &why);
    if (err != OK)
        fail_by_settlement(e, slot_at(&e->st, slot_find(&e->st, id)), now,
                           &(struct settle){.action = SETTLE_RETURN, .tried = WAS_BUFFERED});
    else if (why.text)
        refuse(e, q, id, now, why);
    return err;
}

static bool may_continue(const struct engine *e, uint64_t misses) {
    return log_prefetch_misses(e->log) == misses && !is_disk_behind(e);
}

int64_t forward_step(struct engine *e, int64_t now) {
    struct queue_numbers *waiting = &e->st.topology.forwarding;
    if (waiting->count == 0)
        return TIME_NEVER;
    if (now < e->forward_paused_until)
        return e->forward_paused_until;
    const uint64_t misses = log_prefetch_misses(e->log);
    struct time_budget budget = engine_budget(e);
    size_t visited = 0;
    while (visited < waiting->count && !budget.is_spent && may_continue(e, misses) &&
           now >= e->forward_paused_until) {
        struct queue *q = queue_by_number(&e->st, waiting->items[visited++]);
        if (!q)
            continue;
        enum err err = OK;
        for (unsigned i = 0; err == OK && i < QUEUE_MESSAGES && may_continue(e, misses) &&
                             budget_take(&budget, COST_READ);
             i++)
            err = forward_one(e, q, now);
        q->on_forwarding_list = false;
        if (err != ERR_NO_MESSAGE)
            queue_note_forwarding(&e->st, q);
        if (err != OK && err != ERR_NO_MESSAGE)
            e->forward_paused_until = now + FULL_DISK_PAUSE_MS;
    }
    waiting->count -= visited;
    memmove(waiting->items, waiting->items + visited, waiting->count * sizeof *waiting->items);
    if (log_prefetch_misses(e->log) != misses)
        return now + PREFETCH_RETRY_MS;
    return waiting->count == 0 ? TIME_NEVER : is_disk_behind(e) ? now + BEHIND_PAUSE_MS : now;
}
