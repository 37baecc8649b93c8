#include "engine/inspect/search/scan.h"

#include "base/hash.h"
#include "base/mem.h"
#include "engine/inspect/masking.h"
#include "engine/inspect/message_views.h"
#include "engine/inspect/schemas.h"
#include "engine/scan.h"
#include "engine/store/envelopes.h"
#include "engine/store/read.h"
#include "log/log_fetch.h"
#include "model/filter/filter_message.h"

#include <stdlib.h>
#include <sys/param.h>

enum {
    /* Batches grow, because a search often ends after a few messages. */
    BATCH_FIRST = 32,
    BATCH_GROWTH = 8,
    BATCH_MAX = LIMIT_BATCH,
    /* Messages that are read together: few enough to stay in the processor's cache. */
    CHUNK_MAX = 64,
    CHUNK_BYTES = 256 * 1024,
    MISSES_MAX =
        64, /* messages that arrived after their batch was listed, before it is listed anew */
    CONTEXTS_MAX = 256,
};

enum part { PART_MESSAGE, PART_SHARED_PAYLOAD, PART_ERROR, PART_COUNT };

struct item {
    uint64_t id;
    uint64_t positions[PART_COUNT]; /* 0: not needed */
    uint32_t sizes[PART_COUNT];     /* 0: not known */
    uint64_t queues[2];             /* numbers of its queue and its source */
    bool has_result;
    struct scan_result result;
};

/* The inputs of a message's view that only the engine knows. */
struct context {
    struct buf key; /* everything that they depend on */
    uint64_t hash;
    struct mask mask;
    struct payload_codec codec;
    struct buf schema;
};

struct scan {
    const struct filter *filter;
    bool needs_error, needs_headers, needs_payload;
    struct log_fetch *fetch;
    struct item *items;
    size_t capacity, count, bytes;
    size_t next, misses; /* of scan_take */
    bool is_pending;
    struct context *contexts[CONTEXTS_MAX];
    size_t context_count;
    struct buf key, headers;
    struct message_reader reader;
    struct payload_decoder decoder;
};

struct scan *scan_new(void) {
    struct scan *s = mem_alloc(sizeof *s);
    s->key.max = s->headers.max = SIZE_MAX;
    return s;
}

void scan_free(struct scan *s) {
    if (s == NULL)
        return;
    for (size_t i = 0; i < s->context_count; i++) {
        buf_release(&s->contexts[i]->key);
        buf_release(&s->contexts[i]->schema);
        mask_release(&s->contexts[i]->mask);
        free(s->contexts[i]);
    }
    if (s->fetch != NULL)
        log_fetch_free(s->fetch);
    free(s->items);
    buf_release(&s->key);
    buf_release(&s->headers);
    reader_release(&s->reader);
    payload_decoder_release(&s->decoder);
    free(s);
}

size_t scan_pending(const struct scan *s) {
    return s != NULL && s->is_pending ? s->count : 0;
}

/* -- contexts -------------------------------------------------------------------------------- */

static void add_part(struct buf *key, struct span part) {
    buf_add(key, &part.n, sizeof part.n);
    buf_add_span(key, part);
}

/* Returns NULL if it is not known yet. Leaves the key in s->key. */
static const struct context *find_context(struct scan *s, const struct item *item,
                                          const struct message_view *m) {
    buf_clear(&s->key);
    buf_add(&s->key, item->queues, sizeof item->queues);
    buf_add(&s->key, &m->failed_in, sizeof m->failed_in);
    add_part(&s->key, m->origin);
    add_part(&s->key, m->first_origin);
    add_part(&s->key, m->trail);
    if (m->origin.n > 0 || m->trail.n > 0) {
        struct envelope v;
        for (unsigned i = 0, n = envelope_unpack(m->envelope, &v) == OK ? v.death_count : 0; i < n;
             i++)
            add_part(&s->key, v.deaths[i].queue);
    }
    if (m->provenance.n > 0)
        add_part(&s->key, span_str(payload_frame_of(m->payload, m->envelope).schema_id));
    const uint64_t hash = hash64(buf_span(&s->key), 0);
    for (size_t i = 0; i < s->context_count; i++)
        if (s->contexts[i]->hash == hash &&
            span_equal(buf_span(&s->contexts[i]->key), buf_span(&s->key)))
            return s->contexts[i];
    return NULL;
}

