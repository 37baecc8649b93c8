/* A publish has three phases. Planning lists the copies: one for each message and destination queue.
 * Admission checks them against the limits of queues, memory and disk. Writing cannot fail. */
#include "engine/dead_letters/copies.h"
#include "engine/dead_letters/error_queue.h"
#include "engine/key_hashes.h"
#include "engine/routing/forward.h"
#include "engine/routing/rule_message.h"
#include "engine/routing/topic_keys.h"
#include "engine/storage/memory.h"
#include "engine/storage/shared_payloads.h"

#include "base/mem.h"
#include "model/metadata/metadata.h"
#include "model/retry_key.h"
#include "model/scope.h"
#include "model/topic.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

struct copy {
    struct queue *queue;
    uint32_t message; /* index in the batch */
    enum intake intake;
    bool is_shared;                     /* its record refers to the payload */
    bool may_be_letter;                 /* in an error queue; `bytes` allows for that */
    size_t bytes;                       /* upper bound of its record */
    size_t move_bytes;                  /* reserved for moving it to a dead-letter queue */
    size_t envelope_at, envelope_bytes; /* in e->envelope; 0 bytes: the message's own */
    int64_t topic_delay_ms;             /* imposed by a delayed exchange */
    struct changed_message *changed;    /* by a rule's action, or NULL; owned */
    /* If there is an error, the copy is a dead letter at once. Without a rule, it lacks a required key. */
    const char *error;
    const struct compiled_rule *rule;
};

struct batch {
    struct engine *engine;
    int64_t now;
    const struct publish *request;
    struct enqueued *results;
    /* NULL for a queue, and for a default exchange, which only addresses queues by name. */
    const struct exchange *topic;
    struct copy *copies; /* in e->copies, ordered by message */
    size_t count;
    size_t bytes;   /* of log space */
    bool needs_ids; /* for messages that match no binding */
    /* Of the message that is being written: the number of its shared payload, 0 before its first copy. */
    uint64_t shared_payload;
    /* The dead letter that the message became in an error queue, or 0. */
    uint64_t letter_id;
    uint64_t rule_steps_end; /* as in struct message_keys */
};

/* -- deduplication ----------------------------------------------------------------------------- */

/* Keys belong to the topic if there is one, else to `q`. Sets the result of a duplicate. */
static bool find_duplicate(const struct batch *b, size_t message, const struct queue *q) {
    struct span key = b->request->messages[message].idempotency_key;
    if (key.n == 0)
        return false;
    uint64_t id = b->topic ? find_topic_key(b->engine, b->topic->number, key, b->now)
                           : find_queue_key(b->engine, q->number, key, b->now);
    if (id && b->results[message].queues == 0)
        b->results[message] = (struct enqueued){.id = id, .duplicate = true};
    return id != 0;
}

/* -- planning ---------------------------------------------------------------------------------- */

static size_t copy_bytes(const struct message_new *m, size_t envelope_bytes) {
    return log_record_bytes(STATE_RECORD_BYTES,
                            m->headers.n + m->key.n + m->payload.n + envelope_bytes);
}

static const struct message_new *message_of(const struct batch *b, const struct copy *c) {
    return c->changed ? &c->changed->message : &b->request->messages[c->message];
}

static void add_copy(struct batch *b, const struct copy *c) {
    struct engine *e = b->engine;
    if (b->count == e->copies_cap) {
        e->copies_cap = e->copies_cap ? 2 * e->copies_cap : 16;
        b->copies = e->copies = mem_grow(e->copies, e->copies_cap * sizeof *c);
    }
    struct copy *added = &b->copies[b->count++];
    *added = *c;
    if (c->queue->effective.requires_key && b->topic && !c->error && message_of(b, c)->key.n == 0) {
        added->error = "the subscription requires a session id";
        added->rule = NULL;
    }
    added->bytes += b->request->trail.n + (added->error ? UNROUTABLE_ROOM : 0);
    if (b->request->death)
        added->bytes += COPY_ROOM;
    if (b->request->publisher.may_write && !added->error) {
        size_t room = error_queue_room(e, c->queue, message_of(b, c), added->bytes);
        added->may_be_letter = room > 0;
        added->bytes += room;
    }
    b->bytes += added->bytes;
}

