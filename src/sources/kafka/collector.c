#include "sources/kafka/collector.h"

#include "base/clock.h"
#include "base/glob.h"
#include "sources/kafka/names.h"
#include "sources/kafka/options.h"
#include "sources/kafka/original.h"

/* Spring takes the due time before it creates the record, so only a clock that is set back can make a dead letter's due
 * time later than its timestamp. */
#define RETRY_DELAY_MS_MIN 100

enum original_state {
    ORIGINAL_NOT_NEEDED,
    ORIGINAL_NOT_ALLOWED,
    ORIGINAL_DENIED,
    ORIGINAL_GONE,
    ORIGINAL_UNCERTAIN,
    ORIGINAL_EQUAL,
    ORIGINAL_DIFFERENT
};

static const char *const notes[] = {
    [ORIGINAL_NOT_ALLOWED] =
        "The original record was not fetched, because the source does not allow its topic.",
    [ORIGINAL_DENIED] =
        "The original record cannot be read, because the user lacks the Read permission for its topic.",
    [ORIGINAL_GONE] = "The original record is gone or cannot be read.",
    [ORIGINAL_UNCERTAIN] =
        "The original may be gone: the record at its offset does not match, and was not used.",
    [ORIGINAL_DIFFERENT] =
        "The record in the dead-letter topic differs from the original. This is the original.",
};

void kafka_collector_init(struct kafka_collector *collector, struct source_context *context) {
    bool fetches = !kafka_option_is(context->config, "originals", "none");
    *collector = (struct kafka_collector){
        .config = context->config,
        .mapping = source_dialect_mapping(context->config),
        .fetches_pointers = fetches,
        .fetches_copies = fetches && !kafka_option_is(context->config, "originals", "pointers"),
        .fetcher = kafka_fetcher_new(context),
    };
    kafka_converter_init(&collector->letter);
    kafka_converter_init(&collector->original);
    collector->headers = collector->added_names = collector->dialect_texts =
        (struct buf){.max = SIZE_MAX};
}

void kafka_collector_release(struct kafka_collector *collector) {
    kafka_fetcher_free(collector->fetcher);
    kafka_converter_release(&collector->letter);
    kafka_converter_release(&collector->original);
    buf_release(&collector->headers);
    buf_release(&collector->added_names);
    buf_release(&collector->dialect_texts);
}

/* These frameworks keep the original's bytes, headers and timestamp. */
static bool is_exact_copy(const struct source_origin *origin) {
    return span_equal_str(origin->dialect, "connect") || span_equal_str(origin->dialect, "streams");
}

static bool is_share_group(const struct source_origin *origin) {
    return span_equal_str(origin->dialect, "share-group");
}

/* A share group writes a pointer by default. */
static bool is_share_pointer(const struct source_record *letter) {
    return is_share_group(&letter->origin) && letter->key.p == NULL && letter->value.p == NULL;
}

/* After a failed deserialization, SmallRye writes no value, or the bytes of the key. */
static bool has_lost_value(const struct kafka_record *record) {
    return kafka_record_header(record, "deserialization-failure-deserializer").p != NULL &&
           (record->value.p == NULL || span_equal(record->value, record->key));
}

static bool is_failure_header(const struct kafka_collector *c, const struct source_record *letter,
                              struct span name) {
    return dialect_is_failure_header(DIALECT_KAFKA, &c->mapping, letter->origin.dialect, name);
}

static struct kafka_record with_headers(struct kafka_record record, const struct buf *headers) {
    record.headers = (const void *)headers->p;
    record.header_count = headers->n / sizeof *record.headers;
    return record;
}

/* Valid until c->headers changes. */
static struct kafka_record without_failure_headers(struct kafka_collector *c,
                                                   const struct kafka_record *record,
                                                   const struct source_record *letter) {
    buf_clear(&c->headers);
    for (size_t i = 0; i < record->header_count; i++)
        if (!is_failure_header(c, letter, record->headers[i].name))
            buf_add(&c->headers, &record->headers[i], sizeof *record->headers);
    return with_headers(*record, &c->headers);
}

