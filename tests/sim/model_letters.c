/* Dead letters, as the model has them: dying, and what people do. */
#include "sim/model_int.h"

#include "base/limits.h"

#include <assert.h>
#include <string.h>

/* -- dying ------------------------------------------------------------------------------------------- */

static struct model_death death_of(const struct model_message *x, bool stays) {
    return (struct model_death){.id = x->id,
                                .queue = x->queue,
                                .reason = x->reason,
                                .stays = stays,
                                .reopens = stays,
                                .owner = model_owner_of(x),
                                .has_error = x->has_error,
                                .error_tag = x->error_tag,
                                .version = x->death_version,
                                .letter_in = -1,
                                .died_at = x->died_at};
}

void letter_lies_in(struct run *r, const struct model_message *x, int queue) {
    struct model_death d = death_of(x, true);
    d.queue = queue;
    d.reopens = false;
    if (r->tick)
        r->tick->deaths[r->tick->death_count - 1].letter_in = queue;
    else
        group_join(r, &d);
}

static void record_death(struct run *r, struct model_message *x, enum reason reason,
                         uint8_t version, bool stays, size_t kept_group) {
    struct model_queue *q = &r->m->queues[x->queue];
    if (model_is_superseded_in_line(r->m, x))
        x->is_ordered = false;
    x->state = STATE_DEAD;
    x->reason = reason;
    x->is_retry = x->is_alone = x->in_company = false;
    x->died_at = r->op->now;
    x->next_at = 0;
    x->death_version = version;
    q->deaths_by[reason]++;
    q->redriven_died += x->redrive_count > 0;
    struct job_counts *c = job_leave(r->m, x);
    if (c)
        c->skipped[SKIP_TAKEN]++;
    x->was_moved = false;
    struct model_death d = death_of(x, stays);
    d.kept_group = kept_group;
    d.reopens = !kept_group && (stays || will_be_letter(r->m, x, reason));
    if (!r->tick) {
        x->dead_seq = r->m->next_dead_seq++;
        group_join(r, &d);
        return;
    }
    struct looked l = {0};
    if (r->look)
        l = look_inside(r->look, x->id, 0, EVENT_NONE);
    if (r->look && !l.position)
        object(r, "message %llu should have died", (unsigned long long)x->id);
    d.position = remember(r, l.position);
    r->tick->deaths[r->tick->death_count++] = d;
}

void die(struct run *r, struct model_message *x, enum reason reason, uint8_t version, bool stays) {
    record_death(r, x, reason, version, stays, 0);
}

void die_in_dlq(struct run *r, struct model_message *x, bool stays) {
    record_death(r, x, x->reason, x->death_version, stays, x->group);
}

/* -- one letter ---------------------------------------------------------------------------------------- */

static void audit_letter(struct run *r, enum audit_action action, const struct model_message *x) {
    int owner = model_owner_of(x), other = r->op->queue == owner ? x->queue : owner;
    bool has_other = owner != x->queue && action != AUDIT_CANCEL && action != AUDIT_HURRY;
    audit_add(r->m, &(struct model_audit){.at = r->op->now,
                                          .action = action,
                                          .count = 1,
                                          .target = x->id,
                                          .queue = (int8_t)r->op->queue,
                                          .other_queue = has_other ? other + 1 : 0,
                                          .who = r->op->who});
}

bool model_is_letter(const struct model_message *x) {
    return x->state == STATE_DEAD || (x->state == STATE_PENDING && x->group && x->dead_seq);
}

/* The message of the operation in that state (dead: any letter), or an error. */
static struct model_message *letter_of(struct run *r, enum state state, struct outcome *ret) {
    struct model_message *x = model_find(r->m, r->op->id);
    if (!r->m->queues[r->op->queue].exists)
        ret->error = ERR_NO_QUEUE;
    else if (!x ||
             (state == STATE_PENDING ? x->queue != r->op->queue : !model_is_in(x, r->op->queue)))
        ret->error = ERR_NO_MESSAGE;
    else if (state == STATE_DEAD ? !model_is_letter(x) : x->state != state)
        ret->error = ERR_WRONG_STATE;
    return ret->error == OK ? x : NULL;
}

/* The same, that may be sent again. */
static struct model_message *letter_to_send(struct run *r, struct outcome *ret) {
    struct model_message *x = letter_of(r, STATE_DEAD, ret);
    if (!x)
        return x;
    if (x->edited_to && !r->op->force)
        ret->error = ERR_EDITED;
    else if (x->redrive_count >= r->m->queues[r->op->queue].policy.redrive_limit && !r->op->force)
        ret->error = ERR_REDRIVE_LIMIT;
    else if (model_way_of(r->m, r->op->queue, x) < 0)
        ret->error = ERR_NO_HOME;
    return ret->error == OK ? x : NULL;
}

