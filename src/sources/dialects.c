#include "sources/dialects.h"

#include "base/encoding.h"
#include "model/dialect/attempt.h"
#include "model/dialect/dialect.h"
#include "model/dialect/mapping.h"
#include "model/dialect/text.h"

#define DEFAULT_TOPIC_NOTE "The topic comes from the source's option default-topic."
#define QUEUE_TABLE_NOTE "The topic comes from the source's option queues."

/* -- options --------------------------------------------------------------------------------- */

bool source_dialect_has_option(struct span name) {
    return dialect_mapping_has_option(name) || span_equal_str(name, "default-topic") ||
           span_equal_str(name, "queues");
}

static struct span option(const struct source_config *config, const char *name) {
    return span_str(source_option(config, name));
}

struct dialect_mapping source_dialect_mapping(const struct source_config *config) {
    return dialect_mapping_read(config->options);
}

/* An item of default-topic. Without a pattern, it matches every letter. */
static struct span default_topic_item(struct span item, struct span *ret_pattern) {
    const struct span topic = text_after(item, "=");
    *ret_pattern = topic.p != NULL ? encoding_trim(text_before(item, "=")) : span_str("*");
    return topic.p != NULL ? encoding_trim(topic) : item;
}

bool source_dialect_check(struct source_context *context) {
    const char *rule = NULL;
    const char *invalid = dialect_mapping_find_invalid(context->config->options, &rule);
    if (invalid != NULL)
        return source_fail(context, "the option %s %s", invalid, rule);
    for (struct span list = option(context->config, "default-topic"), item, pattern;
         dialect_list_next(&list, ',', &item);) {
        const struct span topic = default_topic_item(item, &pattern);
        if (topic.n == 0 || pattern.n == 0 || text_contains(topic, "*"))
            return source_fail(context, "the option default-topic must be TOPIC or "
                                        "PATTERN=TOPIC,..., without a * in TOPIC");
    }
    return true;
}

/* The patterns match the dead-letter topic or the consumer. */
static struct span default_topic(const struct source_config *config,
                                 const struct source_origin *origin) {
    for (struct span list = option(config, "default-topic"), item, pattern;
         dialect_list_next(&list, ',', &item);) {
        const struct span topic = default_topic_item(item, &pattern);
        if (source_pattern_matches(pattern, origin->read_from) ||
            (origin->consumer.n > 0 && source_pattern_matches(pattern, origin->consumer)))
            return topic;
    }
    return (struct span){0};
}

/* -- letters --------------------------------------------------------------------------------- */

static enum dialect_broker broker_of(const struct source_config *config) {
    const struct connector *connector = connector_find(config->url);
    const char *name = connector != NULL ? connector->name : "";
    return strcmp(name, "kafka") == 0      ? DIALECT_KAFKA
           : strcmp(name, "rabbitmq") == 0 ? DIALECT_RABBITMQ
           : strcmp(name, "sqs") == 0      ? DIALECT_SQS
                                           : DIALECT_OTHER_BROKER;
}

struct letter {
    struct dialect_mapping mapping;
    struct dialect_view view;
};

static struct dialect_letter letter_of(const struct source_config *config,
                                       const struct source_record *r,
                                       const struct dialect_mapping *mapping) {
    return (struct dialect_letter){.broker = broker_of(config),
                                   .mapping = mapping,
                                   .headers = r->metadata.headers.p != NULL
                                                  ? r->metadata.headers
                                                  : metadata_unpack(r->envelope).headers,
                                   .key = r->key,
                                   .value = r->value,
                                   .origin = &r->origin,
                                   .reason = r->reason};
}

static void letter_init(struct letter *l, const struct source_config *config,
                        const struct source_record *r) {
    l->mapping = source_dialect_mapping(config);
    const struct dialect_letter letter = letter_of(config, r, &l->mapping);
    dialect_view_init(&l->view, &letter);
}