/* True if the record has the original's headers, followed only by failure headers. */
static bool extends_headers(const struct kafka_record *record, const struct kafka_record *copy,
                            const struct kafka_record *original) {
    if (copy->header_count != original->header_count)
        return false;
    for (size_t i = 0; i < copy->header_count; i++) {
        const struct kafka_header *a = &record->headers[i], *b = &original->headers[i];
        if (a->name.p != copy->headers[i].name.p || !span_equal(a->name, b->name) ||
            (a->value.p == NULL) != (b->value.p == NULL) || !span_equal(a->value, b->value))
            return false;
    }
    return true;
}

static enum kafka_match match_original(const struct kafka_record *record,
                                       const struct kafka_record *copy,
                                       const struct kafka_record *candidate,
                                       const struct source_record *letter) {
    return kafka_original_match(
        candidate,
        &(struct kafka_claim){.letter = *copy,
                              .timestamp = letter->origin.timestamp,
                              .is_pointer = is_share_pointer(letter) || has_lost_value(record)});
}

static bool has_header(const struct kafka_record *record, struct span name) {
    for (size_t i = 0; i < record->header_count; i++)
        if (span_equal(record->headers[i].name, name))
            return true;
    return false;
}

/* Gives the letter the original's key, value and headers. The headers that were added when it failed are kept for filters
 * and mappings, and origin.native lists those among them that no dialect removes (outgoing.h). */
static void take_original(struct kafka_collector *c, const struct kafka_record *record,
                          const struct kafka_record *original, struct source_record *letter) {
    buf_clear(&c->headers);
    buf_clear(&c->added_names);
    buf_add(&c->headers, original->headers, original->header_count * sizeof *original->headers);
    for (size_t i = 0; i < record->header_count; i++) {
        struct span name = record->headers[i].name;
        if (!is_failure_header(c, letter, name)) {
            if (has_header(original, name) || kafka_header_is_rewritten(name) ||
                c->added_names.n + name.n >= SOURCE_NATIVE_MAX)
                continue;
            buf_add_span(&c->added_names, name);
            buf_add_byte(&c->added_names, '\0');
        }
        buf_add(&c->headers, &record->headers[i], sizeof *record->headers);
    }
    struct kafka_record merged = with_headers(*original, &c->headers);
    struct source_record content = kafka_record_convert(&c->original, &merged);
    letter->key = content.key;
    letter->value = content.value;
    letter->metadata.headers = content.metadata.headers;
    letter->origin.timestamp = original->timestamp;
    letter->origin.native = buf_span(&c->added_names);
    letter->redrive_mark = kafka_record_header(&merged, SOURCE_REDRIVE_HEADER);
}

static bool restore_original(struct kafka_collector *c, const struct kafka_record *record,
                             struct source_record *letter, enum original_state *ret_state) {
    const struct source_origin *o = &letter->origin;
    *ret_state = ORIGINAL_NOT_NEEDED;
    /* Even a share group's copy lacks the headers. */
    if (is_exact_copy(o) || !(is_share_group(o) ? c->fetches_pointers : c->fetches_copies) ||
        !kafka_topic_name_is_valid(o->topic) || o->partition < 0 || o->partition > INT32_MAX ||
        o->offset < 0)
        return true;
    *ret_state = ORIGINAL_NOT_ALLOWED;
    if (!source_names_match(c->config->allow, o->topic))
        return true;
    const struct kafka_record *original;
    if (!kafka_fetcher_get(c->fetcher, o->topic, (int32_t)o->partition, o->offset, &original))
        return false;
    if (original == NULL) {
        *ret_state = kafka_fetcher_is_denied(c->fetcher, o->topic, (int32_t)o->partition)
                         ? ORIGINAL_DENIED
                         : ORIGINAL_GONE;
        return true;
    }
    const struct kafka_record copy = without_failure_headers(c, record, letter);
    enum kafka_match match = match_original(record, &copy, original, letter);
    *ret_state = match == KAFKA_MATCH_NONE    ? ORIGINAL_UNCERTAIN
                 : match == KAFKA_MATCH_EQUAL ? ORIGINAL_EQUAL
                                              : ORIGINAL_DIFFERENT;
    if (match == KAFKA_MATCH_EQUAL && extends_headers(record, &copy, original))
        letter->origin.timestamp = original->timestamp; /* the letter has everything else */
    else if (match != KAFKA_MATCH_NONE)
        take_original(c, record, original, letter);
    return true;
}