static bool lacks_memory(const struct batch *b) {
    return !b->request->messages[0].ignores_memory_max && !b->engine->is_committing &&
           engine_memory_is_full(b->engine);
}

/* Does not create a queue for a batch that is certain to be refused. */
static enum err create_queue(const struct batch *b, struct queue **ret) {
    const struct publish *p = b->request;
    size_t bytes = 0;
    for (size_t i = 0; i < p->count; i++)
        bytes += copy_bytes(&p->messages[i], p->messages[i].envelope.n);
    if (bytes > log_frame_bytes_max(b->engine->log))
        return ERR_TOO_LARGE;
    if (lacks_memory(b))
        return ERR_MEMORY_FULL;
    return need_queue(b->engine, b->now, p->queue, LOG_USE_ACCEPT, ret);
}

static enum err plan_queue(struct batch *b) {
    const struct publish *p = b->request;
    struct queue *q = queue_in_use(&b->engine->st, p->queue);
    enum err err = q ? OK : create_queue(b, &q);
    for (uint32_t i = 0; err == OK && i < p->count; i++) {
        const struct message_new *m = &p->messages[i];
        if (!find_duplicate(b, i, q))
            add_copy(
                b, &(struct copy){.queue = q, .message = i, .bytes = copy_bytes(m, m->envelope.n)});
    }
    return err;
}

static struct copy plain_copy(const struct message_new *m, uint32_t message) {
    return (struct copy){.message = message, .bytes = copy_bytes(m, m->envelope.n)};
}

/* The part that all copies of a message have in common. Adds the topic and the routing key to an envelope
 * that has neither, for consumers and dead-letter exchanges. */
static struct copy address(const struct batch *b, uint32_t message, struct envelope *ret) {
    const struct message_new *m = &b->request->messages[message];
    enum err err = envelope_unpack(m->envelope, ret);
    assert(err == OK);
    if (ret->key_count > 0)
        return plain_copy(m, message);
    struct span vhost;
    scope_split(b->request->topic, &vhost, &ret->exchange);
    ret->keys[ret->key_count++] = m->routing_key;
    struct buf *packed = &b->engine->envelope;
    struct copy c = {.message = message, .envelope_at = packed->n};
    envelope_pack(packed, ret);
    /* An older node would take a property list without headers for a message without headers. */
    if (m->envelope.n == 0 && log_allows_format(b->engine->log, 3))
        metadata_add_property_list(&(struct metadata){0}, m->priority, packed);
    c.envelope_bytes = packed->n - c.envelope_at;
    c.bytes = copy_bytes(m, c.envelope_bytes);
    return c;
}

static void exclude_payload(const struct batch *b, struct copy *c) {
    c->bytes -= b->request->messages[c->message].payload.n / LOG_RECORD_ALIGN * LOG_RECORD_ALIGN;
}

/* Returns the size of the record that the payload moves to, or 0 if each copy contains it. */
static size_t plan_sharing(const struct batch *b, size_t copies, struct copy *c) {
    size_t bytes = b->request->messages[c->message].payload.n;
    c->is_shared = payload_should_share(b->engine, bytes, copies);
    if (!c->is_shared)
        return 0;
    exclude_payload(b, c);
    return payload_record_bytes(bytes);
}

static bool exceeds_step(size_t copies, size_t bytes_each) {
    return copies > LIMIT_PUBLISH_QUEUES ||
           (copies > 1 && copies * bytes_each > LIMIT_PUBLISH_BYTES);
}

/* A copy that dies on arrival is written twice. */
static bool is_too_large_to_die(const struct batch *b, const struct copy *c) {
    size_t bytes = c->bytes + (c->is_shared ? message_of(b, c)->payload.n : 0);
    return 2 * bytes + LOG_DEATH_ROOM + LOG_STATE_ROOM > log_frame_bytes_max(b->engine->log);
}

static void defer(const struct routes *r, struct publish_rest *rest) {
    rest->count = r->n;
    rest->first_delayed = r->first_delayed;
    rest->queues = mem_alloc(r->n * sizeof *rest->queues);
    for (size_t i = 0; i < r->n; i++)
        rest->queues[i] = r->queues[i]->number;
}