static struct item item_of(const struct scan *s, const struct engine *e, const struct slot *slot) {
    const struct queue *source = queue_by_name(&e->st, slot_source(&e->st, slot));
    struct item item = {
        .id = slot->id,
        .positions[PART_MESSAGE] = slot_position(slot),
        .sizes[PART_MESSAGE] = (uint32_t)slot_record_bytes(slot),
        .queues = {queue_at(&e->st, slot->queue)->number, source ? source->number : 0}};
    if (slot->is_shared) {
        item.positions[PART_SHARED_PAYLOAD] = slot_shared_payload(&e->st, slot)->position;
        item.sizes[PART_SHARED_PAYLOAD] = (uint32_t)slot_shared_payload(&e->st, slot)->record_bytes;
    }
    if (s->needs_error)
        item.positions[PART_ERROR] = slot_extra(&e->st, slot)->error;
    return item;
}

void scan_learn(struct scan *s, struct engine *e, const struct slot *slot,
                const struct message_view *m) {
    const struct item item = item_of(s, e, slot);
    if (s->filter == NULL || s->context_count == CONTEXTS_MAX || find_context(s, &item, m) != NULL)
        return;
    struct context *c = s->contexts[s->context_count++] = mem_alloc(sizeof *c);
    c->key.max = c->schema.max = SIZE_MAX;
    buf_add_span(&c->key, buf_span(&s->key));
    c->hash = hash64(buf_span(&c->key), 0);
    c->mask = mask_compile(e, m);
    c->codec = engine_codec(e, m);
    buf_add_span(&c->schema, c->codec.schema);
    c->codec.schema = buf_span(&c->schema);
}

/* -- batches --------------------------------------------------------------------------------- */

static bool is_scanned(enum filter_word word) {
    return word >= WORD_ENQUEUED && word <= WORD_PAYLOAD && word != WORD_WORKER;
}

static bool can_read(const struct engine *e, const struct slot *slot, const struct item *item) {
    for (enum part p = 0; p < PART_COUNT; p++)
        if (item->positions[p] >= log_durable(e->log))
            return false;
    return slot->payload_bytes <= LIMIT_PAYLOAD_ESCAPED;
}

static void set_filter(struct scan *s, const struct filter *filter) {
    for (enum filter_word w = 0; w < WORD_COUNT_ALL; w++)
        if (is_scanned(w) && filter_has(filter, w) && !filter_has_death_id(filter))
            s->filter = filter;
    s->needs_payload = filter_has(filter, WORD_TEXT) || filter_has(filter, WORD_PAYLOAD);
    s->needs_error = filter_has(filter, WORD_TEXT) || filter_has(filter, WORD_MESSAGE) ||
                     filter_has(filter, WORD_ROOT_CLASS);
    s->needs_headers = filter_has(filter, WORD_HEADER) || filter_has(filter, WORD_TRACE);
}

enum scan_answer scan_take(struct scan *s, const struct engine *e, const struct filter *filter,
                           const struct slot *slot, struct scan_result *ret) {
    if (s->filter == NULL)
        set_filter(s, filter);
    const struct item current = item_of(s, e, slot);
    if (s->filter == NULL || !can_read(e, slot, &current))
        return SCAN_READ_NOW;
    size_t i = s->next > 0 ? s->next - 1 : 0; /* the last one is taken again after a prefetch */
    while (i < s->count && s->items[i].id != slot->id)
        i++;
    if (i == s->count)
        return s->next == s->count || ++s->misses > MISSES_MAX ? SCAN_NEEDS_BATCH : SCAN_READ_NOW;
    const struct item *item = &s->items[i];
    s->next = i + 1;
    *ret = item->result;
    return item->has_result &&
                   memcmp(item->positions, current.positions, sizeof item->positions) == 0
               ? SCAN_HAS_RESULT
               : SCAN_READ_NOW;
}

size_t scan_begin_batch(struct scan *s, const struct engine *e, size_t count_max) {
    if (s->fetch == NULL)
        s->fetch = log_fetch_new(e->log);
    s->capacity = s->capacity == 0 ? BATCH_FIRST : MIN(s->capacity * BATCH_GROWTH, BATCH_MAX);
    if (count_max > 0)
        s->capacity = MIN(s->capacity, count_max);
    s->items = mem_grow(s->items, s->capacity * sizeof *s->items);
    s->count = s->next = s->misses = s->bytes = 0;
    s->is_pending = true;
    return s->capacity;
}

