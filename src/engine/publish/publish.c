/* A publish has three phases. Planning lists the copies: one for each message and destination queue.
 * Admission checks them against the limits of queues, memory and disk. Writing (publish_write.c) cannot fail. */
#include "engine/publish/publish.h"

#include "base/mem.h"
#include "engine/delivery/arrival.h"
#include "engine/delivery/dead_letters/death.h"
#include "engine/delivery/dead_letters/target.h"
#include "engine/delivery/length.h"
#include "engine/delivery/successor.h"
#include "engine/inspect/republish.h"
#include "engine/inspect/routing/route.h"
#include "engine/inspect/routing/rule_message.h"
#include "engine/memory.h"
#include "engine/messages.h"
#include "engine/prefetch.h"
#include "engine/publish.h"
#include "engine/publish/duplicates.h"
#include "engine/publish/error_queue.h"
#include "engine/publish/forward.h"
#include "engine/publish/need_queue.h"
#include "engine/publish/publish_write.h"
#include "engine/store/append.h"
#include "engine/store/copies.h"
#include "engine/store/key_hashes.h"
#include "engine/store/lineage.h"
#include "engine/store/schedule_records.h"
#include "engine/store/shared_payloads.h"
#include "model/metadata/metadata.h"
#include "model/scope.h"
#include "model/topic.h"
#include "wire/amqp1/native.h"

#include <assert.h>
#include <stdlib.h>

/* -- partitioned keys -------------------------------------------------------------------------- */

/* The session id, or else the partition key. Empty for the default, which is the message id. */
static struct span partition_of(struct span id, struct span key, struct span envelope) {
    struct envelope v;
    if (key.n == 0 && envelope_unpack(envelope, &v) == OK)
        key = amqp1_native_partition_key(v.native);
    return span_equal(key, id) ? span_of(NULL, 0) : key;
}

/* The first message or copy that was published with this idempotency key, or 0. */
static uint64_t find_original(struct engine *e, int64_t now, const struct publish *p,
                              struct span key) {
    const struct queue *q = p->queue.n > 0 ? queue_in_use(&e->st, p->queue) : NULL;
    const struct exchange *x = p->queue.n > 0 ? NULL : exchange_by_name(&e->st, p->topic);
    return q   ? find_queue_key(e, q->number, key, now)
           : x ? find_topic_key(e, x->number, key, now)
               : 0;
}

enum err engine_partition_idempotency_key(struct engine *e, int64_t now, const struct publish *p,
                                          struct message_new *m, struct buf *memory) {
    const struct span id = m->idempotency_key, partition = partition_of(id, m->key, m->envelope);
    bool keeps_id = partition.n == 0;
    /* A rule may have given a topic's copy a session id, so that copy cannot prove that an id is new. */
    if (id.n == 0 || (keeps_id && p->queue.n == 0))
        return OK;
    /* Release 0.6 stored the bare id for every partition key. Only the original shows which one it had. */
    const uint64_t original = find_original(e, now, p, id);
    struct message_view v;
    if (original && p->may_postpone && !engine_prefetch(e, &original, 1, PREFETCH_VIEW))
        return ERR_UNCACHED;
    if (original && engine_message_in_parts(e, span_of(NULL, 0), original, &v, NULL) == OK)
        keeps_id = span_equal(partition_of(id, v.key, v.envelope), partition);
    if (keeps_id)
        return OK;
    buf_clear(memory);
    buf_add_span(memory, id);
    buf_add_byte(memory, 0xff); /* an id is UTF-8, which never contains this byte */
    buf_add_span(memory, partition);
    m->idempotency_key = buf_span(memory);
    return OK;
}

/* -- planning ---------------------------------------------------------------------------------- */

static size_t copy_bytes(const struct message_new *m, size_t envelope_bytes) {
    return log_record_bytes(STATE_RECORD_BYTES,
                            m->headers.n + m->key.n + m->payload.n + envelope_bytes);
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
        const struct letter_room room = error_queue_room(e, b->now, c->queue, message_of(b, c),
                                                         added->bytes, b->request->count);
        added->may_be_letter = room.bytes > 0;
        added->error_bytes = room.error_bytes;
        added->bytes += room.bytes;
    }
    added->may_be_successor =
        b->request->forwarded_id ||
        (b->request->publisher.may_write && !c->queue->effective.is_error_queue &&
         republish_is_possible(e, c->queue, message_of(b, c)));
    if (added->may_be_successor)
        added->bytes += SUCCESSOR_ROOM + log_record_bytes(STATE_RECORD_BYTES, 0);
    if (e->st.schedule_count > 0 && (added->may_be_successor || added->may_be_letter))
        added->bytes += 2 * SCHEDULE_ROOM; /* for a run's failure, and for its successor */
    b->bytes += added->bytes;
}

static bool lacks_memory(const struct batch *b) {
    return !b->request->messages[0].ignores_memory_max && !b->engine->is_committing &&
           engine_memory_is_full(b->engine);
}