/* `plain` is the unchanged copy, which becomes the dead letter if a rule fails. */
static enum err plan_rule_copies(struct batch *b, const struct copy *plain,
                                 const struct envelope *v) {
    struct routes *r = &b->engine->published;
    const struct message_new *m = &b->request->messages[plain->message];
    for (size_t i = 0; i < r->rule_copy_count; i++) {
        const struct rule_copy *found = &r->rule_copies[i];
        struct copy c = *plain;
        c.queue = found->queue;
        c.rule = found->rule;
        c.error = found->error;
        c.topic_delay_ms = b->topic && b->topic->image.is_delayed ? topic_delay_ms(m->headers) : 0;
        const uint64_t unique[] = {(uint64_t)b->now, b->engine->st.next_id, b->count};
        r->fields.seed = hash64(span_of(unique, sizeof unique), 0);
        if (!c.error)
            c.changed = rule_message_change(c.rule, m, v, &r->fields, &r->rule_steps, &c.error);
        if (r->rule_steps > b->rule_steps_end) {
            changed_message_free(c.changed);
            return ERR_TOO_LARGE;
        }
        if (c.changed) {
            c.envelope_bytes = 0;
            c.bytes = copy_bytes(&c.changed->message, c.changed->message.envelope.n);
            if (c.is_shared)
                exclude_payload(b, &c);
        }
        if (b->request->trial && c.rule->action && c.rule->action->has_new_id)
            b->bytes +=
                plain->bytes + LIMIT_PROPERTIES + UNROUTABLE_ROOM; /* the real run may differ */
        if (c.error && c.queue->effective.ignores_rule_errors)
            continue;
        add_copy(b, &c);
        if (b->count > LIMIT_PUBLISH_COPIES || b->bytes > LIMIT_PUBLISH_BYTES ||
            (b->request->is_partial && is_too_large_to_die(b, &c)))
            return ERR_TOO_LARGE;
    }
    return OK;
}

static enum err plan_message(struct batch *b, struct exchange *x, uint32_t message) {
    struct engine *e = b->engine;
    const struct publish *p = b->request;
    const struct message_new *m = &p->messages[message];
    if (b->topic && m->idempotency_key.n > 0) {
        if (!log_allows_format(e->log, 3))
            return ERR_OLD_NODE;
        if (find_duplicate(b, message, NULL))
            return OK;
        b->bytes += topic_key_bytes();
    }
    struct envelope unpacked;
    struct copy c = p->envelope ? plain_copy(m, message) : address(b, message, &unpacked);
    const struct envelope *v = p->envelope ? p->envelope : &unpacked;
    if (p->is_partial && is_too_large_to_die(b, &c))
        return ERR_TOO_LARGE;
    struct routes *r = &e->published;
    const struct message_keys keys = {.keys = v->keys,
                                      .count = v->key_count,
                                      .headers = m->headers,
                                      .deaths = v,
                                      .death = p->death,
                                      .root_project = e->root_project,
                                      .message = m,
                                      .now = b->now,
                                      .rule_steps_end = b->rule_steps_end};
    route(&e->st, x, &keys, r);
    if (r->rule_steps > b->rule_steps_end)
        return ERR_TOO_LARGE;
    size_t planned = b->count;
    if (!p->is_partial && b->count + r->n > LIMIT_PUBLISH_COPIES)
        return ERR_TOO_LARGE;
    b->bytes += plan_sharing(b, r->n + r->rule_copy_count, &c);
    if (p->rest && r->rule_copy_count == 0 && exceeds_step(r->n, c.bytes)) {
        if (lacks_memory(b))
            return ERR_MEMORY_FULL;
        defer(r, p->rest);
        return OK;
    }
    for (size_t i = 0; i < r->n; i++) {
        if (i == r->first_delayed)
            c.topic_delay_ms = topic_delay_ms(m->headers);
        c.queue = r->queues[i];
        if (b->topic || !find_duplicate(b, message, c.queue))
            add_copy(b, &c);
    }
    enum err err = plan_rule_copies(b, &c, v);
    b->needs_ids |= r->n == 0 && b->count == planned && !p->is_partial && !p->trial;
    return err;
}

static enum err plan_topic(struct batch *b) {
    struct exchange *x = exchange_by_name(&b->engine->st, b->request->topic);
    if (!x)
        return ERR_NO_EXCHANGE;
    b->topic = x->is_default ? NULL : x;
    enum err err = x->image.internal ? ERR_REFUSED : OK;
    for (uint32_t i = 0; err == OK && i < b->request->count; i++)
        err = plan_message(b, x, i);
    return err;
}

