#include "sources/kafka/collector.h"

#include "base/glob.h"
#include "sources/kafka/options.h"

#include <inttypes.h>
#include <stdio.h>

#define CLOCK_SKEW_MS 60000

enum original_state {
    ORIGINAL_NOT_NEEDED,
    ORIGINAL_NOT_ALLOWED,
    ORIGINAL_GONE,
    ORIGINAL_EQUAL,
    ORIGINAL_DIFFERENT
};

static const char *const notes[] = {
    [ORIGINAL_NOT_ALLOWED] =
        "The original record was not fetched, because the source does not allow its topic.",
    [ORIGINAL_GONE] = "The original record is gone or cannot be read.",
    [ORIGINAL_DIFFERENT] =
        "The record in the dead-letter topic differs from the original. This is the original.",
};

void kafka_collector_init(struct kafka_collector *collector, struct source_context *context) {
    bool fetches = !kafka_option_is(context->config, "originals", "none");
    *collector = (struct kafka_collector){
        .config = context->config,
        .mapping = kafka_options_mapping(context->config),
        .fetches_pointers = fetches,
        .fetches_copies = fetches && !kafka_option_is(context->config, "originals", "pointers"),
        .fetcher = kafka_fetcher_new(context),
    };
    kafka_converter_init(&collector->letter);
    kafka_converter_init(&collector->original);
    buf_init(&collector->headers, INT32_MAX);
}

void kafka_collector_release(struct kafka_collector *collector) {
    kafka_fetcher_free(collector->fetcher);
    kafka_converter_release(&collector->letter);
    kafka_converter_release(&collector->original);
    buf_release(&collector->headers);
}

struct span kafka_sent_id(enum kafka_dialect dialect, struct span topic, int32_t partition,
                          int64_t offset, char out[static SOURCE_TEXT_MAX]) {
    out[0] = '\0';
    if ((dialect == KAFKA_DIALECT_SHARE_GROUP || dialect == KAFKA_DIALECT_CUSTOM) && topic.n > 0 &&
        offset >= 0)
        snprintf(out, SOURCE_TEXT_MAX, "%.*s/%" PRId32 "/%" PRId64, (int)topic.n, topic.p,
                 partition, offset);
    return span_str(out);
}

/* These dialects keep the original's bytes and timestamp. Connect without context headers is the unknown one. */
static bool is_exact_copy(enum kafka_dialect dialect) {
    return dialect == KAFKA_DIALECT_CONNECT || dialect == KAFKA_DIALECT_STREAMS ||
           dialect == KAFKA_DIALECT_UNKNOWN;
}

static bool nullable_equal(struct span a, struct span b) {
    return (a.p == NULL) == (b.p == NULL) && span_equal(a, b);
}

/* A topic that was deleted and created again has other records at the same offsets. */
static bool is_original_of(const struct kafka_record *original, const struct kafka_record *letter,
                           const struct kafka_failure *f) {
    if (f->timestamp >= 0)
        return original->timestamp == f->timestamp;
    if (original->timestamp > CLOCK_SKEW_MS &&
        original->timestamp - CLOCK_SKEW_MS > letter->timestamp)
        return false;
    if (f->dialect == KAFKA_DIALECT_SHARE_GROUP && letter->value.p != NULL &&
        !span_equal(letter->value, original->value))
        return false;
    return letter->key.p == NULL || span_equal(letter->key, original->key);
}

static void add_headers(struct kafka_collector *c, const struct kafka_record *from,
                        enum kafka_dialect dialect, bool failure_only) {
    for (const struct kafka_header *h = from->headers; h < from->headers + from->header_count; h++)
        if (!failure_only || kafka_header_is_stripped(h->name, dialect, &c->mapping))
            buf_add(&c->headers, h, sizeof *h);
}

