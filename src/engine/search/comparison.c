#include "engine/search/comparison.h"

#include "base/mem.h"
#include "engine/dead_letters/envelopes.h"
#include "engine/engine_int.h"
#include "engine/mask_scope.h"
#include "engine/masking.h"
#include "engine/sources/schemas.h"
#include "log/log_fetch.h"

#include <stdlib.h>
#include <sys/param.h>

enum {
    SIDE_BYTES_MAX = LIMIT_WALK_BYTES, /* of the records that are read for one side */
    RECORD_BYTES_MAX = 2 * MASK_PAYLOAD_BYTES,
    LOOKS_MAX = 5000,    /* succeeded messages that are considered in each direction */
    EVENTS_READ_MAX = 4, /* of one history, to find the worker */
};

enum part { PART_MESSAGE, PART_SHARED_PAYLOAD, PART_COUNT };

struct positions {
    uint64_t parts[PART_COUNT], last_event; /* 0: none */
};

struct item {
    uint64_t id;
    uint32_t payload_bytes;
    struct positions positions;
    size_t bytes[PART_COUNT];
    bool wants_content, wants_worker;
    /* -- read from the log; the spans point into `content` and `names` */
    bool has_content;
    struct record_message stored;
    struct span worker, version;
    char *content, *names;
    /* -- from the engine */
    struct mask mask;
    struct payload_codec codec;
    char *schema; /* NULL if the codec borrows that of an earlier item */
};

struct sample {
    struct item *items; /* the newest first */
    size_t count, bytes;
};

struct comparison {
    struct sample sides[SAMPLE_SIDES];
    int64_t first_death, last_death; /* of the items that want their worker */
    struct log_fetch *fetch;
};

/* -- choosing -------------------------------------------------------------------------------- */

static struct positions positions_of(const struct engine *e, const struct slot *s) {
    const struct extra *x = slot_extra(&e->st, s);
    return (struct positions){
        .parts = {slot_position(s), s->is_shared ? slot_shared_payload(&e->st, s)->position : 0},
        .last_event = x->error ? x->error : x->history};
}

static struct item *add_item(const struct engine *e, struct sample *sample, const struct slot *s) {
    struct item *item = &sample->items[sample->count++];
    item->id = s->id;
    item->payload_bytes = s->payload_bytes;
    item->positions = positions_of(e, s);
    item->bytes[PART_MESSAGE] = slot_record_bytes(s);
    if (s->is_shared)
        item->bytes[PART_SHARED_PAYLOAD] = slot_shared_payload(&e->st, s)->record_bytes;
    const size_t bytes = item->bytes[PART_MESSAGE] + item->bytes[PART_SHARED_PAYLOAD];
    item->wants_content = bytes <= RECORD_BYTES_MAX && sample->bytes < SIDE_BYTES_MAX &&
                          MAX(item->positions.parts[PART_MESSAGE],
                              item->positions.parts[PART_SHARED_PAYLOAD]) < log_durable(e->log);
    sample->bytes += item->wants_content ? bytes : 0;
    return item;
}

static int compare_descending(const void *a, const void *b) {
    const uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x < y) - (x > y);
}

static void choose_letters(struct comparison *c, struct engine *e, int64_t now, uint64_t cause,
                           struct span permitted, int64_t workers_since) {
    char text[sizeof "group:" + GROUP_KEY_SIZE] = "group:";
    group_key_write(cause, text + strlen(text));
    struct filter *filter =
        filter_parse(span_str(text), FILTER_LETTERS, now, &(struct filter_error){0});
    const struct letter_query query = {
        .permitted = permitted, .filter = filter, .limit = DIFFERENCES_LETTERS_MAX};
    uint64_t ids[DIFFERENCES_LETTERS_MAX];
    struct letter_page page;
    engine_letters(e, now, &query, ids, &page);
    filter_free(filter);
    qsort(ids, page.n, sizeof *ids, compare_descending);
    for (size_t i = 0; i < page.n; i++) {
        const struct slot *s = slot_at(&e->st, slot_find(&e->st, ids[i]));
        struct item *item = add_item(e, &c->sides[SAMPLE_LETTERS], s);
        const int64_t died_at = slot_letter(&e->st, s)->died_at;
        item->wants_worker =
            died_at >= workers_since && item->positions.last_event < log_durable(e->log);
        if (item->wants_worker) {
            c->first_death = MIN(c->first_death, died_at);
            c->last_death = MAX(c->last_death, died_at);
        }
    }
}

