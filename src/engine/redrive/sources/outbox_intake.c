/* Stores the rows of an outbox source. Dry runs first decide each row, and measure the frame. The rows and their receipts are then
 * written in one transaction, so a crash leaves both or neither. */
#include "engine/delivery/arrival.h"
#include "engine/delivery/dead_letters/death.h"
#include "engine/delivery/length.h"
#include "engine/memory.h"
#include "engine/outbox.h"
#include "engine/prefetch.h"
#include "engine/publish/need_queue.h"
#include "engine/redrive/sources/outbound.h"
#include "engine/sources.h"
#include "engine/store/append.h"
#include "engine/store/queue_records.h"
#include "engine/store/source_records.h"
#include "engine/transaction.h"

#include <assert.h>
#include <inttypes.h>

/* A frame also needs room for the slack of a transaction, and for the receipts. */
#define FRAME_RESERVE ((size_t)96 * 1024)
#define RECEIPTS_BYTES(rows)                                                                       \
    (((rows) / RECEIPT_PAGE_ROWS + 2) *                                                            \
     log_record_bytes(RECORD_SOURCE_META_BYTES + LIMIT_QUEUE_NAME, sizeof(struct receipt_page)))
#define LETTER_ROOM (UNROUTABLE_ROOM + 6 * SOURCE_ORIGIN_TEXT_MAX) /* without the content */
#define UID_HEADER_ROOM (6 * LIMIT_UID + 32) /* as JSON, with every byte escaped */

struct step {
    struct engine *engine;
    int64_t now;
    struct span name;
    struct outbox_receipts *receipts;
    struct outbox_batch *batch;
    struct publish_trial trial;
    size_t letter_bytes;
};

struct outbox_limits engine_outbox_limits(const struct engine *e) {
    return (struct outbox_limits){engine_source_limits(e).item_bytes, SOURCE_ORIGIN_TEXT_MAX};
}

bool engine_outbox_next_for(const struct engine *e, struct span queue, size_t *cursor,
                            struct span *ret_name) {
    while (*cursor < e->st.sources.count) {
        const struct source_entry *source = &e->st.sources.items[(*cursor)++];
        if (source->image.kind != SOURCE_ENTRY_DEFINITION) /* the definitions come first */
            break;
        if (json_is(json_get(source->definition, "outbox"), JSON_STRING) &&
            source_allows(source, queue)) {
            *ret_name = source->image.source;
            return true;
        }
    }
    return false;
}

struct outbox_receipts *engine_outbox_receipts(const struct engine *e, struct span name) {
    struct span pages[RECEIPT_PAGES];
    size_t count = 0;
    for (const struct source_entry *entry;
         count < RECEIPT_PAGES &&
         (entry = source_entry_at(&e->st.sources, SOURCE_ENTRY_RECEIPTS, name, count));)
        pages[count++] = entry->image.value;
    struct outbox_receipts *receipts = receipts_new();
    receipts_load(receipts, pages, count);
    return receipts;
}

bool engine_outbox_queue_has_room(const struct engine *e, struct span queue, size_t payload_bytes) {
    const struct queue *q = queue_in_use(&e->st, queue);
    if (q == NULL || engine_small_limit(e, queue, 1, payload_bytes).name != NULL)
        return true; /* the row no longer has to wait: it fits, or it never will */
    const enum intake intake = intake_of(q, 1, payload_bytes);
    return intake == INTAKE_TAKES || intake == INTAKE_KILLS;
}

/* `trial` is NULL to store the message. */
static enum err publish_row(const struct step *s, const struct outbox_row *row,
                            struct publish_trial *trial, struct enqueued *ret) {
    struct message_new m = row->message;
    if (m.delay_ms < 0)
        m.delay_ms = queue_in_use(&s->engine->st, row->queue)->effective.base.delay_ms;
    m.delay_ms = outbox_delay_left(m.delay_ms, row->created_at, s->now);
    const struct publish p = {.queue = row->queue, .messages = &m, .count = 1, .trial = trial};
    return engine_publish(s->engine, s->now, &p, ret);
}

/* -- deciding ---------------------------------------------------------------------------------- */

/* Creates the row's queue, also for a bad row, whose redrive will need it. Rejects the row if it has no valid queue. */
static enum err prepare_queue(const struct step *s, struct outbox_row *row) {
    struct engine *e = s->engine;
    if (!outbox_queue_name_is_valid(row->queue)) {
        outbox_row_reject(row, "InvalidQueueName",
                          "the queue's name must be 1 to %d bytes of UTF-8", LIMIT_QUEUE_NAME);
        return OK;
    }
    if (!source_allows(source_definition(e, s->name), row->queue)) {
        outbox_row_reject(row, "QueueNotAllowed",
                          "the queue %.*s matches none of the source's allow patterns",
                          (int)row->queue.n, (const char *)row->queue.p);
        return OK;
    }
    struct queue *q = queue_in_use(&e->st, row->queue);
    const enum err err = q ? OK : need_queue(e, s->now, row->queue, LOG_USE_ACCEPT, &q);
    if (err == ERR_INVALID)
        outbox_row_reject(row, "InvalidQueueName", "the queue's name is reserved");
    else if (err == ERR_TOO_MANY_QUEUES)
        outbox_row_reject(row, "TooManyQueues", "the server cannot create more queues");
    return err == ERR_DISK_FULL ? err : OK;
}