/* If the original differs, `record` becomes the original plus the failure headers. */
static bool restore_original(struct kafka_collector *c, struct kafka_record *record,
                             struct kafka_failure *f, enum original_state *ret_state) {
    bool is_pointer = f->dialect == KAFKA_DIALECT_SHARE_GROUP; /* even a copy lacks the headers */
    *ret_state = ORIGINAL_NOT_NEEDED;
    if (is_exact_copy(f->dialect) || !(is_pointer ? c->fetches_pointers : c->fetches_copies) ||
        f->topic.n == 0 || f->partition < 0 || f->offset < 0)
        return true;
    *ret_state = ORIGINAL_NOT_ALLOWED;
    if (!source_names_match(c->config->allow, f->topic))
        return true;
    const rd_kafka_message_t *message;
    if (!kafka_fetcher_get(c->fetcher, f->topic, f->partition, f->offset, &message))
        return false;
    *ret_state = ORIGINAL_GONE;
    if (message == NULL)
        return true;
    struct kafka_record original = kafka_message_view(&c->original, message);
    if (!is_original_of(&original, record, f))
        return true;
    f->timestamp = original.timestamp;
    bool is_equal =
        nullable_equal(original.key, record->key) && nullable_equal(original.value, record->value);
    *ret_state = is_equal ? ORIGINAL_EQUAL : ORIGINAL_DIFFERENT;
    if (is_equal && !is_pointer && f->dialect != KAFKA_DIALECT_CUSTOM)
        return true;
    buf_clear(&c->headers);
    add_headers(c, &original, f->dialect, false);
    add_headers(c, record, f->dialect, true);
    *record = original;
    record->headers = (const void *)c->headers.p;
    record->header_count = c->headers.n / sizeof *record->headers;
    return true;
}

/* A share group's pointer would be redriven as an empty record. */
static bool lacks_value(const struct kafka_record *record, enum kafka_dialect dialect) {
    return dialect == KAFKA_DIALECT_SHARE_GROUP && record->key.p == NULL && record->value.p == NULL;
}

static void describe_origin(struct source_origin *origin, const struct kafka_failure *f,
                            enum original_state state) {
    origin->topic = f->topic;
    origin->partition = f->partition;
    origin->offset = f->offset;
    origin->timestamp = f->timestamp;
    origin->consumer = f->consumer;
    origin->attempts = f->attempts;
    origin->root_class = f->root_class;
    origin->dialect = span_str(kafka_dialect_name(f->dialect));
    bool is_internal =
        f->dialect == KAFKA_DIALECT_STREAMS && glob_match(span_str("*-repartition"), f->topic);
    origin->needs_target = is_internal || f->topic.n == 0;
    if (origin->note.n > 0)
        return;
    if (is_internal)
        origin->note = span_str(
            "The source is an internal topic of Kafka Streams. A redrive must name its target.");
    else if (f->dialect == KAFKA_DIALECT_UNKNOWN)
        origin->note = span_str(
            "The record has no known failure headers. For Kafka Connect, set "
            "errors.deadletterqueue.context.headers.enable=true. Otherwise, set the source's header-* options.");
    else
        origin->note = span_str(notes[state]);
}

/* If a framework has added its headers since, the record has failed again elsewhere. */
static bool is_write_back(const struct kafka_record *record, enum kafka_dialect dialect) {
    return dialect == KAFKA_DIALECT_SPRING &&
           span_equal_str(record->headers[record->header_count - 1].name, KAFKA_WRITE_BACK_HEADER);
}

bool kafka_collector_add(struct kafka_collector *collector, const rd_kafka_message_t *message,
                         struct source_batch *batch) {
    struct kafka_record record = kafka_message_view(&collector->letter, message);
    struct kafka_failure f;
    kafka_failure_parse(&record, &collector->mapping, &f);
    if (is_write_back(&record, f.dialect))
        return true;
    int64_t died_at = 0;
    if (is_exact_copy(f.dialect))
        f.timestamp = record.timestamp;
    else if (f.dialect != KAFKA_DIALECT_CUSTOM && record.timestamp > 0)
        died_at = record.timestamp;
    enum original_state state;
    if (!restore_original(collector, &record, &f, &state))
        return false;

    char sent_id[SOURCE_TEXT_MAX];
    struct source_record letter = kafka_record_convert(&collector->letter, &record);
    describe_origin(&letter.origin, &f, state);
    letter.origin.read_from = span_str(rd_kafka_topic_name(message->rkt));
    letter.origin.read_partition = message->partition;
    letter.origin.read_offset = message->offset;
    letter.origin.is_incomplete |=
        state != ORIGINAL_EQUAL && state != ORIGINAL_DIFFERENT && lacks_value(&record, f.dialect);
    letter.is_dead = true;
    letter.died_at = died_at;
    letter.error_class = f.error_class;
    letter.error = f.error_message;
    letter.detail = f.stack_trace;
    if (f.dialect == KAFKA_DIALECT_SHARE_GROUP)
        letter.reason = glob_match(span_str("*rejected*"), f.error_message) ? REASON_REJECTED
                                                                            : REASON_DELIVERY_LIMIT;
    letter.redrive_mark = kafka_record_header(&record, SOURCE_REDRIVE_HEADER);
    letter.sent_id = kafka_sent_id(f.dialect, f.topic, f.partition, f.offset, sent_id);
    source_batch_add(batch, &letter);
    return true;
}