/* Whether a full disk was in the way of what is allowed otherwise; else it is one frame. */
static bool goes_on(struct run *r, struct outcome *ret) {
    if (r->op->error == ERR_DISK_FULL)
        ret->error = ERR_DISK_FULL;
    return ret->error == OK && next_frame(r);
}

/* A worker has to have it first, but where nobody ever works. */
static int64_t expiry_of_sent(const struct run *r, int queue, int64_t ttl_ms) {
    const struct model *m = r->m;
    const struct model_queue *q = &m->queues[queue];
    bool is_worked_on = q->ledger.succeeded + q->failures > 0 || r->op->watched == 1 + q->serial;
    for (size_t i = 0; i < m->message_count; i++)
        is_worked_on |= m->messages[i].queue == queue && m->messages[i].state == STATE_PROCESSING;
    return ttl_ms && !is_worked_on ? r->op->now + ttl_ms : 0;
}

static void go_again(const struct model *m, struct model_message *x, int64_t now) {
    x->state = STATE_PENDING;
    x->deliveries_before = x->deliveries;
    x->exempt_deliveries = 0;
    if (!x->is_ordered)
        stand_in_line(m, x); /* one that came in dead has never stood in line */
    x->reason = REASON_NONE;
    x->retry_count = 0;
    x->next_at = 0;
    x->has_error = x->was_moved = false;
    x->crowd = CROWD_NONE;
    x->dead_seq = 0;
    x->redrive_count++;
    x->trail.is_resent = true;
    x->sent_at = now;
    touch(x, now);
}

/* The engine decides how much room parked messages take, and how many messages the workers take in their time to live. */
static bool refuses_resend(const struct run *r, const struct model_message *x, uint64_t bytes) {
    const struct model *m = r->m;
    const int to = model_way_of(m, r->op->queue, x);
    const struct policy *p = &m->queues[to].policy;
    uint64_t resent = 0, resent_bytes = 0;
    bool has_parked = false;
    for (const struct model_message *y = m->messages; y < m->messages + m->message_count; y++) {
        if (y->queue != to || (y->state != STATE_PENDING && y->state != STATE_PROCESSING))
            continue;
        has_parked |= model_standing(m, y) == PARKED;
        resent += y->trail.is_resent;
        resent_bytes += y->trail.is_resent ? y->payload.bytes : 0;
    }
    const bool is_over_half = (p->messages_max && resent >= p->messages_max / 2) ||
                              (p->bytes_max && resent_bytes + bytes > p->bytes_max / 2);
    const bool lacks_room = queue_is_full(m, to, 1, bytes) || (resent > 0 && is_over_half);
    const bool may_lack_time = resent >= LIMIT_SAMPLE && (p->ttl_ms > 0 || x->ttl_ms > 0);
    return r->op->error == ERR_QUEUE_FULL ? lacks_room || may_lack_time : lacks_room && !has_parked;
}

void replay(struct run *r, struct outcome *ret) {
    struct model_message *x = letter_to_send(r, ret);
    if (x && refuses_resend(r, x, x->payload.bytes))
        ret->error = ERR_QUEUE_FULL;
    if (!x || !goes_on(r, ret))
        return;
    struct job_counts *c = job_leave(r->m, x);
    if (c)
        c->skipped[SKIP_REPLAYED]++;
    audit_letter(r, AUDIT_REPLAY, x);
    int from = x->queue, to = model_way_of(r->m, r->op->queue, x);
    struct model_line line = {.event = EVENT_REPLAYED, .actor = r->op->who.actor};
    go_again(r->m, x, r->op->now);
    x->expires_at = x->ttl_ms ? r->op->now + x->ttl_ms : 0;
    if (to != from) {
        line.moved_from = (int8_t)from;
        line.moved_to = (int8_t)to;
        send_to(r->m, x, to);
        x->expires_at = expiry_of_sent(r, to, x->ttl_ms);
    }
    r->m->queues[x->queue].redriven++;
    tell(r->m, x, r->op->now, line);
}