/* Copies the spans into an empty buffer, and points them there. NULL pointers remain. */
static void move_spans(struct span *const *spans, size_t count, struct buf *out) {
    size_t bytes = 0;
    for (size_t i = 0; i < count; i++)
        bytes += spans[i]->n;
    (void)buf_reserve(out, bytes);
    for (size_t i = 0; i < count; i++) {
        const uint8_t *copy = out->p + out->n;
        buf_add_span(out, *spans[i]);
        if (spans[i]->p != NULL)
            spans[i]->p = copy;
    }
}

/* -- reading --------------------------------------------------------------------------------- */

static void set_topic(struct source_origin *o, struct span topic) {
    if (topic.n == 0 || !span_equal(o->topic, topic))
        o->needs_target = topic.n == 0;
    o->topic = topic;
}

static void apply_origin(const struct dialect_failure *f, struct source_origin *o) {
    /* When a stored letter is read again, the broker's evidence for an inferred topic is gone. */
    bool keeps_topic = (f->is_topic_inferred || span_equal_str(o->note, SOURCE_BINDING_NOTE)) &&
                       o->topic.n > 0 && span_equal_str(o->dialect, f->name);
    if (f->is_republished && !keeps_topic) {
        if (o->topic.n > 0 && !span_equal(o->topic, f->texts[DIALECT_TOPIC])) {
            o->consumer = (struct span){0};
            o->partition = -1;
        }
        set_topic(o, f->texts[DIALECT_TOPIC]);
    }
    if (f->name != NULL && (f->is_republished || o->dialect.n == 0))
        o->dialect = span_str(f->name);
    if (f->texts[DIALECT_CONSUMER].n > 0)
        o->consumer = f->texts[DIALECT_CONSUMER];
    o->partition = f->partition >= 0 ? f->partition : o->partition;
    o->offset = f->offset >= 0 ? f->offset : o->offset;
    o->timestamp = f->timestamp >= 0 ? f->timestamp : o->timestamp;
    o->attempts = f->attempts >= 0 ? f->attempts : o->attempts;
}

static void apply_error(const struct dialect_failure *f, struct source_record *r) {
    const struct span *texts = f->texts;
    if (texts[DIALECT_ERROR_CLASS].n + texts[DIALECT_ERROR].n + texts[DIALECT_TRACE].n == 0 ||
        (f->is_error_weak && r->error_class.n > 0))
        return;
    r->error_class = texts[DIALECT_ERROR_CLASS];
    if (!f->is_error_weak || texts[DIALECT_ERROR].n > 0)
        r->error = texts[DIALECT_ERROR];
    r->detail = texts[DIALECT_TRACE];
    r->origin.root_class = f->root_class;
}

static void apply_default_topic(const struct source_config *config, bool is_inferred,
                                struct source_origin *o) {
    const struct span topic = default_topic(config, o);
    if (topic.n == 0 || (o->topic.n > 0 && !is_inferred))
        return;
    set_topic(o, topic);
    o->note = span_str(DEFAULT_TOPIC_NOTE);
}

bool source_dialect_read_routed(const struct source_config *config, struct source_record *r,
                                struct source_route *route, struct buf *scratch) {
    struct source_origin *o = &r->origin;
    /* The option may have changed. */
    if (span_equal_str(o->note, DEFAULT_TOPIC_NOTE) || span_equal_str(o->note, QUEUE_TABLE_NOTE)) {
        o->note = (struct span){0};
        set_topic(o, (struct span){0});
    }
    struct letter l;
    letter_init(&l, config, r);
    l.view.letter.routing_key = route->key;
    struct dialect_failure f = dialect_read(&l.view);
    struct span *spans[DIALECT_FIELD_COUNT + 1] = {[DIALECT_FIELD_COUNT] = &f.root_class};
    for (size_t i = 0; i < DIALECT_FIELD_COUNT; i++)
        spans[i] = &f.texts[i];
    buf_clear(scratch);
    move_spans(spans, DIALECT_FIELD_COUNT + 1, scratch);
    if (f.is_republished && l.view.letter.broker == DIALECT_RABBITMQ) {
        r->reason = REASON_NONE;
        r->died_at = 0;
        o->attempts = -1;
    }
    dialect_view_release(&l.view);

    apply_origin(&f, o);
    apply_error(&f, r);
    apply_default_topic(config, f.is_topic_inferred, o);
    const struct source_route original = {f.texts[DIALECT_EXCHANGE], f.texts[DIALECT_ROUTING_KEY]};
    if (f.is_republished && original.key.p != NULL && original.key.n <= ENVELOPE_TEXT &&
        original.exchange.n <= ENVELOPE_TEXT)
        *route = original;
    r->has_dialect_applied = true;
    return f.is_republished;
}