/* Rejects the row if waiting would not help. Otherwise ERR_QUEUE_FULL, ERR_DISK_FULL or ERR_MEMORY_FULL. */
static enum err try_publish(struct step *s, struct outbox_row *row) {
    const size_t before = s->trial.room;
    const enum err err = publish_row(s, row, &s->trial, &(struct enqueued){0});
    const struct small_limit limit =
        err == ERR_QUEUE_FULL ? engine_small_limit(s->engine, row->queue, 1, row->message.payload.n)
                              : (struct small_limit){0};
    if (limit.name != NULL)
        outbox_row_reject(row, "MessageTooLarge",
                          "%" PRIu64 " %s never fit: the queue's %s is %" PRIu64, limit.asked,
                          limit.unit, limit.name, limit.most);
    else if (err == ERR_TOO_LARGE ||
             s->trial.room - before + FRAME_RESERVE > log_frame_bytes_max(s->engine->log))
        outbox_row_reject(row, "MessageTooLarge", "the message does not fit a segment of the log");
    else
        return err;
    s->trial.room = before;
    return OK;
}

static void hold_queue(struct outbox_batch *b, size_t first) {
    b->outcomes[first] = OUTBOX_QUEUE_FULL;
    for (size_t i = first + 1; i < b->count; i++)
        if (span_equal(b->rows[i].queue, b->rows[first].queue))
            b->outcomes[i] = OUTBOX_BEHIND;
}

static size_t content_bytes(const struct message_new *m) {
    return m->payload.n + m->headers.n + m->key.n + m->envelope.n;
}

/* Typed headers are stored twice, so a message can be larger than its text. */
static bool letter_is_parsed(const struct engine *e, const struct outbox_row *row) {
    return row->has_message &&
           content_bytes(&row->message) <= engine_outbox_limits(e).message_bytes;
}

static enum err decide(struct step *s, size_t index) {
    struct outbox_row *row = &s->batch->rows[index];
    enum outbox_outcome *outcome = &s->batch->outcomes[index];
    if (*outcome == OUTBOX_BEHIND)
        return OK;
    if (receipts_contain(s->receipts, row->key) || receipts_contain_legacy(s->receipts, row)) {
        *outcome = OUTBOX_REPEATED;
        return OK;
    }
    enum err err = prepare_queue(s, row);
    if (err == OK && row->error_class == NULL)
        err = try_publish(s, row);
    if (err == ERR_QUEUE_FULL) {
        hold_queue(s->batch, index);
        return OK;
    }
    *outcome = row->error_class == NULL ? OUTBOX_ENQUEUED : OUTBOX_DEAD_LETTER;
    if (*outcome == OUTBOX_DEAD_LETTER)
        s->letter_bytes +=
            LETTER_ROOM + (letter_is_parsed(s->engine, row) ? content_bytes(&row->message)
                                                            : row->text.n + UID_HEADER_ROOM);
    return err;
}

/* -- writing ----------------------------------------------------------------------------------- */

static void pack_origin(const struct step *s, const struct outbox_row *row, bool is_parsed,
                        struct buf *out) {
    char uuid[OUTBOX_UUID_SIZE];
    uint8_t settings[OUTBOX_SETTINGS_BYTES];
    outbox_uuid_format(row->uuid, uuid);
    outbox_settings_pack(&row->message, settings);
    struct source_origin origin = SOURCE_ORIGIN_UNKNOWN;
    origin.is_live = origin.is_outbox_row = true;
    origin.is_unparsed = !is_parsed;
    origin.topic = row->queue;
    origin.message_id = span_str(uuid);
    origin.timestamp = row->created_at;
    origin.read_from =
        json_string(json_get(source_definition(s->engine, s->name)->definition, "outbox"));
    origin.read_offset = row->key.id;
    origin.native = span_of(settings, is_parsed ? sizeof settings : 0);
    source_origin_pack(&origin, out);
}