/* Plans the next step of a fan-out, skipping deleted queues. Returns the position after it. */
static size_t plan_rest(struct batch *b, const struct publish_rest *rest) {
    struct envelope v;
    struct copy c = address(b, 0, &v);
    int64_t delay_ms = topic_delay_ms(b->request->messages[0].headers);
    size_t at = rest->at;
    b->bytes += plan_sharing(b, rest->count - at, &c);
    for (; at < rest->count && !exceeds_step(b->count + 1, c.bytes); at++) {
        c.queue = queue_by_number(&b->engine->st, rest->queues[at]);
        c.topic_delay_ms = at < rest->first_delayed ? 0 : delay_ms;
        if (c.queue && !c.queue->dropping)
            add_copy(b, &c);
    }
    return at;
}

static void base_record(const struct batch *b, const struct copy *c, struct record_message *ret) {
    const struct message_new *m = message_of(b, c);
    int64_t ttl_max_ms = b->topic ? b->topic->intake.ttl_max_ms : 0;
    struct message_new limited;
    if (ttl_max_ms > 0 && (m->ttl_max_ms == 0 || ttl_max_ms < m->ttl_max_ms)) {
        limited = *m;
        limited.ttl_max_ms = ttl_max_ms;
        m = &limited;
    }
    message_for(b->engine, c->queue, b->now, m, ret);
    ret->trail = b->request->trail;
    if (b->request->redrive_count > 0 && !c->queue->effective.archive.is_set) {
        ret->image.has_letter = true;
        ret->image.letter.redrive_count = b->request->redrive_count;
        ret->image.letter.version = VERSION_NONE;
    }
}

/* Adds the fields that depend on the destination. Works in place, because the record is large. */
static void complete_record(const struct batch *b, const struct copy *c, struct record_message *r) {
    const struct engine *e = b->engine;
    const struct publish *p = b->request;
    const struct message_new *m = &p->messages[c->message];
    if (c->envelope_bytes > 0)
        r->envelope = span_of(e->envelope.p + c->envelope_at, c->envelope_bytes);
    if (c->is_shared)
        r->shared_payload = b->shared_payload ? b->shared_payload : r->id;
    if (c->topic_delay_ms > 0) { /* as if it reached the queue that much later */
        r->image.next_at = (r->image.next_at ? r->image.next_at : b->now) + c->topic_delay_ms;
        r->image.expires_at += r->image.expires_at ? c->topic_delay_ms : 0;
    }
    if (m->idempotency_key.n > 0 && !b->topic) {
        r->idempotency_hash = key_hash_to_store(e, c->queue->number, m->idempotency_key);
        r->idempotency_until =
            b->now +
            retry_key_window_ms(m->idempotency_key, c->queue->effective.base.idempotency_window_ms);
    }
    bool may_have_siblings =
        b->topic || (p->queue.n == 0 && b->count > 1) || (p->rest && p->rest->queues);
    if (may_have_siblings && log_allows_format(e->log, 3))
        r->publish_id = b->results[c->message].id ? b->results[c->message].id : r->id;
}

/* -- admission --------------------------------------------------------------------------------- */

static bool is_refused(const struct copy *c) {
    return c->intake == INTAKE_REFUSES || c->intake == INTAKE_REFUSES_DEAD;
}

/* Sums up, in each queue, the messages and bytes that it is offered. */
static void tally(const struct batch *b, uint64_t number) {
    for (const struct copy *c = b->copies; c < b->copies + b->count; c++) {
        struct queue *q = c->queue;
        if (q->trial != number)
            q->tried = q->tried_bytes = 0;
        q->trial = number;
        q->tried++;
        q->tried_bytes += b->request->messages[c->message].payload.n;
    }
}

/* Reserves space in the batch's frame for copies that die on arrival. If it cannot also hold their moves to
 * dead-letter queues, all of them stay where they die. */
