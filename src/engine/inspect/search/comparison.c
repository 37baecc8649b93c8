#include "engine/comparison.h"
#include "base/hash.h"
#include "base/json_member.h"
#include "base/mem.h"
#include "engine/inspect/causes/cause_letters.h"
#include "engine/inspect/causes/retry_views.h"
#include "engine/inspect/handlers.h"
#include "engine/inspect/mask_scope.h"
#include "engine/inspect/masking.h"
#include "engine/inspect/schemas.h"
#include "engine/inspect/search/comparison_basis.h"
#include "engine/inspect/search/neighbors.h"
#include "engine/letters.h"
#include "engine/sources.h"
#include "engine/store/context.h"
#include "engine/store/envelopes.h"
#include "engine/store/read.h"
#include "log/log_fetch.h"
#include "model/dialect/mapping.h"

#include <stdlib.h>
#include <sys/param.h>

enum {
    SIDE_BYTES_MAX = LIMIT_WALK_BYTES, /* of the records that are read for one side */
    RECORD_BYTES_MAX = 2 * MASK_PAYLOAD_BYTES,
    LOOKS_MAX = 5000,    /* succeeded messages that are considered in each direction */
    EVENTS_READ_MAX = 5, /* of one history, to find the worker */
    /* The letters of any cause whose offsets are read, after and up to the cause's newest one. */
    LATER_FAILURES_MAX = 500,
    EARLIER_FAILURES_MAX = 2000,
    FAILURE_BYTES_MAX = 32 * 1024 * 1024, /* in each direction */
    NEIGHBORS_MIN = 5,
    PERIOD_MARGIN_MS = 3600000, /* around the failures, or half of their period if that is longer */
};

enum part { PART_MESSAGE, PART_SHARED_PAYLOAD, PART_COUNT };

struct positions {
    uint64_t parts[PART_COUNT], last_event; /* 0: none */
};

struct item {
    uint64_t id, group_key;
    uint32_t payload_bytes;
    int64_t failed_at; /* for the first time; only on the side of the letters */
    struct positions positions;
    size_t bytes[PART_COUNT];
    bool wants_content, wants_worker, has_history;
    /* -- read from the log; the spans point into `content`, `failure_texts` and `claim_texts` */
    bool has_content;
    struct record_message stored;
    struct record_event failure, claim;
    char *content, *failure_texts, *claim_texts;
    /* -- from the engine */
    bool has_changed; /* since it was chosen, so it does not count */
    struct mask mask;
    struct payload_codec codec;
    char *schema; /* NULL if the codec borrows that of an earlier item */
};

struct sample {
    struct item *items; /* the newest first */
    size_t count, bytes;
};

struct failure_record {
    uint64_t id, position;
    size_t bytes;
};

struct comparison {
    struct sample sides[SAMPLE_SIDES];
    enum baseline baseline;
    struct buf failures; /* struct failure_record, if the queue is a source */
    bool has_oldest_failure;
    struct neighbors *neighbors;
    struct span schema; /* the last one that was copied; most messages of a queue share it */
    int64_t first_death, last_death; /* of the items that want their worker */
    struct json *mapping; /* a copy of that of a letter's source or error queue, or NULL */
    struct log_fetch *fetch;
    struct comparison_basis basis;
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
    const struct letter *l = slot_letter(&e->st, s);
    item->id = s->id;
    item->group_key = l != NULL && l->group != 0 ? group_at(&e->st, l->group)->image.key : 0;
    item->payload_bytes = s->payload_bytes;
    item->positions = positions_of(e, s);
    item->bytes[PART_MESSAGE] = slot_record_bytes(s);
    if (s->is_shared)
        item->bytes[PART_SHARED_PAYLOAD] = slot_shared_payload(&e->st, s)->record_bytes;
    const size_t bytes = item->bytes[PART_MESSAGE] + item->bytes[PART_SHARED_PAYLOAD];
    item->wants_content = bytes <= RECORD_BYTES_MAX && sample->bytes < SIDE_BYTES_MAX &&
                          MAX(item->positions.parts[PART_MESSAGE],
                              item->positions.parts[PART_SHARED_PAYLOAD]) < log_durable(e->log);
    item->has_history = item->positions.last_event < log_durable(e->log);
    sample->bytes += item->wants_content ? bytes : 0;
    return item;
}