static struct model_message *copy_put(const struct run *r, const struct model_message *x,
                                      int queue) {
    struct model *m = r->m;
    const int64_t now = r->op->now;
    struct model_message of = *x; /* it may move */
    struct model_message *c = message_put(m, m->next_id, queue, now);
    c->max_retries = of.max_retries;
    c->has_own_max_retries = of.has_own_max_retries;
    c->priority = of.priority;
    c->ttl_ms = of.ttl_ms;
    c->expires_at = of.ttl_ms ? now + of.ttl_ms : 0;
    c->tag = of.tag;
    c->key = of.key;
    c->payload = of.payload;
    c->headers = of.headers;
    c->redrive_count = of.redrive_count + 1;
    c->trail.is_resent = true;
    c->parent = of.id;
    stand_in_line(m, c);
    if (of.is_ordered && queue == of.queue)
        c->rank = of.rank;
    if (queue != of.queue) {
        restore_settings(m, &of, c);
        c->expires_at = expiry_of_sent(r, queue, c->ttl_ms);
    }
    touch(c, now);
    m->queues[queue].ledger.accepted++;
    return c;
}

void edit(struct run *r, struct outcome *ret) {
    struct model *m = r->m;
    const struct op *op = r->op;
    struct model_message *x = letter_to_send(r, ret);
    if (!x)
        return;
    const struct op_item *item = &op->items[0];
    uint32_t bytes = op->has_payload ? item->payload.bytes : x->payload.bytes;
    int to = model_way_of(m, op->queue, x);
    if (refuses_resend(r, x, bytes))
        ret->error = ERR_QUEUE_FULL;
    if (!goes_on(r, ret))
        return;
    struct model_message *copy = copy_put(r, x, to);
    if (op->has_payload)
        copy->payload = item->payload;
    if (op->has_headers)
        copy->headers = item->headers;
    struct job_counts *c = job_leave(m, x);
    if (c)
        c->skipped[SKIP_EDITED]++;
    supersede(x, copy->id);
    touch(x, op->now);
    tell(m, x, op->now,
         (struct model_line){.event = EVENT_EDITED, .actor = op->who.actor, .copy = copy->id});
    audit_letter(r, AUDIT_EDIT, x);
    ret->ids[0] = copy->id;
    ret->n = 1;
}

void discard(struct model *m, struct model_message *x, int64_t now, struct model_line line) {
    struct job_counts *c = job_leave(m, x);
    const struct model_job *earlier = model_job(m, x->job);
    if (c)
        c->discarded++;
    else if (earlier && earlier->kind == JOB_DISCARD && x->job != line.job)
        x->job = 0;
    x->was_moved |= x->state == STATE_PENDING;
    x->is_alone = false;
    x->state = STATE_DISCARDED;
    x->next_at = now + LIMIT_UNDISCARD_MS;
    x->why = line.why;
    m->queues[x->queue].ledger.discarded++;
    touch(x, now);
    tell(m, x, now, line);
}

void discard_one(struct run *r, struct outcome *ret) {
    struct model_message *x = letter_of(r, STATE_DEAD, ret);
    if (!x || !goes_on(r, ret))
        return;
    discard(r->m, x, r->op->now,
            (struct model_line){.event = EVENT_DISCARDED,
                                .actor = r->op->who.actor,
                                .why = r->op->why,
                                .reason = r->op->who.reason});
    audit_letter(r, AUDIT_DISCARD, x);
}

void take_back(struct run *r, struct model_message *x, struct model_line line) {
    x->reason = REASON_MANUAL;
    x->is_retry = x->is_alone = false;
    x->died_at = r->op->now;
    if (r->tick) {
        if (x->group)
            r->tick->group_left[x->group - 1] = true;
        struct model_death d = {.id = x->id, .is_taken_back = true, .letter_in = -1};
        d.position = remember(r, r->look ? look_inside(r->look, x->id, 0, EVENT_NONE).position : 0);
        r->tick->deaths[r->tick->death_count++] = d;
    } else {
        x->dead_seq = r->m->next_dead_seq++;
        join_taken_back(r, x);
    }
    discard(r->m, x, r->op->now, line);
    x->was_moved = false;
}

void cancel_one(struct run *r, struct outcome *ret) {
    struct model_message *x = letter_of(r, STATE_PENDING, ret);
    if (!x || !goes_on(r, ret))
        return;
    take_back(r, x,
              (struct model_line){.event = EVENT_DISCARDED,
                                  .actor = r->op->who.actor,
                                  .why = r->op->why,
                                  .reason = r->op->who.reason});
    audit_letter(r, AUDIT_CANCEL, x);
}