static void reserve_deaths(struct batch *b) {
    size_t moves = 0;
    for (struct copy *c = b->copies; c < b->copies + b->count; c++) {
        if (c->intake != INTAKE_KILLS)
            continue;
        if (c->queue->tried > 0) /* one cause group for each queue */
            b->bytes += log_record_bytes(GROUP_ROOM, 0);
        c->queue->tried = 0;
        struct record_message r;
        base_record(b, c, &r);
        complete_record(b, c, &r);
        struct arrival a;
        arrival_plan(b->engine, b->now, c->queue, &r, SIZE_MAX, &a);
        c->move_bytes = a.target.count ? a.target.bytes : 0;
        moves += c->move_bytes;
        target_release(&a.target);
    }
    if (b->bytes + moves <= log_frame_bytes_max(b->engine->log) && !b->engine->is_committing) {
        b->bytes += moves;
        return;
    }
    for (size_t i = 0; i < b->count; i++)
        b->copies[i].move_bytes = 0;
}

static enum err admit(struct batch *b) {
    struct engine *e = b->engine;
    const struct publish *p = b->request;
    if (!p->is_partial && b->bytes > log_frame_bytes_max(e->log))
        return ERR_TOO_LARGE;
    struct publish_trial single = {0}, *trial = p->trial ? p->trial : &single;
    if (trial->number == 0)
        trial->number = ++e->st.topology.trials;
    tally(b, trial->number);
    bool has_deaths = false;
    for (struct copy *c = b->copies; c < b->copies + b->count; c++) {
        const struct queue *q = c->queue;
        c->intake = p->trial && !trial->is_strict && q->watchers > 0
                        ? INTAKE_TAKES
                        : intake_of(q, q->tried, q->tried_bytes);
        if (c->intake == INTAKE_TAKES)
            continue;
        if (p->is_partial ? p->consumers_first && q->watchers > 0 : is_refused(c)) {
            e->full_queue = q;
            return ERR_QUEUE_FULL;
        }
        b->results[c->message].refused += is_refused(c);
        if (p->is_partial || p->trial)
            b->bytes += c->bytes + LOG_DEATH_ROOM;
        else
            has_deaths = true;
    }
    if (has_deaths) {
        reserve_deaths(b);
        if (b->bytes > log_frame_bytes_max(e->log))
            return ERR_TOO_LARGE;
    }
    trial->room += b->bytes;
    return log_has_room(e->log, publish_log_use(p), trial->room) ? OK : ERR_DISK_FULL;
}

/* -- writing ----------------------------------------------------------------------------------- */

static void count_copy(const struct batch *b, const struct copy *c, uint64_t id) {
    struct enqueued *result = &b->results[c->message];
    if (result->id == 0)
        result->id = id;
    result->duplicate = false;
    result->queues += !is_refused(c);
}

static void write_error(const struct batch *b, const struct copy *c, uint64_t id) {
    char text[RULE_NAME_BYTES_MAX + 128];
    if (c->rule)
        snprintf(text, sizeof text, "rule %.*s: %s", (int)c->rule->name.n,
                 (const char *)c->rule->name.p, c->error);
    append_unroutable(b->engine, slot_find(&b->engine->st, id), b->now,
                      span_str(c->rule ? "FilterEvaluationException" : MISSING_KEY_CLASS),
                      span_str(c->rule ? text : c->error), true);
}

/* The room that the frame of a message's first copy needs for the payload. */
static size_t unwritten_payload_bytes(const struct batch *b, const struct copy *c) {
    return c->is_shared && !b->shared_payload
               ? payload_record_bytes(b->request->messages[c->message].payload.n)
               : 0;
}

/* Appends the shared payload to the frame of its first copies. */
static void write_payload(const struct batch *b, const struct copy *c) {
    if (b->shared_payload &&
        payload_by_number(&b->engine->st.payloads, b->shared_payload)->position == 0)
        append_payload(b->engine, b->shared_payload, b->request->messages[c->message].payload);
}

static void append_letter_copy(const struct batch *b, uint64_t letter_id,
                               struct record_message *r) {
    struct engine *e = b->engine;
    const struct slot *letter = slot_at(&e->st, slot_find(&e->st, letter_id));
    const struct carried_death death = carried_death_begin(e, letter, b->now, r);
    append_message(e, r);
    carried_death_end(e, &death, r->id);
}