static int compare_descending(const void *a, const void *b) {
    const uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x < y) - (x > y);
}

/* Finds the newest letters of the cause, or else of all others, and sorts their ids in descending order. Returns their count. */
static size_t find_letters(struct engine *e, int64_t now, uint64_t cause, bool is_negated,
                           struct letter_query query, uint64_t *ret_ids) {
    char text[sizeof "-group:" + GROUP_KEY_SIZE] = "-group:";
    group_key_write(cause, text + strlen(text));
    struct filter *filter =
        filter_parse(span_str(text + !is_negated), FILTER_LETTERS, now, &(struct filter_error){0});
    query.filter = filter;
    query.cause = is_negated ? 0 : cause;
    struct letter_page page;
    engine_letters(e, now, &query, ret_ids, &page);
    filter_free(filter);
    qsort(ret_ids, page.n, sizeof *ret_ids, compare_descending);
    return page.n;
}

/* Successes are only kept for a time, so an older failure has none of its own time left. */
static bool has_contemporaries(const struct queue *owner, int64_t failed_at, int64_t now) {
    return owner != NULL && now - failed_at <= owner->effective.base.keep_succeeded_ms;
}

/* A redrive keeps the time of the first failure. */
static int64_t failure_time(const struct engine_state *st, const struct slot *s) {
    const struct letter *l = slot_letter(st, s);
    const int64_t first = slot_extra(st, s)->first_failed_at;
    return first != 0 ? first : l != NULL ? l->died_at : (int64_t)s->updated_at;
}

/* The newest dead and retrying messages of the cause, in descending order. */
static size_t find_failed(struct engine *e, int64_t now, uint64_t cause, struct span permitted,
                          uint64_t ret_ids[static 2 * DIFFERENCES_LETTERS_MAX]) {
    const struct letter_query query = {.permitted = permitted, .limit = DIFFERENCES_LETTERS_MAX};
    size_t count = find_letters(e, now, cause, false, query, ret_ids);
    const struct retry_cause *retries = retry_cause_by_key(&e->st, cause);
    if (retries != NULL)
        count += retrying_sample(e, retries, ret_ids + count, DIFFERENCES_LETTERS_MAX);
    qsort(ret_ids, count, sizeof *ret_ids, compare_descending);
    return MIN(count, DIFFERENCES_LETTERS_MAX);
}

/* If the queue has successes and some of the messages have contemporaries, only those are taken. Returns true if they were. */
static bool choose_letters(struct comparison *c, struct engine *e, int64_t now,
                           const struct queue *owner, const uint64_t *ids, size_t count,
                           int64_t workers_since) {
    bool has_recent = false;
    for (size_t i = 0; i < count && owner != NULL && queue_has_successes(owner); i++)
        has_recent |= has_contemporaries(
            owner, failure_time(&e->st, slot_at(&e->st, slot_find(&e->st, ids[i]))), now);
    for (size_t i = 0; i < count; i++) {
        const struct slot *s = slot_at(&e->st, slot_find(&e->st, ids[i]));
        const int64_t failed_at = failure_time(&e->st, s);
        if (has_recent && !has_contemporaries(owner, failed_at, now))
            continue;
        struct item *item = add_item(e, &c->sides[SAMPLE_LETTERS], s);
        const bool is_retrying = slot_retry_cause(&e->st, s) != NULL;
        const int64_t died_at =
            is_retrying ? (int64_t)s->updated_at : slot_letter(&e->st, s)->died_at;
        item->failed_at = failed_at;
        item->group_key = c->basis.cause;
        item->wants_worker = died_at >= workers_since && item->has_history;
        if (item->wants_worker) {
            c->first_death = MIN(c->first_death, died_at);
            c->last_death = MAX(c->last_death, died_at);
        }
        c->basis.ids[c->basis.id_count++] = s->id;
    }
    return has_recent;
}