static void describe_origin(struct source_origin *origin, enum original_state state) {
    bool is_internal = span_equal_str(origin->dialect, "streams") &&
                       glob_match(span_str("*-repartition"), origin->topic);
    origin->needs_target = is_internal || origin->topic.n == 0;
    if (origin->note.n > 0)
        return;
    if (is_internal)
        origin->note = span_str(
            "The source is an internal topic of Kafka Streams. A redrive must name its target.");
    else if (origin->dialect.n == 0)
        origin->note = span_str(
            "The record has no known failure headers. For Kafka Connect, set "
            "errors.deadletterqueue.context.headers.enable=true. Otherwise, set the source's header-* options.");
    else
        origin->note = span_str(notes[state]);
}

/* If a framework has added its headers since, the record has failed again elsewhere. */
static bool is_write_back(const struct kafka_record *record, const struct source_origin *origin) {
    return span_equal_str(origin->dialect, "spring-kafka") && record->header_count > 0 &&
           span_equal_str(record->headers[record->header_count - 1].name, KAFKA_WRITE_BACK_HEADER);
}

/* Recognizes a record of one of Spring's retry topics, whatever its suffix, by a due time in the future. */
static bool awaits_retry(const struct kafka_record *record, const struct source_origin *origin) {
    return span_equal_str(origin->dialect, "spring-retry-topics") && record->timestamp > 0 &&
           kafka_due_time(kafka_record_header(record, KAFKA_DUE_HEADER)) - RETRY_DELAY_MS_MIN >
               record->timestamp;
}

/* 0 if the record is known to have its original's timestamp. */
static int64_t time_of_death(const struct kafka_record *record,
                             const struct source_origin *origin) {
    return record->timestamp > 0 && (record->has_append_time || !is_exact_copy(origin))
               ? record->timestamp
               : 0;
}

bool kafka_collector_add(struct kafka_collector *collector, const rd_kafka_message_t *message,
                         struct source_batch *batch) {
    struct kafka_record record = kafka_message_view(&collector->letter, message);
    struct source_record letter = kafka_record_convert(&collector->letter, &record);
    struct source_origin *origin = &letter.origin;
    letter.is_dead = true;
    origin->read_from = span_str(rd_kafka_topic_name(message->rkt));
    origin->read_partition = message->partition;
    origin->read_offset = message->offset;
    source_dialect_read(collector->config, &letter, &collector->dialect_texts);
    letter.died_at = time_of_death(&record, origin);
    if (is_write_back(&record, origin) ||
        (!record.has_append_time && awaits_retry(&record, origin)) ||
        (letter.died_at > 0 ? letter.died_at : clock_now_ms()) < collector->config->since)
        return true;
    if ((is_exact_copy(origin) && !record.has_append_time) || origin->dialect.n == 0)
        origin->timestamp = record.timestamp;
    letter.redrive_mark = kafka_record_header(&record, SOURCE_REDRIVE_HEADER);

    enum original_state state;
    if (!restore_original(collector, &record, &letter, &state))
        return false;
    /* An envelope is not expected to match its original. */
    if (state == ORIGINAL_UNCERTAIN && collector->mapping.unwrap.n > 0 &&
        span_equal_str(origin->dialect, "custom"))
        state = ORIGINAL_NOT_NEEDED;
    describe_origin(origin, state);
    origin->is_incomplete |= state < ORIGINAL_EQUAL && is_share_pointer(&letter);
    if (is_share_group(origin))
        letter.reason = glob_match(span_str("*rejected*"), letter.error) ? REASON_REJECTED
                                                                         : REASON_DELIVERY_LIMIT;
    char sent_id[SOURCE_TEXT_MAX];
    letter.sent_id = kafka_sent_id(origin->topic, origin->partition, origin->offset, sent_id);
    source_batch_add(batch, &letter);
    return true;
}