/* One failure is one dead letter, even if it reaches several error queues. */
static void append_to_error_queue(struct batch *b, const struct copy *c, struct record_message *r) {
    if (b->letter_id) {
        append_letter_copy(b, b->letter_id, r);
    } else if (error_queue_append(b->engine, b->now, &b->request->publisher, message_of(b, c), r)) {
        b->letter_id = r->id;
        write_payload(b, c); /* a further copy reads the letter */
    } else {
        append_message(b->engine, r);
    }
}

/* Appends to the open frame. Of a batch that overflows a queue, only the excess dies. */
static void write_copy(struct batch *b, const struct copy *c) {
    struct record_message r;
    base_record(b, c, &r);
    complete_record(b, c, &r);
    count_copy(b, c, r.id);
    b->shared_payload = r.shared_payload;
    if (c->intake == INTAKE_TAKES ||
        (c->intake == INTAKE_KILLS && queue_fits(c->queue, 1, r.payload.n))) {
        if (b->request->death && !c->error)
            append_letter_copy(b, b->request->letter_id, &r);
        else if (c->may_be_letter)
            append_to_error_queue(b, c, &r);
        else
            append_message(b->engine, &r);
        if (c->error) {
            write_payload(b, c); /* grouping the failure may read it */
            write_error(b, c, r.id);
        }
        return;
    }
    struct arrival a;
    arrival_plan(b->engine, b->now, c->queue, &r, c->move_bytes, &a);
    arrival_append(b->engine, b->now, &r, &a);
}

static void write_atomic(struct batch *b) {
    struct engine *e = b->engine;
    const struct copy *end = b->copies + b->count;
    log_frame_begin(e->log, b->bytes);
    for (const struct copy *c = b->copies; c < end; c++) {
        /* Of an earlier message of this batch. */
        bool is_duplicate = find_duplicate(b, c->message, c->queue);
        if (!is_duplicate)
            write_copy(b, c);
        if (c + 1 < end && c[1].message == c->message)
            continue;
        write_payload(b, c);
        b->shared_payload = b->letter_id = 0;
        struct span key = b->request->messages[c->message].idempotency_key;
        if (b->topic && key.n > 0 && !is_duplicate)
            append_topic_key(e, b->now, b->topic, key, b->results[c->message].id);
    }
    log_frame_end(e->log);
}

/* A frame of its own for a copy that dies on arrival. */
static void write_overflow(struct batch *b, const struct copy *c) {
    struct engine *e = b->engine;
    struct record_message r;
    base_record(b, c, &r);
    complete_record(b, c, &r);
    struct arrival a;
    size_t payload_bytes = unwritten_payload_bytes(b, c);
    size_t room = log_frame_bytes_max(e->log) - 2 * LOG_DEATH_ROOM - c->bytes - payload_bytes;
    arrival_plan(e, b->now, c->queue, &r, room, &a);
    log_frame_begin(e->log, a.bytes + payload_bytes);
    arrival_append(e, b->now, &r, &a);
    b->shared_payload = r.shared_payload;
    write_payload(b, c);
    log_frame_end(e->log);
    count_copy(b, c, r.id);
}

/* Accepted copies go first, so that the dead letters of full queues cannot take their room. */
static void write_partial(struct batch *b) {
    struct log *log = b->engine->log;
    size_t frame_bytes_max = log_frame_bytes_max(log);
    for (size_t i = 0; i < b->count;) {
        if (b->copies[i].intake != INTAKE_TAKES) {
            i++;
            continue;
        }
        size_t end = i + 1, bytes = b->copies[i].bytes + unwritten_payload_bytes(b, b->copies);
        while (end < b->count && bytes + b->copies[end].bytes <= frame_bytes_max)
            bytes += b->copies[end++].bytes;
        log_frame_begin(log, bytes);
        for (; i < end; i++)
            if (b->copies[i].intake == INTAKE_TAKES)
                write_copy(b, &b->copies[i]);
        write_payload(b, b->copies);
        log_frame_end(log);
    }
    for (const struct copy *c = b->copies; c < b->copies + b->count; c++)
        if (c->intake == INTAKE_KILLS || c->intake == INTAKE_REFUSES_DEAD)
            write_overflow(b, c);
}

