/* 1. A message and its topic's cursor are stored in one batch.
 * 2. An entry is acknowledged after the batch with its last message is durable.
 * 3. An entry that was not stored whole is never acknowledged: the broker has the only copy. */
#include "sources/pulsar/reader.h"

#include "base/clock.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/number.h"
#include "sources/pulsar/consumer.h"
#include "sources/pulsar/cursor.h"
#include "sources/pulsar/record.h"

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>

enum { DEAD, LIVE, KINDS };
enum { CACHED_SCHEMAS = 64, SCHEMA_RETRY_MS = 5000, IDS_PER_ACK = 256 };
enum { PRUNE_MS = 60000, PRUNED_PER_BATCH = 256 };

struct position {
    char name[16]; /* a hash of the URL, the subscription and the topic */
    struct pulsar_cursor cursor;
    bool is_changed, is_in_use;
};

struct cached_schema {
    uint64_t key;
    Pw__Schema *schema; /* NULL: unavailable */
    int64_t expires_at;
};

struct receipt {
    uint64_t topic_id;
    struct pulsar_id id;
};

struct reader {
    struct pulsar_client client;
    struct pulsar_consumer consumers[KINDS];
    struct pulsar_delivery *current[KINDS]; /* a batch entry may span several calls */
    struct pulsar_converter converter;
    struct position *positions;
    size_t position_count;
    struct buf packed_cursor;
    uint64_t position_seed;
    int64_t prune_at, chunk_timeout_ms;
    struct cached_schema schemas[CACHED_SCHEMAS];
    size_t next_schema;
};

int64_t pulsar_chunk_timeout_ms(const struct source_config *config) {
    const char *option = source_option(config, "chunk-timeout");
    uint64_t seconds = 600;
    bool is_valid =
        option == NULL || (number_parse(span_str(option), 86400, &seconds) && seconds > 0);
    return is_valid ? (int64_t)seconds * 1000 : -1;
}

/* -- positions and schemas ------------------------------------------------------------------- */

static struct position *position_named(struct reader *r, const void *name) {
    for (size_t i = 0; i < r->position_count; i++)
        if (memcmp(r->positions[i].name, name, sizeof r->positions->name) == 0)
            return &r->positions[i];
    r->positions = mem_grow(r->positions, (r->position_count + 1) * sizeof *r->positions);
    struct position *p = &r->positions[r->position_count++];
    *p = (struct position){0};
    memcpy(p->name, name, sizeof p->name);
    return p;
}

static struct position *position_of(struct reader *r, const struct pulsar_topic *t) {
    char name[sizeof r->positions->name];
    number_put_hex(hash64(span_str(t->name), r->position_seed), sizeof name, name);
    return position_named(r, name);
}

static struct pulsar_id last_entry_of(void *reader, const struct pulsar_topic *t) {
    return position_of(reader, t)->cursor.id;
}

/* Valid until the next call. */
static struct source_position pack_position(struct reader *r, const struct position *p) {
    buf_clear(&r->packed_cursor);
    pulsar_cursor_pack(&p->cursor, &r->packed_cursor);
    return (struct source_position){span_of(p->name, sizeof p->name), buf_span(&r->packed_cursor)};
}

static void store_positions(struct reader *r, struct source_batch *batch) {
    for (size_t i = 0; i < r->position_count; i++) {
        struct position *p = &r->positions[i];
        if (!p->is_changed)
            continue;
        p->is_changed = false;
        source_batch_set_position(batch, pack_position(r, p));
    }
}

/* Deletes the positions of topics that no longer exist or match. */
static void prune_positions(struct reader *r, struct source_batch *batch) {
    r->prune_at = clock_awake_ms() + PRUNE_MS;
    for (size_t i = 0; i < r->position_count; i++)
        r->positions[i].is_in_use = false;
    for (const struct pulsar_consumer *c = r->consumers; c < r->consumers + KINDS; c++) {
        if (c->warning[0] != '\0') /* its list of topics is incomplete */
            return;
        for (size_t i = 0; i < c->topic_count; i++)
            position_of(r, &c->topics[i])->is_in_use = true;
    }
    for (size_t i = r->position_count, pruned = 0; i-- > 0 && pruned < PRUNED_PER_BATCH;) {
        struct position *p = &r->positions[i];
        if (p->is_in_use)
            continue;
        source_batch_set_position(
            batch, (struct source_position){.name = span_of(p->name, sizeof p->name)});
        *p = r->positions[--r->position_count];
        pruned++;
    }
}