void source_dialect_read(const struct source_config *config, struct source_record *record,
                         struct buf *scratch) {
    (void)source_dialect_read_routed(config, record, &(struct source_route){0}, scratch);
}

void source_dialect_apply_queues(const struct source_config *config, struct source_record *record) {
    struct source_origin *o = &record->origin;
    if (config->queues == NULL)
        return;
    struct letter l;
    letter_init(&l, config, record);
    const struct dialect_failure f = dialect_read(&l.view);
    const struct span listed = queue_table_find(config->queues, &f);
    const bool names_consumer = f.texts[DIALECT_CONSUMER].n > 0;
    dialect_view_release(&l.view);
    if (listed.n == 0 || span_equal(listed, o->topic))
        return;
    set_topic(o, listed);
    o->note = span_str(QUEUE_TABLE_NOTE);
    /* These belong to the former topic. */
    o->partition = o->offset = -1;
    o->message_id = (struct span){0};
    if (!names_consumer)
        o->consumer = (struct span){0};
}

const char *source_dialect_framework(const struct source_config *config,
                                     const struct source_record *record) {
    struct letter l;
    letter_init(&l, config, record);
    const char *name = dialect_framework(&l.view);
    dialect_view_release(&l.view);
    return name;
}

void source_dialect_propose(const struct source_config *config, const struct source_record *record,
                            struct dialect_proposal *proposal) {
    const struct source_origin *o = &record->origin;
    const bool is_known[DIALECT_MAPPED_COUNT] = {
        [DIALECT_TOPIC] = o->topic.n > 0 && !span_equal_str(o->note, DEFAULT_TOPIC_NOTE),
        [DIALECT_PARTITION] = o->partition >= 0,
        [DIALECT_OFFSET] = o->offset >= 0,
        [DIALECT_TIMESTAMP] = o->timestamp >= 0 && o->dialect.n > 0,
        [DIALECT_CONSUMER] = o->consumer.n > 0,
        [DIALECT_ATTEMPTS] = o->attempts >= 0,
        [DIALECT_ERROR_CLASS] = record->error_class.n > 0,
        [DIALECT_ERROR] = record->error.n > 0,
        [DIALECT_TRACE] = record->detail.n > 0};
    unsigned known = 0;
    for (size_t i = 0; i < DIALECT_MAPPED_COUNT; i++)
        known |= (unsigned)is_known[i] << i;
    const struct dialect_mapping mapping = source_dialect_mapping(config);
    const struct dialect_letter letter = letter_of(config, record, &mapping);
    dialect_proposal_add(proposal, &letter, known);
}

/* -- sending --------------------------------------------------------------------------------- */

static void pack_envelope(struct span stored, struct span properties, struct buf *out) {
    struct envelope v;
    if (envelope_unpack(stored, &v) != OK)
        envelope_init(&v);
    v.properties = properties;
    envelope_pack(out, &v);
}

const char *source_dialect_prepare(const struct source_config *config, struct source_record *r,
                                   bool keeps_retry_count, struct buf *scratch) {
    /* A skipped record comes from its own topic, so it has no envelope or failure headers to remove. */
    if (r->origin.read_from.n + r->origin.dialect.n == 0 && broker_of(config) == DIALECT_KAFKA)
        return NULL;
    struct letter l;
    letter_init(&l, config, r);
    l.view.keeps_retry_count = keeps_retry_count;
    const struct dialect_message m = dialect_prepare(&l.view);
    struct buf envelope = {.max = SIZE_MAX};
    struct span *changed[4] = {&r->metadata.headers, &r->key};
    size_t count = 2;
    r->metadata.headers = m.headers;
    r->key = m.key;
    if (m.value.p != r->value.p) {
        r->value = m.value;
        changed[count++] = &r->value;
    }
    if (m.properties.n > 0) {
        pack_envelope(r->envelope, m.properties, &envelope);
        r->envelope = buf_span(&envelope);
        changed[count++] = &r->envelope;
    }
    move_spans(changed, count, scratch);
    buf_release(&envelope);
    dialect_view_release(&l.view);
    return m.refusal;
}