/* Walks through a queue's succeeded messages in order of arrival. */
struct cursor {
    const struct engine_state *st;
    const struct queue *queue;
    bool is_forward;
    uint64_t arrival;
    unsigned looks;
};

static const struct slot *neighbor_in(const struct cursor *k, enum set set) {
    const uint32_t i =
        (k->is_forward ? set_after : set_before)(k->st, k->queue, set, 0, k->arrival);
    return i != 0 ? slot_at(k->st, i) : NULL;
}

/* Skips messages that were redriven: they resemble the letters. NULL at the end. */
static const struct slot *next_success(struct cursor *k) {
    while (k->looks++ < LOOKS_MAX) {
        const struct slot *s = neighbor_in(k, SET_SUCCEEDED), *kept = neighbor_in(k, SET_KEPT);
        if (s == NULL ||
            (kept != NULL && (slot_arrival(k->st, kept) < slot_arrival(k->st, s)) == k->is_forward))
            s = kept;
        if (s == NULL)
            return NULL;
        k->arrival = slot_arrival(k->st, s);
        if (slot_letter(k->st, s) == NULL)
            return s;
    }
    return NULL;
}

/* Takes the successes that arrived just before each letter, so that a field which changes over time is alike on both
 * sides. Later ones, which may have met a fix, only fill the sample. */
static void choose_successes(struct comparison *c, const struct engine *e, const struct queue *q) {
    const struct sample *letters = &c->sides[SAMPLE_LETTERS];
    struct sample *sample = &c->sides[SAMPLE_SUCCESSES];
    struct cursor k = {.st = &e->st, .queue = q, .arrival = LIMIT_ID};
    const struct slot *s;
    for (size_t i = 0; i < letters->count; i++) {
        const size_t quota = DIFFERENCES_SUCCESSES_MAX * (i + 1) / letters->count;
        k.arrival = MIN(k.arrival, letters->items[i].id);
        while (sample->count < quota && (s = next_success(&k)) != NULL)
            (void)add_item(e, sample, s);
    }
    size_t taken = sample->count; /* this pass meets them in reverse */
    k = (struct cursor){.st = &e->st, .queue = q, .is_forward = true, .arrival = k.arrival - 1};
    while (sample->count < DIFFERENCES_SUCCESSES_MAX && (s = next_success(&k)) != NULL) {
        if (taken > 0 && sample->items[taken - 1].id == s->id)
            taken--;
        else
            (void)add_item(e, sample, s);
    }
}

struct comparison *comparison_new(struct engine *e, int64_t now, uint64_t cause,
                                  struct span permitted, int64_t workers_since) {
    struct comparison *c = mem_alloc(sizeof *c);
    c->sides[SAMPLE_LETTERS].items = mem_alloc(DIFFERENCES_LETTERS_MAX * sizeof(struct item));
    c->sides[SAMPLE_SUCCESSES].items = mem_alloc(DIFFERENCES_SUCCESSES_MAX * sizeof(struct item));
    c->first_death = INT64_MAX;
    c->last_death = INT64_MIN;
    c->fetch = log_fetch_new(e->log);
    choose_letters(c, e, now, cause, permitted, workers_since);
    if (c->sides[SAMPLE_LETTERS].count == 0)
        return c;
    const struct queue *q =
        queue_by_name(&e->st, group_owner(&e->st, cause_primary(&e->st, cause)));
    if (q != NULL)
        choose_successes(c, e, q);
    return c;
}

void comparison_free(struct comparison *c) {
    for (struct sample *side = c->sides; side < c->sides + SAMPLE_SIDES; side++) {
        for (struct item *item = side->items; item < side->items + side->count; item++) {
            free(item->content);
            free(item->names);
            free(item->schema);
            mask_release(&item->mask);
        }
        free(side->items);
    }
    log_fetch_free(c->fetch);
    free(c);
}

bool comparison_worker_period(const struct comparison *c, int64_t *ret_from, int64_t *ret_to) {
    if (c->first_death > c->last_death)
        return false;
    *ret_from = c->first_death;
    *ret_to = c->last_death;
    return true;
}

/* -- reading --------------------------------------------------------------------------------- */

static void read_content(struct log_fetch *fetch, struct item *item) {
    struct log_request parts[PART_COUNT];
    for (enum part p = 0; p < PART_COUNT; p++)
        parts[p] =
            (struct log_request){.position = item->positions.parts[p], .bytes = item->bytes[p]};
    log_fetch_read(fetch, parts, PART_COUNT);
    const struct log_request *shared = &parts[PART_SHARED_PAYLOAD];
    const struct log_record *message = &parts[PART_MESSAGE].record;
    if (message->type != RECORD_MESSAGE || (shared->position != 0 && shared->record.type == 0))
        return;
    struct span copies[] = {message->meta, message->data, shared->record.data};
    item->content = spans_keep(copies, sizeof copies / sizeof *copies);
    item->has_content = record_message_get(copies[0], copies[1], &item->stored) == OK;
    if (shared->position != 0)
        item->stored.payload = copies[2];
}