/* Sets m->schema. A schema that the broker does not provide is no failure. */
static bool find_schema(struct reader *r, const struct pulsar_topic *t, struct pulsar_message *m) {
    if (m->entry->error != NULL || m->entry->metadata->schema_version.len == 0)
        return true;
    struct span version = pw_span(m->entry->metadata->schema_version);
    uint64_t key = hash64(version, t->id);
    int64_t now = clock_awake_ms();
    for (size_t i = 0; i < CACHED_SCHEMAS; i++) {
        if (r->schemas[i].key == key && r->schemas[i].expires_at > now) {
            m->schema = r->schemas[i].schema;
            return true;
        }
    }
    struct cached_schema *slot = &r->schemas[r->next_schema++ % CACHED_SCHEMAS];
    pw_free(slot->schema);
    m->schema = slot->schema = pulsar_get_schema(&r->client, t->name, version);
    slot->key = key;
    slot->expires_at = slot->schema ? TIME_NEVER : now + SCHEMA_RETRY_MS;
    return slot->schema != NULL || r->client.error >= 0;
}

/* -- receiving ------------------------------------------------------------------------------- */

static bool is_unacknowledged(const struct pulsar_delivery *d, uint32_t index) {
    return d->word_count == 0 || d->entry->error != NULL ||
           (index / 64 < d->word_count && (d->unacknowledged[index / 64] >> index % 64 & 1));
}

/* True if the message is stored whole. */
static bool add_record(struct reader *r, const struct pulsar_delivery *d,
                       const struct pulsar_message *m, struct source_batch *batch) {
    const struct source_context *context = r->client.context;
    struct source_record record = pulsar_record_of(&r->converter, context->config, m);
    struct pulsar_id id = pulsar_entry_id(d->entry);
    char identity[80], note[120];
    if (d->is_out_of_order) {
        snprintf(identity, sizeof identity, "%" PRIu64 ":%" PRIu64 ":%" PRId64, id.ledger, id.entry,
                 d->entry->metadata->publish_time);
        record.identity = span_str(identity);
    }
    if (d->entry->is_truncated || m->value.n > context->value_bytes_max) {
        snprintf(note, sizeof note,
                 "The whole message remains in Pulsar as entry %" PRIu64 ":%" PRIu64 ".", id.ledger,
                 id.entry);
        record.origin.note = span_str(note);
        record.origin.is_incomplete = true;
    }
    return source_batch_add(batch, &record) && !d->entry->is_truncated &&
           record.origin.native.n <= SOURCE_NATIVE_MAX;
}

static void add_receipts(const struct pulsar_delivery *d, struct source_batch *batch) {
    struct receipt receipt = {.topic_id = d->topic_id};
    for (size_t at = 0; at < d->entry->ids.n; at += sizeof receipt.id) {
        memcpy(&receipt.id, d->entry->ids.p + at, sizeof receipt.id);
        buf_add(source_batch_receipt(batch), &receipt, sizeof receipt);
    }
}

/* Adds the entry's next message to the batch, unless it is a repeat. */
static bool take_message(struct reader *r, int kind, struct pulsar_topic *t,
                         struct source_batch *batch) {
    const struct pulsar_delivery *d = r->current[kind];
    struct pulsar_entry *e = d->entry;
    struct position *p = position_of(r, t);
    struct pulsar_message m = {.topic = t->name, .is_live = kind == LIVE, .entry = e};
    m.member = pulsar_entry_take(e, &m.value);
    bool is_new = d->is_out_of_order || pulsar_cursor_advance(&p->cursor, e), is_retained = false;
    const struct source_config *config = r->client.context->config;
    if (kind == DEAD && config->since != 0 && e->metadata != NULL &&
        e->metadata->publish_time < config->since) {
        p->is_changed |= is_new;
    } else if (is_new && is_unacknowledged(d, e->taken - 1) && !m.member->is_compacted_out) {
        if (!find_schema(r, t, &m))
            return false;
        is_retained = !add_record(r, d, &m, batch) && !(kind == DEAD && config->copies);
        p->is_changed = true;
    }
    if (!d->is_out_of_order) {
        if (is_retained)
            pulsar_cursor_retain(&p->cursor);
        is_retained = pulsar_cursor_is_retained(&p->cursor, pulsar_entry_id(e));
    }
    source_batch_checkpoint(batch, pack_position(r, p));
    if (e->taken < e->count)
        return true;
    if (is_retained)
        t->retained += (uint32_t)(e->ids.n / sizeof(struct pulsar_id));
    else
        add_receipts(d, batch);
    return true;
}