void hurry(struct run *r, struct outcome *ret) {
    struct model_message *x = letter_of(r, STATE_PENDING, ret);
    /* With a full disk, the end of a retry's wait may have been left (see wait_is_over). */
    bool waits = x && (x->waiting || (x->is_retry && r->op->error == ERR_DISK_FULL));
    if (!waits || !goes_on(r, ret))
        return;
    if (x->part == JOB_PART_REMAINING && !job_of(r->m, x)) /* of a job that was cancelled */
        x->part = JOB_PART_NONE;
    x->next_at = r->op->now;
    x->is_retry = false;
    touch(x, r->op->now);
    audit_letter(r, AUDIT_HURRY, x);
}

void undiscard(struct run *r, struct outcome *ret) {
    struct model_message *x = letter_of(r, STATE_DISCARDED, ret);
    if (!x || !goes_on(r, ret))
        return;
    x->state = x->was_moved && !x->edited_to ? STATE_PENDING : STATE_DEAD;
    x->next_at = 0;
    if (x->was_moved)
        x->expires_at = 0;
    const int64_t keep_ms = r->m->queues[x->queue].policy.keep_dead_ms;
    if (keep_ms && x->died_at + keep_ms <= r->op->now)
        x->died_at = r->op->now;
    x->why = DISCARD_NONE;
    x->dead_seq = r->m->next_dead_seq++;
    struct ledger *l = &r->m->queues[x->queue].ledger;
    l->discarded--;
    l->undiscarded++;
    touch(x, r->op->now);
    tell(r->m, x, r->op->now,
         (struct model_line){.event = EVENT_UNDISCARDED, .actor = r->op->who.actor});
    audit_letter(r, AUDIT_UNDISCARD, x);
}

/* -- letters from elsewhere ------------------------------------------------------------------------------ */

static enum imported look_at(struct run *r, size_t at, enum imported said) {
    const struct op *op = r->op;
    const struct op_item *item = &op->items[at];
    for (size_t i = 0; i < at; i++)
        if (op->items[i].id == item->id)
            return op->items[i].created_at == item->created_at ? IMPORT_KNOWN : IMPORT_ID_TAKEN;
    const struct model_message *x = model_find(r->m, item->id);
    if (x)
        return x->queue == op->queue && x->created_at == item->created_at ? IMPORT_KNOWN
                                                                          : IMPORT_ID_TAKEN;
    /* A message on its way out with its queue still has its id. */
    bool is_leaving = remember(r, said == IMPORT_ID_TAKEN) && r->m->dropping_messages > 0;
    return is_leaving ? IMPORT_ID_TAKEN : IMPORT_NEW;
}

static bool is_same(const struct content *a, const struct content *b) {
    if (a->bytes != b->bytes || a->bytes == 0)
        return a->bytes == b->bytes;
    return a->is_json == b->is_json && (a->is_json ? a->k == b->k : a->tag == b->tag);
}

static uint64_t first_id(const struct op_item *item) {
    return item->origin_id ? item->origin_id : item->id;
}

static bool is_there(const struct model *m, const struct op_item *item) {
    for (size_t i = 0; i < m->message_count; i++) {
        const struct model_message *x = &m->messages[i];
        bool has_id =
            x->id == item->id || x->id == first_id(item) || x->origin_id == first_id(item);
        if (has_id && x->created_at == item->created_at &&
            (x->is_emptied ||
             (is_same(&x->payload, &item->payload) && is_same(&x->headers, &item->headers))))
            return true;
    }
    return false;
}

/* The same of an import that gives new ids: a letter is known wherever it is, and by whatever id. */
static enum imported look_everywhere(struct run *r, size_t at, enum imported said) {
    const struct op *op = r->op;
    const struct op_item *item = &op->items[at];
    if (is_there(r->m, item))
        return IMPORT_KNOWN;
    bool is_taken = model_find(r->m, item->id);
    for (size_t i = 0; i < at; i++) {
        const struct op_item *other = &op->items[i];
        if (first_id(other) == first_id(item) && other->created_at == item->created_at &&
            is_same(&other->payload, &item->payload) && is_same(&other->headers, &item->headers))
            return IMPORT_KNOWN;
        is_taken |= other->id == item->id;
    }
    bool is_leaving = remember(r, said == IMPORT_RENUMBERED) && r->m->dropping_messages > 0;
    return is_taken || is_leaving ? IMPORT_RENUMBERED : IMPORT_NEW;
}

static void tell_story(struct model *m, struct model_message *x, const struct op_item *item) {
    for (uint32_t i = 1; i <= item->failures; i++) {
        x->deliveries = i;
        int64_t at = item->created_at + 2 * i;
        tell(m, x, at,
             (struct model_line){
                 .event = EVENT_CLAIMED, .worker = item->worker, .version = item->version});
        tell(m, x, at + 1,
             (struct model_line){.event = EVENT_FAILED,
                                 .tag = item->tag,
                                 .worker = item->worker,
                                 .version = item->version});
        x->has_error = true;
        x->error_at = at + 1;
    }
    if (!item->replayed_by)
        return;
    tell(m, x, item->died_at,
         (struct model_line){.event = EVENT_REPLAYED, .actor = item->replayed_by});
    x->has_error = false;
}