static void choose_other_causes(struct comparison *c, struct engine *e, int64_t now, uint64_t cause,
                                struct span permitted, struct span queue) {
    uint64_t ids[DIFFERENCES_SUCCESSES_MAX];
    const struct letter_query query = {
        .permitted = permitted, .queue = queue, .limit = DIFFERENCES_SUCCESSES_MAX};
    const size_t count = find_letters(e, now, cause, true, query, ids);
    for (size_t i = 0; i < count; i++)
        (void)add_item(e, &c->sides[SAMPLE_SUCCESSES], slot_at(&e->st, slot_find(&e->st, ids[i])));
    c->baseline = BASELINE_OTHER_CAUSES;
}

/* Walks through a queue's messages in order of arrival. */
struct cursor {
    const struct engine_state *st;
    const struct queue *queue;
    bool is_forward;
    uint64_t arrival;
    unsigned looks;
    int64_t from, to; /* the period in which successes count */
};

/* The next message in any of the sets, which end with SET_COUNT. NULL at the end. */
static const struct slot *next_in(struct cursor *k, const enum set *sets) {
    const struct slot *next = NULL;
    for (; *sets != SET_COUNT; sets++) {
        const uint32_t i =
            (k->is_forward ? set_after : set_before)(k->st, k->queue, *sets, 0, k->arrival);
        const struct slot *s = i != 0 ? slot_at(k->st, i) : NULL;
        if (s != NULL &&
            (next == NULL || (slot_arrival(k->st, s) < slot_arrival(k->st, next)) == k->is_forward))
            next = s;
    }
    if (next != NULL)
        k->arrival = slot_arrival(k->st, next);
    return next;
}

/* Skips messages that were redriven or retried: after a fix, they resemble the letters. NULL at the end. */
static const struct slot *next_success(struct cursor *k) {
    static const enum set sets[] = {SET_SUCCEEDED, SET_KEPT, SET_COUNT};
    while (k->looks++ < LOOKS_MAX) {
        const struct slot *s = next_in(k, sets);
        if (s == NULL || (slot_letter(k->st, s) == NULL && slot_extra(k->st, s)->error == 0 &&
                          (int64_t)s->updated_at >= k->from && (int64_t)s->updated_at <= k->to))
            return s;
    }
    return NULL;
}

/* Includes letters that were redriven or discarded. Returns true if it reached the end of the queue. */
static bool choose_failures(struct comparison *c, struct cursor k, size_t count_max) {
    static const enum set sets[] = {SET_DEAD, SET_DEAD_ASIDE, SET_UNSENT, SET_PROCESSING,
                                    SET_SENT, SET_DISCARDED,  SET_COUNT};
    for (size_t count = 0, bytes = 0; count < count_max && bytes < FAILURE_BYTES_MAX; count++) {
        const struct slot *s = next_in(&k, sets);
        if (s == NULL)
            return true;
        if (slot_letter(k.st, s) == NULL && !s->is_kept_copy)
            continue;
        const struct failure_record record = {s->id, slot_position(s), slot_record_bytes(s)};
        buf_add(&c->failures, &record, sizeof record);
        bytes += record.bytes;
    }
    return false;
}

/* Takes the successes that arrived just before each letter, so that a field which changes over time is alike on both
 * sides. Later ones, which may have met a fix, only fill the sample. */