static bool take_messages(struct reader *r, int kind, size_t count, struct source_batch *batch) {
    struct pulsar_consumer *c = &r->consumers[kind];
    struct pulsar_delivery **current = &r->current[kind];
    for (; count > 0 && !source_batch_is_full(batch); count--) {
        if (*current == NULL) {
            *current = pulsar_consumer_take(c, r->chunk_timeout_ms);
            if (*current == NULL)
                break;
            pulsar_entry_unpack((*current)->entry);
        }
        struct pulsar_topic *t = pulsar_consumer_topic(c, (*current)->topic_id);
        if (t != NULL && !take_message(r, kind, t, batch))
            return false;
        if (t == NULL || (*current)->entry->taken == (*current)->entry->count) {
            pulsar_delivery_free(*current);
            *current = NULL;
        }
    }
    return pulsar_consumer_flush(c);
}

static bool poll_consumers(struct reader *r) {
    return pulsar_consumer_poll(&r->consumers[DEAD]) && pulsar_consumer_poll(&r->consumers[LIVE]);
}

static bool wait_for_entries(struct reader *r, const size_t wanted[static KINDS], int wait_ms) {
    struct pollfd fds[KINDS * PULSAR_BROKERS_MAX] = {0};
    nfds_t count = 0;
    for (int kind = 0; kind < KINDS; kind++) {
        if (wanted[kind] == 0)
            continue;
        if (r->current[kind] != NULL || r->consumers[kind].first != NULL)
            return true;
        for (const struct pulsar_connection *p = r->consumers[kind].pool; p != NULL; p = p->next)
            fds[count++] = (struct pollfd){.fd = source_stream_socket(p->stream), .events = POLLIN};
    }
    int64_t start = clock_awake_ms();
    (void)poll(fds, count, wait_ms);
    int64_t waited_ms = clock_awake_ms() - start;
    for (int kind = 0; kind < KINDS; kind++)
        if (wanted[kind] > 0)
            r->consumers[kind].idle_ms += waited_ms < wait_ms ? waited_ms : wait_ms;
    return poll_consumers(r);
}

bool pulsar_receive(void *reader, struct source_demand demand, int wait_ms,
                    struct source_batch *batch) {
    struct reader *r = reader;
    const size_t wanted[KINDS] = {[DEAD] = demand.dead, [LIVE] = demand.live};
    for (int kind = 0; kind < KINDS; kind++)
        r->consumers[kind].has_demand = wanted[kind] > 0;
    if (!poll_consumers(r) || !wait_for_entries(r, wanted, wait_ms))
        return false;
    for (int kind = 0; kind < KINDS; kind++)
        if (!take_messages(r, kind, wanted[kind], batch))
            return false;
    store_positions(r, batch);
    if (clock_awake_ms() >= r->prune_at)
        prune_positions(r, batch);
    return true;
}

/* -- acknowledging --------------------------------------------------------------------------- */

/* Consumes a run of receipts of one topic. */
static void acknowledge_run(struct reader *r, struct span *receipts) {
    Pw__EntryId ids[IDS_PER_ACK], *list[IDS_PER_ACK];
    Pw__Ack ack = PW(ack, .ids = list);
    for (struct receipt next; receipts->n > 0 && ack.n_ids < IDS_PER_ACK; ack.n_ids++) {
        memcpy(&next, receipts->p, sizeof next);
        if (ack.n_ids > 0 && next.topic_id != ack.consumer)
            break;
        *receipts = span_of(receipts->p + sizeof next, receipts->n - sizeof next);
        ack.consumer = next.topic_id;
        ids[ack.n_ids] =
            (Pw__EntryId)PW(entry_id, .ledger = next.id.ledger, .entry = next.id.entry);
        list[ack.n_ids] = &ids[ack.n_ids];
    }
    for (int kind = 0; kind < KINDS; kind++) {
        const struct pulsar_topic *t = pulsar_consumer_topic(&r->consumers[kind], ack.consumer);
        if (t != NULL)
            pulsar_write(t->connection, PW_COMMAND(.ack = &ack));
    }
}