static void write_letter(const struct step *s, const struct outbox_row *row) {
    struct engine *e = s->engine;
    const bool is_parsed = letter_is_parsed(e, row);
    struct message_new content = row->message;
    struct buf uid_header = {.max = SIZE_MAX};
    if (!is_parsed) { /* without its uid, a lookup would show the outcome of an earlier job */
        outbox_row_write_uid_header(row, &uid_header);
        content = (struct message_new){.payload = row->text, .headers = buf_span(&uid_header)};
    }
    content.delay_ms = content.ttl_ms = 0;
    struct record_message m;
    message_for(e, queue_in_use(&e->st, s->name), s->now, &content, &m);
    m.image.is_ordered = false; /* it must not block its key in the source's queue */
    m.image.has_letter = true;  /* so that the state caches its destination */
    m.image.letter.version = VERSION_NONE;
    if (outbox_queue_name_is_valid(row->queue) && !span_equal(row->queue, s->name))
        m.origin = row->queue; /* which selects that queue's mask */
    const struct queue *addressed = queue_by_name(&e->st, row->queue);
    if (addressed != NULL)
        m.uid.home = addressed->number;
    struct buf provenance = {.max = SIZE_MAX}, error = {.max = SIZE_MAX};
    pack_origin(s, row, is_parsed, &provenance);
    m.provenance = buf_span(&provenance);
    source_text_add(buf_span(&row->error), LIMIT_ERROR, &error);
    log_frame_begin(e->log, LETTER_ROOM + content_bytes(&content));
    append_message(e, &m);
    append_unroutable(e, slot_find(&e->st, m.id), s->now, span_str(row->error_class),
                      buf_span(&error), false);
    log_frame_end(e->log);
    buf_release(&error);
    buf_release(&provenance);
    buf_release(&uid_header);
}

static void write_row(const struct step *s, size_t index) {
    const struct outbox_row *row = &s->batch->rows[index];
    enum outbox_outcome *outcome = &s->batch->outcomes[index];
    if (*outcome != OUTBOX_ENQUEUED && *outcome != OUTBOX_DEAD_LETTER)
        return;
    if (receipts_contain(s->receipts, row->key)) { /* of an earlier row of this step */
        *outcome = OUTBOX_REPEATED;
        return;
    }
    receipts_add(s->receipts, row->key);
    if (*outcome == OUTBOX_DEAD_LETTER) {
        write_letter(s, row);
    } else {
        struct enqueued result;
        const enum err err = publish_row(s, row, NULL, &result);
        assert(err == OK);
        if (result.duplicate)
            *outcome = OUTBOX_REPEATED;
    }
}

static void write_receipts(const struct step *s, uint64_t first) {
    struct receipt_page page;
    while (first < receipts_end(s->receipts)) {
        first = receipts_write_page(s->receipts, first, &page);
        const struct record_source r = {SOURCE_ENTRY_RECEIPTS, s->name,
                                        span_of(page.slot, sizeof page.slot),
                                        span_of(page.bytes, page.size)};
        emit_record(s->engine, &(struct any_record){RECORD_SOURCE, .source = r});
    }
}

/* `bytes` is the room for the rows. */
static enum err write_rows(const struct step *s, size_t end, size_t bytes) {
    struct engine *e = s->engine;
    struct outbox_batch *b = s->batch;
    const enum err err = engine_transaction_begin(e, bytes + RECEIPTS_BYTES(end - b->done), true);
    if (err != OK)
        return err;
    const uint64_t first_receipt = receipts_end(s->receipts);
    e->is_committing = true;
    while (b->done < end)
        write_row(s, b->done++);
    e->is_committing = false;
    write_receipts(s, first_receipt);
    engine_transaction_end(e);
    (void)relieve(e, s->now);
    return OK;
}

enum err engine_outbox_store(struct engine *e, int64_t now, struct span name,
                             struct outbox_receipts *receipts, struct outbox_batch *batch) {
    if (source_definition(e, name) == NULL)
        return ERR_NO_QUEUE;
    if (engine_memory_is_full(e))
        return ERR_MEMORY_FULL;
    struct queue *own = queue_in_use(&e->st, name);
    enum err err = own ? OK : need_queue(e, now, name, LOG_USE_ACCEPT, &own);
    struct step s = {e, now, name, receipts, batch, .trial.is_strict = true};
    struct time_budget budget = engine_budget(e);
    size_t end = batch->done, bytes = 0;
    while (err == OK && end < batch->count && (err = decide(&s, end)) == OK) {
        const size_t next = s.trial.room + s.letter_bytes;
        if (end > batch->done && next + FRAME_RESERVE > log_frame_bytes_max(e->log))
            break;
        bytes = next;
        /* Grouping and masking a letter may parse its payload. */
        if (batch->outcomes[end++] == OUTBOX_DEAD_LETTER && !budget_take(&budget, COST_READ))
            break;
    }
    const enum err write_err = end > batch->done ? write_rows(&s, end, bytes) : OK;
    return write_err != OK ? write_err : err;
}