static bool has_own_retry_count(struct span headers) {
    return attempt_history_read(headers).has_unknown_retries;
}

void source_dialect_inspect(const struct source_config *config, struct source_destination *d) {
    const char *obstacle = NULL, *note = NULL, *refusal = NULL;
    bool may_have_copies = false, has_retry_count = false, keeps_own_count = false,
         loses_own_count = false;
    struct buf options = {.max = SIZE_MAX};
    for (size_t i = 0; i < d->example_count; i++) {
        struct letter l;
        letter_init(&l, config, &d->examples[i]);
        const struct dialect_message m = dialect_prepare(&l.view);
        if (options.n == 0)
            attempt_add_counter_options(m.headers, d->patch, &options);
        obstacle = m.obstacle != NULL ? m.obstacle : obstacle;
        refusal = m.refusal != NULL ? m.refusal : refusal;
        note = m.note != NULL ? m.note : note;
        if (dialect_has_retry_count(&l.view))
            has_retry_count = true;
        else if (has_own_retry_count(m.headers) && d->patch.n == 0)
            keeps_own_count = true;
        else
            loses_own_count |=
                has_own_retry_count(l.view.letter.headers) || d->examples[i].origin.attempts > 1;
        may_have_copies |= d->examples[i].reason == REASON_REJECTED &&
                           span_equal_str(d->examples[i].origin.dialect, "x-death") &&
                           span_equal_str(span_str(dialect_framework(&l.view)), "symfony");
        dialect_view_release(&l.view);
    }
    d->keeps_retry_count = (has_retry_count || keeps_own_count) && !loses_own_count;
    if (options.n > 0)
        source_destination_report(d, FINDING_WARNING,
                                  "Some letters for %.*s " ATTEMPT_COUNTER_ADVICE "%.*s.",
                                  (int)d->topic.n, d->topic.p, (int)options.n, options.p);
    buf_release(&options);
    if (refusal != NULL)
        source_destination_report(d, FINDING_WARNING, "Some letters for %.*s stay dead: %s.",
                                  (int)d->topic.n, d->topic.p, refusal);
    if (obstacle != NULL)
        source_destination_report(
            d, FINDING_NO_WAY_BACK,
            "Some letters for %.*s would not come back after a second failure: %s.",
            (int)d->topic.n, d->topic.p, obstacle);
    if (may_have_copies)
        source_destination_report(
            d, FINDING_WARNING,
            "Symfony Messenger also rejects a message that it has sent to a retry or to its failure transport, so the letters for %.*s may repeat work.",
            (int)d->topic.n, d->topic.p);
    if (has_retry_count)
        source_destination_report(
            d, FINDING_NOTE,
            "Some letters for %.*s have a retry counter. %s, so that a failure returns at once.%s",
            (int)d->topic.n, d->topic.p,
            d->observe_ms > 0 ? "Those of a sample keep it"
                              : "In a job that awaits proof, they keep it",
            d->observe_ms > 0
                ? " The others get all their retries again."
                : " With --observe, those after the sample get all their retries again.");
    if (note != NULL)
        source_destination_report(d, FINDING_NOTE, "Some letters for %.*s are changed: %s.",
                                  (int)d->topic.n, d->topic.p, note);
}

uint64_t source_dialect_digest(const struct source_config *config,
                               const struct source_record *record) {
    const struct dialect_mapping mapping = source_dialect_mapping(config);
    const struct dialect_letter letter = letter_of(config, record, &mapping);
    return dialect_digest(&letter);
}