static void import_one(struct run *r, const struct op_item *item, uint64_t id) {
    struct model *m = r->m;
    struct model_message *x = message_put(m, id, r->op->queue, item->created_at);
    x->origin_id = id == item->id ? item->origin_id : first_id(item);
    x->state = STATE_DEAD;
    x->reason = item->reason;
    x->retry_count = item->retry_count;
    x->max_retries = item->max_retries;
    x->has_own_max_retries = item->has_own_max_retries;
    x->priority = item->priority;
    x->ttl_ms = item->ttl_ms;
    x->tag = item->tag;
    x->key = item->key;
    x->payload = item->payload;
    x->headers = item->headers;
    enum order order = m->queues[x->queue].policy.order;
    x->is_ordered = (order == ORDER_BLOCK || order == ORDER_BATCH) && x->key.bytes > 0;
    x->rank = first_id(item);
    x->died_at = item->died_at;
    x->first_failed_at = item->failures ? item->created_at + 3 : 0;
    x->redrive_count = item->redrive_count;
    x->origin = item->origin;
    x->error_tag = item->tag;
    tell_story(m, x, item);
    if (x->has_error) {
        x->error_worker = item->worker;
        x->error_version = x->death_version = item->version;
    }
    x->dead_seq = m->next_dead_seq++;
    touch(x, item->died_at);
    m->queues[x->queue].ledger.moved_in++;
    struct model_death d = death_of(x, true);
    group_join(r, &d);
}

void import(struct run *r, struct outcome *ret) {
    struct model *m = r->m;
    const struct op *op = r->op;
    uint64_t count = 0;
    enum imported results[MODEL_BATCH] = {0};
    for (size_t i = 0; i < op->n; i++) {
        results[i] =
            op->new_ids ? look_everywhere(r, i, ret->imported[i]) : look_at(r, i, ret->imported[i]);
        count += results[i] == IMPORT_NEW || results[i] == IMPORT_RENUMBERED;
        if (results[i] == IMPORT_ID_TAKEN)
            ret->error = ERR_INVALID;
    }
    memcpy(ret->imported, results, sizeof results);
    if (ret->error == OK && op->error == ERR_DISK_FULL)
        ret->error = ERR_DISK_FULL;
    if (ret->error != OK || op->dry_run || count == 0)
        return;
    if (!m->queues[op->queue].exists) {
        if (!next_frame(r))
            return;
        queue_make(m, op->queue, op->now, NULL);
    }
    if (!next_frame(r))
        return;
    uint64_t next = m->next_id;
    for (size_t i = 0; i < op->n; i++)
        if (results[i] == IMPORT_NEW && op->items[i].id >= next)
            next = op->items[i].id + 1;
    for (size_t i = 0; i < op->n; i++) {
        if (results[i] == IMPORT_NEW)
            import_one(r, &op->items[i], op->items[i].id);
        else if (results[i] == IMPORT_RENUMBERED)
            import_one(r, &op->items[i], next++);
    }
    audit_add(m, &(struct model_audit){.at = op->now,
                                       .action = AUDIT_IMPORT,
                                       .count = count,
                                       .queue = (int8_t)op->queue,
                                       .who = op->who});
}

/* -- what people say of a cause -------------------------------------------------------------------------- */

void change_group(struct run *r, struct outcome *ret) {
    struct model *m = r->m;
    const struct op *op = r->op;
    size_t i = model_primary(m, op->group);
    if (i == m->group_count)
        ret->error = ERR_NO_GROUP;
    if (ret->error != OK || !goes_on(r, ret))
        return;
    struct model_group *g = &m->groups[i];
    if (op->change.has_state) {
        g->state = op->change.state;
        g->state_at = op->now;
    }
    if (op->change.has_owner)
        g->owner = op->owner;
    if (op->change.has_note)
        g->note = op->note;
    uint64_t dead = 0;
    for (size_t k = 0; k < m->message_count; k++)
        dead +=
            model_is_letter(&m->messages[k]) && m->groups[m->messages[k].group - 1].key == g->key;
    audit_add(m, &(struct model_audit){.at = op->now,
                                       .action = AUDIT_GROUP,
                                       .count = dead,
                                       .target = g->key,
                                       .queue = (int8_t)g->queue,
                                       .who = op->who});
}
