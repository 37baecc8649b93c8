/* Replays, edits and discards, as the broker's model has it. */
#include "sim/broker_int.h"

#include <string.h>

static bool are_copies(const struct broker_message *x, const struct broker_message *y) {
    return x != y && x->failure == y->failure && x->has_moved && y->has_moved &&
           (x->state == STATE_PENDING || x->state == STATE_PROCESSING) &&
           (y->state == STATE_PENDING || y->state == STATE_PROCESSING);
}

static bool precedes(const struct broker_message *x, const struct broker_message *y) {
    if (x->state != y->state)
        return x->state == STATE_PENDING;
    return x->id < y->id;
}

bool broker_has_copies(const struct broker *b, const struct broker_message *x) {
    for (size_t i = 0; x->has_moved && i < b->message_count; i++)
        if (are_copies(x, &b->messages[i]))
            return true;
    return false;
}

bool broker_is_letter(const struct broker *b, const struct broker_message *x) {
    if (x->state != STATE_PENDING || !x->has_moved)
        return x->state == STATE_DEAD;
    for (size_t i = 0; i < b->message_count; i++)
        if (are_copies(x, &b->messages[i]) && precedes(&b->messages[i], x))
            return false;
    return true;
}

/* One frame for each, in order. False if the operation was cut short. */
static bool release_copies(struct broker_run *r, const struct broker_message *x) {
    for (;;) {
        struct broker_message *first = NULL;
        for (struct broker_message *y = r->b->messages; y < r->b->messages + r->b->message_count;
             y++)
            if (are_copies(x, y) && (!first || precedes(y, first)))
                first = y;
        if (!first || !broker_frame(r))
            return !first;
        first->has_moved = first->has_source = false;
        first->is_released = true;
        broker_touch(r, first);
    }
}

bool broker_is_resent(const struct broker_message *x) {
    return x->redrive_count > 0 && !broker_rests(x) && !x->has_moved && !x->is_released;
}

static bool is_moved(const struct broker_message *x) {
    return x->state != STATE_DEAD || x->is_superseded;
}

static bool is_in(const struct broker_message *x, const struct broker_queue *q) {
    return x->queue == q->number || (x->has_source && is_same_place(x->source, q->name));
}

/* The default destination of a letter addressed through `via`; NULL: that queue is gone. */
static struct broker_queue *way_of(const struct broker_run *r, uint64_t via,
                                   const struct broker_message *x) {
    if (via != x->queue || !is_moved(x))
        return broker_queue_of(r->b, via);
    if (r->op->was_delayed)
        return broker_queue_of(r->b, r->op->home);
    return x->has_origin ? broker_queue_at(r->b, x->origin) : NULL;
}

static enum err find_letter(struct broker_run *r, struct broker_queue **ret_queue,
                            struct broker_message **ret) {
    *ret_queue = broker_queue_at(r->b, r->op->name);
    *ret = broker_find(r->b, r->op->id);
    if (!*ret_queue)
        return ERR_NO_QUEUE;
    if (!*ret || !is_in(*ret, *ret_queue))
        return ERR_NO_MESSAGE;
    return broker_is_letter(r->b, *ret) ? OK : ERR_WRONG_STATE;
}

static enum err may_go_again(const struct broker_run *r, const struct broker_queue *q,
                             const struct broker_message *x) {
    if (x->edited_to && !r->op->force)
        return ERR_EDITED;
    if (x->redrive_count >= q->native.policy.redrive_limit && !r->op->force)
        return ERR_REDRIVE_LIMIT;
    return way_of(r, q->number, x) ? OK : ERR_NO_HOME;
}

/* Its time to live begins when a worker has it, but where nobody ever works. */
static int64_t expiry_of_sent(struct broker_run *r, const struct broker_message *sent) {
    const struct broker_queue *q = broker_queue_of(r->b, sent->queue);
    bool is_worked_on = q->ledger.succeeded + q->failures > 0;
    for (size_t i = 0; i < r->b->message_count; i++)
        is_worked_on |=
            r->b->messages[i].queue == sent->queue && r->b->messages[i].state == STATE_PROCESSING;
    return sent->ttl_ms && !is_worked_on ? r->op->now + sent->ttl_ms : 0;
}

static void go_again(struct broker_run *r, struct broker_message *x, bool clear_deaths) {
    x->state = STATE_PENDING;
    x->reason = REASON_NONE;
    x->has_moved = x->is_unrouted = x->is_superseded = false;
    x->retry_count = 0;
    x->next_at = 0;
    x->expires_at = expiry_of_sent(r, x);
    x->deliveries_before = x->deliveries;
    x->untried = 0;
    x->redrive_count++;
    x->sent_again = true;
    if (clear_deaths)
        x->envelope.death_count = 0;
    broker_touch(r, x);
}