/* A failure names its worker, or else the claim of the same attempt does. */
static void read_worker(struct log_fetch *fetch, struct item *item) {
    struct record_event event = {.previous = item->positions.last_event};
    for (unsigned i = 0; i < EVENTS_READ_MAX && event.previous != 0; i++) {
        const uint32_t attempt = event.attempt;
        struct log_request request = {.position = event.previous};
        size_t bytes;
        log_fetch_read(fetch, &request, 1);
        if (request.record.type == 0 || event_of_record(&request.record, &event, &bytes) != OK ||
            (i > 0 && event.attempt != attempt))
            return;
        if (event.worker.n + event.worker_version.n > 0) {
            struct span names[] = {event.worker, event.worker_version};
            item->names = spans_keep(names, 2);
            item->worker = names[0];
            item->version = names[1];
            return;
        }
    }
}

void comparison_read(struct comparison *c) {
    for (struct sample *side = c->sides; side < c->sides + SAMPLE_SIDES; side++) {
        for (struct item *item = side->items; item < side->items + side->count; item++) {
            if (item->wants_content)
                read_content(c->fetch, item);
            if (item->wants_worker)
                read_worker(c->fetch, item);
        }
    }
    log_fetch_pause(c->fetch);
}

/* -- masks and schemas ----------------------------------------------------------------------- */

/* `previous` is the last schema that was copied. Most messages of a queue share one. */
static void prepare_item(struct engine *e, struct item *item, struct span *previous) {
    const uint32_t i = slot_find(&e->st, item->id);
    const struct slot *s = i != 0 ? slot_at(&e->st, i) : NULL;
    const struct positions current = s != NULL ? positions_of(e, s) : (struct positions){0};
    if (s == NULL || memcmp(&current, &item->positions, sizeof current) != 0) {
        item->has_content = false;
        item->worker = item->version = (struct span){0};
    }
    if (!item->has_content)
        return;
    const struct message_view m = mask_view_of(e, s, &item->stored);
    item->mask = mask_compile(e, &m);
    item->codec = engine_codec(e, &m);
    if (!span_equal(item->codec.schema, *previous)) {
        *previous = item->codec.schema;
        item->schema = spans_keep(previous, 1);
    }
    item->codec.schema = *previous;
}

void comparison_prepare(struct comparison *c, struct engine *e) {
    struct span schema = {0};
    for (struct sample *side = c->sides; side < c->sides + SAMPLE_SIDES; side++)
        for (size_t i = 0; i < side->count; i++)
            prepare_item(e, &side->items[i], &schema);
}

/* -- parsing --------------------------------------------------------------------------------- */

struct parser {
    struct message_reader reader;
    struct payload_decoder decoder;
    struct buf headers;
};

static void parse_item(struct parser *p, const struct item *item, enum sample_side side,
                       struct differences *d) {
    struct message_view m = {
        .id = item->id, .worker = item->worker, .worker_version = item->version};
    if (item->has_content && item->stored.is_emptied)
        return; /* its size is lost too */
    if (!item->has_content || !differences_wants_content(d)) {
        differences_add(d, side, &m, item->payload_bytes, NULL);
        return;
    }
    struct decoded_payload decoded;
    view_set_record(&m, &item->stored);
    m.headers = view_headers(&m, &p->headers);
    if (message_decode(&p->decoder, &item->codec, &m, &decoded))
        m.decoded = &decoded;
    reader_open(&p->reader, &m, &item->mask);
    differences_add(d, side, &m, item->payload_bytes, &p->reader);
}

void comparison_parse(struct comparison *c, struct differences *d) {
    struct parser p = {.headers.max = SIZE_MAX};
    for (size_t i = 0; i < MAX(DIFFERENCES_LETTERS_MAX, DIFFERENCES_SUCCESSES_MAX); i++)
        for (enum sample_side side = 0; side < SAMPLE_SIDES; side++)
            if (i < c->sides[side].count)
                parse_item(&p, &c->sides[side].items[i], side, d);
    reader_release(&p.reader);
    payload_decoder_release(&p.decoder);
    buf_release(&p.headers);
}