bool pulsar_acknowledge(void *reader, struct span receipt) {
    struct reader *r = reader;
    while (receipt.n > 0)
        acknowledge_run(r, &receipt);
    return pulsar_consumer_flush(&r->consumers[DEAD]) && pulsar_consumer_flush(&r->consumers[LIVE]);
}

/* -- life cycle ------------------------------------------------------------------------------ */

void pulsar_progress(void *reader, struct source_progress *ret) {
    const struct reader *r = reader;
    *ret = (struct source_progress){0};
    bool is_partial = false;
    for (const struct pulsar_consumer *c = r->consumers; c < r->consumers + KINDS; c++) {
        for (size_t i = 0; i < c->topic_count; i++) {
            const struct pulsar_topic *t = &c->topics[i];
            is_partial |= t->backlog < 0;
            ret->is_stalled |= c == &r->consumers[DEAD] && t->error[0] != '\0';
            if (t->backlog > t->retained)
                ret->lag += t->backlog - t->retained;
            if (t->error[0] != '\0')
                snprintf(ret->warning, sizeof ret->warning, "cannot subscribe to %.200s: %s",
                         t->name, t->error);
            else if (t->retained > 0 && t->backlog != 0 && ret->warning[0] == '\0')
                snprintf(ret->warning, sizeof ret->warning,
                         "messages that are too large to store remain unacknowledged in %.200s",
                         t->name);
        }
        if (c->warning[0] != '\0')
            memcpy(ret->warning, c->warning, sizeof ret->warning);
    }
    /* The backlogs are not refreshed while an inbox is full. */
    int64_t buffered = (int64_t)(r->consumers[DEAD].inbox_count + r->consumers[LIVE].inbox_count);
    if (ret->lag < buffered)
        ret->lag = buffered;
    if (is_partial && ret->lag == 0)
        ret->lag = -1;
}

void pulsar_list_queues(void *reader, struct source_queues *list) {
    const struct pulsar_consumer *c = &((const struct reader *)reader)->consumers[DEAD];
    for (size_t i = 0; i < c->topic_count; i++) {
        const struct pulsar_topic *t = &c->topics[i];
        struct span name = span_str(t->name);
        (void)pulsar_remove_partition(&name);
        source_queues_add(list, name, t->is_ready, t->error);
    }
}

void *pulsar_reader_open(struct source_context *context, const struct source_position *positions,
                         size_t count) {
    struct reader *r = mem_alloc(sizeof *r);
    buf_init(&r->packed_cursor, SOURCE_IDENTITY_MAX);
    pulsar_converter_init(&r->converter);
    r->consumers[DEAD].client = r->consumers[LIVE].client = &r->client;
    r->consumers[LIVE].is_live = true;
    r->consumers[DEAD].position_of = context->config->copies ? last_entry_of : NULL;
    r->consumers[DEAD].owner = r;
    r->chunk_timeout_ms = pulsar_chunk_timeout_ms(context->config);
    char subscription[PULSAR_NAME_SIZE];
    pulsar_own_subscription(context->config, subscription);
    r->position_seed = hash64(span_str(subscription), hash64(span_str(context->config->url), 0));
    for (size_t i = 0; i < count; i++)
        if (positions[i].name.n == sizeof r->positions->name)
            position_named(r, positions[i].name.p)->cursor =
                pulsar_cursor_unpack(positions[i].value);
    if (pulsar_client_init(&r->client, context) && poll_consumers(r))
        return r;
    pulsar_reader_close(r);
    return NULL;
}

void pulsar_reader_close(void *reader) {
    struct reader *r = reader;
    for (int kind = 0; kind < KINDS; kind++) {
        pulsar_delivery_free(r->current[kind]);
        pulsar_consumer_release(&r->consumers[kind]);
    }
    for (size_t i = 0; i < CACHED_SCHEMAS; i++)
        pw_free(r->schemas[i].schema);
    pulsar_client_release(&r->client);
    pulsar_converter_release(&r->converter);
    free(r->positions);
    buf_release(&r->packed_cursor);
    free(r);
}