/* The address that its consumer knows: that of its first death, or after a delay, of its oldest one in the destination. */
static void restore_publishing(const struct broker_run *r, struct broker_message *x,
                               const struct broker_queue *to) {
    struct broker_envelope *v = &x->envelope;
    const bool skips_delay = r->op->was_delayed && r->op->home == to->number;
    bool is_restored = false;
    for (size_t i = 0; i < v->death_count; i++) {
        const struct broker_death *d = &v->deaths[i];
        if (!(skips_delay && d->queue == to->name.text) && (!d->is_first || is_restored))
            continue;
        is_restored = true;
        v->exchange = d->exchange;
        v->key_count = d->key_count;
        v->bcc_count = 0;
        v->expiration_ms = d->expiration_ms;
        memcpy(v->keys, d->keys, sizeof v->keys);
    }
}

/* In another queue its settings hold, too; a time to live that it had where it lay does not. */
static void take_settings(struct broker_run *r, struct broker_message *x, bool has_moved) {
    const struct broker_queue *to = broker_queue_of(r->b, x->queue);
    if (has_moved || x->has_source) {
        const struct policy *p = &to->native.policy;
        if (!x->saved.max_retries)
            x->saved = (struct broker_saved){p->ttl_ms, p->max_retries, x->priority, 0};
        x->ttl_ms = x->saved.ttl_ms;
        x->max_retries = x->saved.max_retries;
        x->priority = x->saved.priority;
    }
    /* Its source takes any priority back, unless it has levels. */
    const struct broker_policy *policy;
    if (x->saved.queue != to->number || broker_settings(r->b, to, &policy).priority >= 0 ||
        (to->is_declared && to->declare.is_quorum))
        x->priority = broker_priority_there(r->b, to, x->priority);
    x->has_source = false;
    x->saved = (struct broker_saved){0};
    broker_set_ttl(r, x, x->ttl_ms ? x->ttl_ms : -1);
    x->expires_at = expiry_of_sent(r, x);
}

/* It goes again, from one queue to the other, or stays where it is. */
static void send(struct broker_run *r, struct broker_message *x, struct broker_queue *q,
                 struct broker_queue *to, bool clear_deaths) {
    bool has_moved = is_moved(x);
    if (to != q) {
        q->ledger.moved_out++;
        to->ledger.moved_in++;
        broker_take_origin(x, q->name, to->name);
        x->queue = to->number;
        restore_publishing(r, x, to);
    }
    to->redriven++;
    x->is_resent_in_place = to == q;
    go_again(r, x, clear_deaths);
    if (to != q)
        take_settings(r, x, has_moved);
}

/* The engine decides how many messages the consumers take in their time to live. */
static bool refuses_resend(struct broker_run *r, const struct broker_queue *to,
                           const struct broker_message *x, uint64_t bytes) {
    if (to->is_deleted)
        return r->op->error == ERR_QUEUE_FULL;
    uint64_t resent = 0, ready = 0, ready_bytes = 0;
    for (const struct broker_message *y = r->b->messages; y < r->b->messages + r->b->message_count;
         y++) {
        if (y->queue != to->number || !broker_is_resent(y))
            continue;
        resent++;
        ready += broker_is_ready(y);
        ready_bytes += broker_is_ready(y) ? y->bytes : 0;
    }
    const struct broker_policy *policy;
    const struct settings s = broker_settings(r->b, to, &policy);
    const struct policy *p = &to->native.policy;
    const bool is_ready_over_half = (s.length >= 0 && ready >= (uint64_t)s.length / 2) ||
                                    (s.bytes >= 0 && ready_bytes + bytes > (uint64_t)s.bytes / 2);
    const bool may_lack_time =
        ready >= LIMIT_SAMPLE && (s.ttl_ms > 0 || p->ttl_ms > 0 || x->ttl_ms > 0);
    return !broker_takes(r->b, to, bytes) || (ready > 0 && is_ready_over_half) ||
           (resent > 0 && p->messages_max && resent >= p->messages_max / 2) ||
           (may_lack_time && r->op->error == ERR_QUEUE_FULL);
}

enum err broker_replay(struct broker_run *r) {
    struct broker_queue *q;
    struct broker_message *x;
    enum err e = find_letter(r, &q, &x);
    if (e != OK)
        return e;
    e = may_go_again(r, q, x);
    if (e != OK)
        return e;
    struct broker_queue *to = way_of(r, q->number, x);
    if (refuses_resend(r, to, x, x->bytes))
        return ERR_QUEUE_FULL;
    if (!broker_bring_back(r, to) || r->op->error == ERR_DISK_FULL)
        return r->op->error;
    if (!release_copies(r, x) || !broker_frame(r))
        return OK;
    q = broker_queue_of(r->b, x->queue);
    send(r, x, q, to, r->op->clear_deaths);
    if (to == q)
        x->expires_at = x->ttl_ms ? r->op->now + x->ttl_ms : 0;
    return OK;
}