bool scan_add(struct scan *s, const struct engine *e, const struct slot *slot) {
    const struct item item = item_of(s, e, slot);
    if (can_read(e, slot, &item)) {
        s->items[s->count++] = item;
        s->bytes += item.sizes[PART_MESSAGE] + item.sizes[PART_SHARED_PAYLOAD];
    }
    return s->count < s->capacity && s->bytes < LIMIT_WALK_BYTES;
}

/* -- the other thread ------------------------------------------------------------------------ */

/* False if a record is missing or belongs to another message. */
static bool view_records(const struct item *item, const struct log_request *parts,
                         struct message_view *ret) {
    for (enum part p = 0; p < PART_COUNT; p++)
        if (parts[p].position != 0 && parts[p].record.type == 0)
            return false;
    const struct log_record *head = &parts[PART_MESSAGE].record;
    struct record_message stored;
    if (head->type != RECORD_MESSAGE || record_message_get(head->meta, head->data, &stored) != OK ||
        stored.id != item->id)
        return false;
    if (parts[PART_SHARED_PAYLOAD].position != 0)
        stored.payload = parts[PART_SHARED_PAYLOAD].record.data;
    *ret = (struct message_view){0};
    view_set_record(ret, &stored);
    if (parts[PART_ERROR].position == 0)
        return true;
    struct record_event event;
    size_t bytes;
    if (event_of_record(&parts[PART_ERROR].record, &event, &bytes) != OK)
        return false;
    view_set_error(ret, &event);
    return true;
}

struct asking {
    struct scan *scan;
    const struct message_view *message;
    struct scan_result *result;
};

static enum verdict ask(void *ctx, const struct filter_term *t) {
    const struct asking *v = ctx;
    if (!is_scanned(t->word))
        return VERDICT_MAYBE;
    const enum verdict verdict = term_ask_message(t, v->message, &v->scan->reader);
    const uint64_t bit = UINT64_C(1) << filter_term_index(v->scan->filter, t);
    v->result->asked |= bit;
    v->result->yes |= verdict == VERDICT_YES ? bit : 0;
    v->result->no |= verdict == VERDICT_NO ? bit : 0;
    return verdict;
}

static void evaluate(struct scan *s, struct item *item, const struct log_request *parts) {
    struct message_view m;
    const struct context *c = view_records(item, parts, &m) ? find_context(s, item, &m) : NULL;
    if (c == NULL)
        return;
    if (s->needs_headers)
        m.headers = view_headers(&m, &s->headers);
    item->result.read_bytes = view_read_bytes(&m);
    struct decoded_payload decoded;
    if ((s->needs_payload || c->mask.payload.count > 0) &&
        message_decode(&s->decoder, &c->codec, &m, &decoded))
        m.decoded = &decoded;
    reader_open(&s->reader, &m, &c->mask);
    (void)filter_eval(s->filter, ask, &(struct asking){s, &m, &item->result});
    item->has_result = true;
}

/* Returns the number of items that it took. */
static size_t run_chunk(struct scan *s, struct item **items, size_t count) {
    struct log_request requests[CHUNK_MAX][PART_COUNT];
    size_t n = 0;
    for (size_t bytes = 0; n < MIN(count, CHUNK_MAX) && bytes < CHUNK_BYTES; n++) {
        for (enum part p = 0; p < PART_COUNT; p++) {
            requests[n][p].position = items[n]->positions[p];
            requests[n][p].bytes = items[n]->sizes[p];
            bytes += items[n]->sizes[p];
        }
    }
    log_fetch_read(s->fetch, requests[0], n * PART_COUNT);
    for (size_t i = 0; i < n; i++)
        evaluate(s, items[i], requests[i]);
    return n;
}

static int compare_positions(const void *a, const void *b) {
    const uint64_t x = (*(struct item *const *)a)->positions[PART_MESSAGE],
                   y = (*(struct item *const *)b)->positions[PART_MESSAGE];
    return (x > y) - (x < y);
}

void scan_run(struct scan *s) {
    struct item *by_position[BATCH_MAX] = {0};
    for (size_t i = 0; i < s->count; i++)
        by_position[i] = &s->items[i];
    qsort(by_position, s->count, sizeof(struct item *), compare_positions);
    for (size_t i = 0; i < s->count;)
        i += run_chunk(s, by_position + i, s->count - i);
    log_fetch_pause(s->fetch);
    reader_close(&s->reader);
    s->is_pending = false;
}