/* A message without copies still gets an id, which is never issued again. */
static void number_unrouted(const struct batch *b) {
    struct record_engine image = engine_image(&b->engine->st);
    for (size_t i = 0; i < b->request->count; i++)
        if (b->results[i].id == 0)
            b->results[i].id = image.next_id++;
    emit_engine_image(b->engine, &image);
}

/* -- the operation ----------------------------------------------------------------------------- */

static enum err store(struct batch *b) {
    if (b->count == 0)
        return OK;
    enum err err = admit(b);
    if (err != OK || b->request->trial)
        return err;
    if (b->request->is_partial)
        write_partial(b);
    else
        write_atomic(b);
    (void)relieve(b->engine, b->now);
    return OK;
}

void publish_rest_release(struct publish_rest *r) {
    free(r->queues);
    *r = (struct publish_rest){0};
}

static enum err resume(struct batch *b, struct publish_rest *rest) {
    b->topic = exchange_by_name(&b->engine->st, b->request->topic);
    *b->results = rest->result;
    size_t at = plan_rest(b, rest);
    enum err err = store(b);
    if (err != OK)
        return err;
    rest->at = at;
    rest->result = *b->results;
    if (at == rest->count)
        publish_rest_release(rest);
    return OK;
}

static bool needs_format_3(const struct publish *p) {
    for (size_t i = 0; i < p->count; i++)
        if (metadata_needs_format_3(p->messages[i].envelope, p->messages[i].key))
            return true;
    return false;
}

/* The publishes of a trial share one limit. A commit has passed its trial, and must not fail. */
static enum err plan_topic_within_limit(struct batch *b) {
    struct publish_trial single = {0}, *trial = b->request->trial ? b->request->trial : &single;
    const uint64_t start = b->engine->published.rule_steps;
    b->rule_steps_end =
        b->engine->is_committing ? UINT64_MAX : start + RULE_STEPS_MAX - trial->rule_steps;
    enum err err = plan_topic(b);
    if (err == OK)
        trial->rule_steps += b->engine->published.rule_steps - start;
    return err;
}

static void note_retries(const struct batch *b) {
    const struct publish *p = b->request;
    for (size_t i = 0; !p->trial && p->publisher.may_write && i < p->count; i++)
        if (!b->results[i].duplicate)
            error_queue_note_retry(b->engine, &p->publisher, p->queue, &p->messages[i]);
}

static bool reaches_queue(const struct batch *b) {
    for (size_t i = 0; i < b->count; i++)
        if (!b->copies[i].queue->effective.archive.is_set)
            return true;
    return false;
}

static enum err plan_and_store(struct batch *b) {
    enum err err = b->request->queue.n > 0 ? plan_queue(b) : plan_topic_within_limit(b);
    if (err != OK)
        return err;
    if (b->request->needs_queue && b->request->trial && !reaches_queue(b))
        return ERR_NO_QUEUE;
    if (b->count > 0 && lacks_memory(b))
        return ERR_MEMORY_FULL;
    if (b->needs_ids &&
        !log_has_room(b->engine->log, publish_log_use(b->request), b->bytes + LOG_STATE_ROOM))
        return ERR_DISK_FULL;
    err = store(b);
    if (err == OK && b->needs_ids)
        number_unrouted(b);
    if (err == OK && b->engine->st.jobs_active > 0)
        note_retries(b);
    return err;
}

enum err engine_publish(struct engine *e, int64_t now, const struct publish *p,
                        struct enqueued *ret) {
    assert(p->count > 0 && p->count <= LIMIT_BATCH);
    assert(p->is_partial ? p->count == 1 && p->messages[0].idempotency_key.n == 0 : !p->rest);
    assert(!p->envelope || p->count == 1);
    struct batch b = {.engine = e, .now = now, .request = p, .results = ret, .copies = e->copies};
    buf_clear(&e->envelope);
    if (p->rest && p->rest->queues)
        return resume(&b, p->rest);
    if (!log_allows_format(e->log, 3) && needs_format_3(p))
        return ERR_OLD_NODE;
    memset(ret, 0, p->count * sizeof *ret);
    enum err err = plan_and_store(&b);
    for (size_t i = 0; p->queue.n == 0 && i < b.count; i++)
        changed_message_free(b.copies[i].changed);
    return err;
}

struct span engine_full_queue(const struct engine *e) {
    return span_of(e->full_queue->name, e->full_queue->name_bytes);
}