static void note_refused_queue(struct queue *q, int64_t now, enum err err) {
    q->refusal = (struct producer_refusal){.since = q->refusal.since != 0 ? q->refusal.since : now,
                                           .last_at = now,
                                           .accepted = q->ledger.accepted,
                                           .lacks_memory = err == ERR_MEMORY_FULL};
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
        if (!batch_is_duplicate(b, i, q))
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
    if (m->envelope.n == 0)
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
    struct routes *r = b->engine->published;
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
    const size_t planned = b->count, planned_bytes = b->bytes;
    if (b->topic && m->idempotency_key.n > 0)
        b->bytes += topic_key_bytes();
    struct envelope unpacked;
    struct copy c = p->envelope ? plain_copy(m, message) : address(b, message, &unpacked);
    const struct envelope *v = p->envelope ? p->envelope : &unpacked;
    if (p->is_partial && is_too_large_to_die(b, &c))
        return ERR_TOO_LARGE;
    struct routes *r = e->published;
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
    if (r->names_stream)
        return ERR_INVALID;
    if (!p->is_partial && b->count + r->n > LIMIT_PUBLISH_COPIES)
        return ERR_TOO_LARGE;
    b->bytes += plan_sharing(b, r->n + r->rule_copy_count, &c);
    if (p->rest && r->rule_copy_count == 0 && exceeds_step(r->n, c.bytes)) {
        if (lacks_memory(b)) {
            for (size_t i = 0; i < r->n; i++)
                note_refused_queue(r->queues[i], b->now, ERR_MEMORY_FULL);
            return ERR_MEMORY_FULL;
        }
        defer(r, p->rest);
        return OK;
    }
    for (size_t i = 0; i < r->n; i++) {
        if (i == r->first_delayed)
            c.topic_delay_ms = topic_delay_ms(m->headers);
        c.queue = r->queues[i];
        if (b->topic || !batch_is_duplicate(b, message, c.queue))
            add_copy(b, &c);
    }
    enum err err = plan_rule_copies(b, &c, v);
    const uint64_t original = b->topic ? batch_find_original(b, message, NULL) : 0;
    if (original != 0 && err == OK)
        batch_remove_duplicates(b, message, planned, original);
    if (b->count == planned && original != 0)
        b->bytes = planned_bytes;
    const bool is_dropped = r->n == 0 && b->count == planned && original == 0 && !p->trial;
    b->needs_ids |= is_dropped && !p->is_partial;
    if (is_dropped && err == OK)
        republish_note_unrouted(e, &p->publisher, m);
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

/* -- admission --------------------------------------------------------------------------------- */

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
        batch_record(b, c, &r);
        struct arrival a;
        arrival_plan(b->engine, b->now, c->queue, &r, SIZE_MAX, &a);
        c->move_bytes = a.target.count ? a.target.bytes : 0;
        if (c->may_be_letter || c->may_be_successor) /* it has yet to inherit masks */
            c->move_bytes += a.target.count * TRAIL_MAX * TRAIL_ENTRY_BYTES;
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
    batch_write(b);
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

/* The publishes of a trial share one limit. A commit has passed its trial, and must not fail. */
static enum err plan_topic_within_limit(struct batch *b) {
    struct publish_trial single = {0}, *trial = b->request->trial ? b->request->trial : &single;
    const uint64_t start = b->engine->published->rule_steps;
    b->rule_steps_end =
        b->engine->is_committing ? UINT64_MAX : start + RULE_STEPS_MAX - trial->rule_steps;
    enum err err = plan_topic(b);
    if (err == OK)
        trial->rule_steps += b->engine->published->rule_steps - start;
    return err;
}

static bool reaches_queue(const struct batch *b) {
    for (size_t i = 0; i < b->count; i++)
        if (!b->copies[i].queue->effective.archive.is_set)
            return true;
    return false;
}

static bool prefetch_originals(const struct batch *b) {
    size_t next = 0; /* the copies of a message are adjacent */
    for (const struct copy *c = b->copies; c < b->copies + b->count; c++) {
        if (c->message < next || !(c->may_be_successor || c->may_be_letter))
            continue;
        if (!republish_prefetch(b->engine, &b->request->messages[c->message]))
            return false;
        next = c->message + 1;
    }
    return true;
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
        !log_has_room(b->engine->log, publish_log_use(b->request), b->bytes + ENGINE_RECORD_ROOM))
        return ERR_DISK_FULL;
    if (b->engine->republish->count > 0 && b->request->may_postpone && !b->engine->is_committing &&
        !prefetch_originals(b))
        return ERR_UNCACHED;
    err = store(b);
    if (err == OK && b->needs_ids)
        number_unrouted(b);
    return err;
}

/* Returns `err`. */
static enum err note_refusal(const struct batch *b, enum err err) {
    if (err != ERR_DISK_FULL && err != ERR_MEMORY_FULL)
        return err;
    for (const struct copy *c = b->copies; c < b->copies + b->count; c++)
        note_refused_queue(c->queue, b->now, err);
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
        return note_refusal(&b, resume(&b, p->rest));
    memset(ret, 0, p->count * sizeof *ret);
    enum err err = note_refusal(&b, plan_and_store(&b));
    for (size_t i = 0; p->queue.n == 0 && i < b.count; i++)
        changed_message_free(b.copies[i].changed);
    return err;
}

struct span engine_full_queue(const struct engine *e) {
    return span_of(e->full_queue->name, e->full_queue->name_bytes);
}