static void choose_successes(struct comparison *c, const struct engine *e, const struct queue *q) {
    const struct sample *letters = &c->sides[SAMPLE_LETTERS];
    struct sample *sample = &c->sides[SAMPLE_SUCCESSES];
    struct cursor k = {.st = &e->st, .queue = q, .arrival = LIMIT_ID, .from = INT64_MAX};
    for (size_t i = 0; i < letters->count; i++) {
        k.from = MIN(k.from, letters->items[i].failed_at);
        k.to = MAX(k.to, letters->items[i].failed_at);
    }
    const int64_t margin_ms = MAX(PERIOD_MARGIN_MS, (k.to - k.from) / 2);
    k.from -= margin_ms;
    k.to += margin_ms;
    const struct slot *s;
    for (size_t i = 0; i < letters->count; i++) {
        const size_t quota = DIFFERENCES_SUCCESSES_MAX * (i + 1) / letters->count;
        k.arrival = MIN(k.arrival, letters->items[i].id);
        while (sample->count < quota && (s = next_success(&k)) != NULL)
            (void)add_item(e, sample, s);
    }
    size_t taken = sample->count; /* this pass meets them in reverse */
    k.is_forward = true;
    k.arrival--;
    k.looks = 0;
    while (sample->count < DIFFERENCES_SUCCESSES_MAX && (s = next_success(&k)) != NULL) {
        if (taken > 0 && sample->items[taken - 1].id == s->id)
            taken--;
        else
            (void)add_item(e, sample, s);
    }
}

static struct comparison *comparison_alloc(struct engine *e, uint64_t cause) {
    struct comparison *c = mem_alloc(sizeof *c);
    c->sides[SAMPLE_LETTERS].items = mem_alloc(DIFFERENCES_LETTERS_MAX * sizeof(struct item));
    c->sides[SAMPLE_SUCCESSES].items = mem_alloc(DIFFERENCES_SUCCESSES_MAX * sizeof(struct item));
    c->first_death = INT64_MAX;
    c->last_death = INT64_MIN;
    c->failures.max = SIZE_MAX;
    c->neighbors = neighbors_new();
    c->fetch = log_fetch_new(e->log);
    c->basis = (struct comparison_basis){.cause = cause, .queues.max = SIZE_MAX};
    return c;
}

struct comparison *comparison_new(struct engine *e, int64_t now, uint64_t cause,
                                  struct span permitted, int64_t workers_since) {
    struct comparison *c = comparison_alloc(e, cause);
    uint64_t ids[2 * DIFFERENCES_LETTERS_MAX];
    const size_t count = find_failed(e, now, cause, permitted, ids);
    const struct queue *q = cause_owner(&e->st, cause);
    if (choose_letters(c, e, now, q, ids, count, workers_since))
        choose_successes(c, e, q);
    if (count == 0 || q == NULL)
        return c;
    const struct span owner = span_of(q->name, q->name_bytes);
    if (!engine_source(e, owner, &(struct source_view){0}))
        return c;
    if (c->sides[SAMPLE_SUCCESSES].count == 0)
        choose_other_causes(c, e, now, cause, permitted, owner);
    const uint64_t newest = c->sides[SAMPLE_LETTERS].items[0].id;
    const struct cursor later = {.st = &e->st, .queue = q, .is_forward = true, .arrival = newest};
    const struct cursor earlier = {.st = &e->st, .queue = q, .arrival = newest + 1};
    (void)choose_failures(c, later, LATER_FAILURES_MAX);
    c->has_oldest_failure = choose_failures(c, earlier, EARLIER_FAILURES_MAX);
    return c;
}

/* Adds the newest letters that died before `place`, and not before `since`. */
static void choose_period(struct comparison *c, const struct engine *e, struct span permitted,
                          enum sample_side side, int64_t since, struct letter_place place) {
    const size_t max = side == SAMPLE_LETTERS ? DIFFERENCES_LETTERS_MAX : DIFFERENCES_SUCCESSES_MAX;
    while (c->sides[side].count < max) {
        const struct letter *l = cause_letter_before(&e->st, c->basis.cause, permitted, place);
        if (l == NULL || l->died_at < since)
            return;
        (void)add_item(e, &c->sides[side], slot_at(&e->st, l->slot));
        place = letter_place_of(l);
    }
}