/* A changed copy, in the queue that it would go to; the letter stays. */
static void put_edited(struct broker_run *r, struct broker_queue *to, uint64_t id) {
    const struct broker_op *op = r->op;
    struct broker_message *copy = broker_put(r, to), *x = broker_find(r->b, id);
    bool has_moved = is_moved(x);
    uint64_t new_id = copy->id;
    x->edited_to = new_id;
    x->state = STATE_DEAD;
    x->is_superseded = has_moved;
    x->is_alone = x->is_retry = false;
    x->next_at = 0;
    broker_touch(r, x);
    *copy = *x;
    copy->id = copy->arrival = new_id;
    copy->parent = id;
    copy->edited_to = 0;
    copy->queue = to->number;
    copy->state = STATE_PENDING;
    copy->reason = REASON_NONE;
    copy->next_at = 0;
    copy->waiting = copy->has_moved = copy->is_unrouted = copy->is_retry = copy->is_alone = false;
    copy->retry_count = 0;
    copy->deliveries = copy->deliveries_before = copy->untried = 0;
    copy->redrive_count++;
    copy->sent_again = true;
    copy->died_at = 0;
    copy->created_at = op->now;
    copy->expires_at = copy->ttl_ms ? op->now + copy->ttl_ms : 0;
    copy->has_origin = false;
    copy->trail.n = 0;
    copy->moves = 0;
    if (op->has_payload) {
        copy->tag = op->tag;
        copy->bytes = op->bytes;
    }
    if (op->has_headers) {
        /* Properties without a table get one only if the message had no headers at all. */
        if (copy->envelope.priority && table_text(copy->headers).n == 0 &&
            table_text(op->headers).n > 0)
            copy->envelope.has_headers = true;
        copy->headers = op->headers;
    }
    if (to->number != x->queue) {
        restore_publishing(r, copy, to);
        take_settings(r, copy, has_moved);
    }
    copy->has_source = copy->is_superseded = false;
    copy->saved = (struct broker_saved){0};
    r->ret->ids[0] = new_id;
}

enum err broker_edit(struct broker_run *r) {
    struct broker_queue *q;
    struct broker_message *x;
    enum err e = find_letter(r, &q, &x);
    if (e == OK)
        e = may_go_again(r, q, x);
    struct broker_queue *to = e == OK ? way_of(r, q->number, x) : NULL;
    if (e == OK && refuses_resend(r, to, x, r->op->has_payload ? r->op->bytes : x->bytes))
        e = ERR_QUEUE_FULL;
    if (e == OK && !broker_bring_back(r, to))
        return r->op->error;
    if (e == OK && r->op->error == ERR_DISK_FULL)
        e = ERR_DISK_FULL;
    if (e == OK && release_copies(r, x) && broker_frame(r))
        put_edited(r, to, x->id);
    return e;
}

void broker_hand_back(struct broker_run *r, struct doing *d) {
    struct broker_message *x = broker_find(r->b, d->id);
    d->is_taken = true;
    if (!x || !broker_is_resent(x) || !broker_queue_of(r->b, x->queue)->is_deleted) {
        broker_object(r, "message %llu should not be withdrawn", (unsigned long long)d->id);
    } else if (broker_frame(r)) {
        x->state = STATE_DEAD;
        x->redrive_count--;
        x->is_retry = x->is_alone = x->in_company = x->is_unroutable = false;
        x->next_at = 0;
        x->reason = d->withdrawn.reason;
        const struct broker_queue *source = broker_queue_of(r->b, x->saved.queue);
        x->is_superseded = d->withdrawn.is_moved;
        if (d->withdrawn.is_moved && source) {
            x->has_source = true;
            x->source = source->name;
        }
        x->died_at = d->withdrawn.died_at;
        broker_touch(r, x);
        x->updated_at = d->withdrawn.updated_at;
    }
}

enum err broker_discard(struct broker_run *r) {
    struct broker_queue *q;
    struct broker_message *x;
    enum err e = find_letter(r, &q, &x);
    if (e == OK && r->op->error == ERR_DISK_FULL)
        e = ERR_DISK_FULL;
    if (e == OK && release_copies(r, x) && broker_frame(r)) {
        q = broker_queue_of(r->b, x->queue);
        q->ledger.discarded++;
        q->has_discarded = true;
        broker_remove(r->b, x);
    }
    return e;
}