struct comparison *comparison_new_recent(struct engine *e, uint64_t cause, struct span permitted,
                                         int64_t *ret_since) {
    struct comparison *c = comparison_alloc(e, cause);
    c->baseline = BASELINE_EARLIER;
    int64_t since;
    *ret_since = 0;
    if (!cause_recent_since(&e->st, cause, permitted, &since))
        return c;
    choose_period(c, e, permitted, SAMPLE_LETTERS, since, PLACE_LAST);
    choose_period(c, e, permitted, SAMPLE_SUCCESSES, INT64_MIN, (struct letter_place){since, 0});
    *ret_since = since;
    return c;
}

static void sample_clear(struct sample *sample) {
    while (sample->count > 0) {
        struct item *item = &sample->items[--sample->count];
        free(item->content);
        free(item->failure_texts);
        free(item->claim_texts);
        free(item->schema);
        mask_release(&item->mask);
    }
}

void comparison_free(struct comparison *c) {
    for (struct sample *side = c->sides; side < c->sides + SAMPLE_SIDES; side++) {
        sample_clear(side);
        free(side->items);
    }
    buf_release(&c->failures);
    buf_release(&c->basis.queues);
    json_free(c->mapping);
    neighbors_free(c->neighbors);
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

/* Copies the texts that are compared, and returns their memory. */
static char *keep_event(const struct record_event *event, struct record_event *ret) {
    struct span texts[] = {event->worker, event->worker_version, event->error_class, event->error,
                           event->detail};
    char *memory = spans_keep(texts, sizeof texts / sizeof *texts);
    *ret = (struct record_event){.event = event->event,
                                 .at = event->at,
                                 .worker = texts[0],
                                 .worker_version = texts[1],
                                 .error_class = texts[2],
                                 .error = texts[3],
                                 .detail = texts[4]};
    return memory;
}

/* Reads the last failure, and the claim of the same attempt. */
static void read_history(struct log_fetch *fetch, struct item *item) {
    struct record_event event = {.previous = item->positions.last_event};
    for (unsigned i = 0; i < EVENTS_READ_MAX && event.previous != 0; i++) {
        const uint32_t attempt = event.attempt;
        struct log_request request = {.position = event.previous};
        size_t bytes;
        log_fetch_read(fetch, &request, 1);
        if (request.record.type == 0 || event_of_record(&request.record, &event, &bytes) != OK ||
            (i > 0 && event.attempt != attempt))
            return;
        if (i == 0)
            item->failure_texts = keep_event(&event, &item->failure);
        if (!item->wants_worker)
            return;
        if (event.event == EVENT_CLAIMED) {
            item->claim_texts = keep_event(&event, &item->claim);
            return;
        }
    }
}

static void read_sample(struct log_fetch *fetch, struct sample *sample, bool has_failed) {
    for (struct item *item = sample->items; item < sample->items + sample->count; item++) {
        if (item->wants_content)
            read_content(fetch, item);
        if (has_failed && item->has_history && (item->wants_content || item->wants_worker))
            read_history(fetch, item);
    }
}

/* True if the letters failed in a consumer of another broker. */
static bool is_collected(const struct sample *letters) {
    struct source_origin origin;
    for (size_t i = 0; i < letters->count; i++)
        if (letters->items[i].has_content)
            return source_origin_unpack(letters->items[i].stored.provenance, &origin) &&
                   !origin.is_live;
    return false;
}

static bool sample_has(const struct sample *sample, uint64_t id) {
    for (size_t i = 0; i < sample->count; i++)
        if (sample->items[i].id == id)
            return sample->items[i].has_content;
    return false;
}

static void choose_neighbors(struct comparison *c) {
    const struct failure_record *all = (const void *)c->failures.p;
    for (size_t i = 0; i < c->failures.n / sizeof *all; i++) {
        struct log_request request = {.position = all[i].position, .bytes = all[i].bytes};
        struct record_message m;
        log_fetch_read(c->fetch, &request, 1);
        if (request.record.type == RECORD_MESSAGE &&
            record_message_get(request.record.meta, request.record.data, &m) == OK &&
            m.id == all[i].id)
            neighbors_add_failure(c->neighbors, m.id, m.provenance, m.payload,
                                  sample_has(&c->sides[SAMPLE_LETTERS], m.id));
    }
    neighbors_choose(c->neighbors, DIFFERENCES_SUCCESSES_MAX, c->has_oldest_failure);
}

static bool compares_letters(const struct comparison *c) {
    return c->baseline == BASELINE_OTHER_CAUSES || c->baseline == BASELINE_EARLIER;
}

void comparison_read(struct comparison *c) {
    read_sample(c->fetch, &c->sides[SAMPLE_LETTERS], true);
    if (is_collected(&c->sides[SAMPLE_LETTERS])) {
        choose_neighbors(c);
    } else if (c->baseline == BASELINE_OTHER_CAUSES) {
        c->baseline = BASELINE_SUCCEEDED;
        sample_clear(&c->sides[SAMPLE_SUCCESSES]);
    }
    read_sample(c->fetch, &c->sides[SAMPLE_SUCCESSES], compares_letters(c));
    log_fetch_pause(c->fetch);
}

size_t comparison_neighbors(const struct comparison *c, const struct record_address **ret) {
    return neighbors_addresses(c->neighbors, ret);
}

/* -- masks and schemas ----------------------------------------------------------------------- */

static void set_mask_and_codec(struct comparison *c, struct engine *e, struct item *item,
                               const struct message_view *m) {
    item->mask = mask_compile(e, m);
    basis_add_masks(&c->basis, e, m);
    item->codec = engine_codec(e, m);
    if (!span_equal(item->codec.schema, c->schema)) {
        c->schema = item->codec.schema;
        item->schema = spans_keep(&c->schema, 1);
    }
    item->codec.schema = c->schema;
}

void comparison_add_neighbors(struct comparison *c, struct engine *e, struct span queue,
                              const struct source_intake *records) {
    if (records->count == 0)
        return;
    uint64_t *ids = mem_alloc(records->count * sizeof *ids);
    size_t count = 0;
    for (size_t i = records->count; i-- > 0;) {
        ids[i] =
            neighbors_accept(c->neighbors, records->items[i].provenance, records->items[i].payload);
        count += ids[i] != 0;
    }
    struct sample *sample = &c->sides[SAMPLE_SUCCESSES];
    if (count >= NEIGHBORS_MIN) {
        c->baseline = BASELINE_NEIGHBORS;
        sample_clear(sample);
    }
    for (size_t i = records->count; count >= NEIGHBORS_MIN && i-- > 0;) {
        if (ids[i] == 0)
            continue;
        const struct source_item *r = &records->items[i];
        struct span parts[] = {r->key, r->payload, r->envelope, r->provenance};
        struct item *item = &sample->items[sample->count++];
        *item = (struct item){.id = ids[i],
                              .payload_bytes = (uint32_t)r->payload.n,
                              .has_content = r->payload.n <= RECORD_BYTES_MAX,
                              .content = spans_keep(parts, sizeof parts / sizeof *parts)};
        item->stored = (struct record_message){.id = ids[i],
                                               .key = parts[0],
                                               .payload = parts[1],
                                               .envelope = parts[2],
                                               .provenance = parts[3]};
        struct message_view m = {.queue = queue};
        view_set_record(&m, &item->stored);
        set_mask_and_codec(c, e, item, &m);
    }
    free(ids);
}

static void copy_mapping(struct comparison *c, const struct engine *e, const struct slot *s,
                         const struct item *item) {
    const struct json *mapping = handler_mapping(e, queue_at(&e->st, s->queue),
                                                 provenance_is_collected(item->stored.provenance));
    if (mapping == NULL)
        return;
    struct buf text = {.max = SIZE_MAX};
    json_dump_exact(mapping, &text);
    c->mapping = json_parse_stored(buf_span(&text));
    buf_release(&text);
}

static void prepare_sample(struct comparison *c, struct engine *e, struct sample *sample) {
    for (struct item *item = sample->items; item < sample->items + sample->count; item++) {
        const uint32_t i = slot_find(&e->st, item->id);
        const struct slot *s = i != 0 ? slot_at(&e->st, i) : NULL;
        const struct positions current = s != NULL ? positions_of(e, s) : (struct positions){0};
        if (s == NULL || memcmp(&current, &item->positions, sizeof current) != 0) {
            item->has_changed = true;
            item->has_content = false;
        } else if (item->has_content) {
            const struct message_view m = mask_view_of(e, s, &item->stored);
            set_mask_and_codec(c, e, item, &m);
            if (c->mapping == NULL)
                copy_mapping(c, e, s, item);
        }
    }
}

void comparison_prepare(struct comparison *c, struct engine *e) {
    prepare_sample(c, e, &c->sides[SAMPLE_LETTERS]);
    if (c->baseline != BASELINE_NEIGHBORS)
        prepare_sample(c, e, &c->sides[SAMPLE_SUCCESSES]);
}

const struct comparison_basis *comparison_basis(const struct comparison *c) {
    return &c->basis;
}

/* -- parsing --------------------------------------------------------------------------------- */

struct parser {
    struct message_reader reader;
    struct payload_decoder decoder;
    struct buf headers;
};

static void parse_item(struct parser *p, const struct item *item, enum sample_side side,
                       struct differences *d) {
    struct message_view m = {.id = item->id,
                             .group_key = item->group_key,
                             .has_error = item->failure.event == EVENT_FAILED,
                             .failed_at = item->failure.at,
                             .error_class = item->failure.error_class,
                             .error = item->failure.error,
                             .detail = item->failure.detail,
                             .worker = item->failure.worker,
                             .worker_version = item->failure.worker_version,
                             .holder = item->claim.worker,
                             .holder_version = item->claim.worker_version};
    if (item->has_changed || (item->has_content && item->stored.is_emptied))
        return; /* its size is lost too */
    if (!item->has_content || !differences_wants_content(d, side)) {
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

/* A hash of where a collected letter failed. */
static uint64_t origin_of(const struct item *item) {
    struct source_origin o;
    if (!item->has_content || !source_origin_unpack(item->stored.provenance, &o))
        return 0;
    return hash64(o.topic.n > 0 ? o.topic : o.read_from, hash64(o.consumer, 0));
}

static uint64_t commonest_origin(const struct sample *letters) {
    uint64_t origins[DIFFERENCES_LETTERS_MAX], best = 0;
    for (size_t i = 0, best_count = 0; i < letters->count; i++) {
        size_t count = 0;
        origins[i] = origin_of(&letters->items[i]);
        for (size_t k = 0; k <= i; k++)
            count += origins[k] != 0 && origins[k] == origins[i];
        if (count > best_count) {
            best_count = count;
            best = origins[i];
        }
    }
    return best;
}

/* Several queues may share a dead-letter queue, and their messages differ in ways that have nothing to do with a failure. */
void comparison_parse(struct comparison *c, struct differences *d) {
    struct parser p = {.headers.max = SIZE_MAX};
    const uint64_t origin = commonest_origin(&c->sides[SAMPLE_LETTERS]);
    const struct dialect_mapping mapping = dialect_mapping_read(c->mapping);
    differences_set_mapping(d, &mapping);
    differences_set_baseline(d, c->baseline);
    for (enum sample_side side = 0; side < SAMPLE_SIDES; side++)
        for (size_t i = 0; i < c->sides[side].count; i++)
            if (!compares_letters(c) || origin_of(&c->sides[side].items[i]) == origin)
                parse_item(&p, &c->sides[side].items[i], side, d);
    reader_release(&p.reader);
    payload_decoder_release(&p.decoder);
    buf_release(&p.headers);
}
