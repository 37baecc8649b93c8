#include "sources/kafka/dialect.h"

#include "base/be.h"
#include "base/number.h"
#include "sources/connector.h"

#define LITERAL(text)                                                                              \
    { (const uint8_t *)(text), sizeof(text) - 1 }
#define COUNT(array) (sizeof(array) / sizeof(array)[0])

/* Fields that only built-in dialects have. */
enum { FIELD_CAUSE_CLASS = KAFKA_FIELD_COUNT, FIELD_COUNT };

struct suffix {
    struct span text;
    unsigned field;
};

static const struct suffix spring[] = {
    {LITERAL("original-topic"), KAFKA_FIELD_TOPIC},
    {LITERAL("original-partition"), KAFKA_FIELD_PARTITION},
    {LITERAL("original-offset"), KAFKA_FIELD_OFFSET},
    {LITERAL("original-timestamp"), KAFKA_FIELD_TIMESTAMP},
    {LITERAL("exception-fqcn"), KAFKA_FIELD_ERROR_CLASS},
    {LITERAL("exception-cause-fqcn"), FIELD_CAUSE_CLASS},
    {LITERAL("exception-message"), KAFKA_FIELD_ERROR_MESSAGE},
    {LITERAL("exception-stacktrace"), KAFKA_FIELD_STACK_TRACE},
    {LITERAL("key-exception-fqcn"), KAFKA_FIELD_ERROR_CLASS},
    {LITERAL("key-exception-message"), KAFKA_FIELD_ERROR_MESSAGE},
    {LITERAL("key-exception-stacktrace"), KAFKA_FIELD_STACK_TRACE},
};

static const struct suffix connect[] = {
    {LITERAL("topic"), KAFKA_FIELD_TOPIC},
    {LITERAL("partition"), KAFKA_FIELD_PARTITION},
    {LITERAL("offset"), KAFKA_FIELD_OFFSET},
    {LITERAL("connector.name"), KAFKA_FIELD_CONSUMER},
    {LITERAL("exception.class.name"), KAFKA_FIELD_ERROR_CLASS},
    {LITERAL("exception.message"), KAFKA_FIELD_ERROR_MESSAGE},
    {LITERAL("exception.stacktrace"), KAFKA_FIELD_STACK_TRACE},
};

static const struct suffix streams[] = {
    {LITERAL("topic"), KAFKA_FIELD_TOPIC},
    {LITERAL("partition"), KAFKA_FIELD_PARTITION},
    {LITERAL("offset"), KAFKA_FIELD_OFFSET},
    {LITERAL("exception"), KAFKA_FIELD_ERROR_CLASS},
    {LITERAL("message"), KAFKA_FIELD_ERROR_MESSAGE},
    {LITERAL("stacktrace"), KAFKA_FIELD_STACK_TRACE},
};

static const struct suffix smallrye[] = {
    {LITERAL("topic"), KAFKA_FIELD_TOPIC},
    {LITERAL("partition"), KAFKA_FIELD_PARTITION},
    {LITERAL("offset"), KAFKA_FIELD_OFFSET},
    {LITERAL("exception-class-name"), KAFKA_FIELD_ERROR_CLASS},
    {LITERAL("reason"), KAFKA_FIELD_ERROR_MESSAGE},
};

static const struct suffix share_group[] = {
    {LITERAL("topic"), KAFKA_FIELD_TOPIC},
    {LITERAL("partition"), KAFKA_FIELD_PARTITION},
    {LITERAL("offset"), KAFKA_FIELD_OFFSET},
    {LITERAL("group"), KAFKA_FIELD_CONSUMER},
    {LITERAL("delivery.count"), KAFKA_FIELD_ATTEMPTS},
    {LITERAL("message"), KAFKA_FIELD_ERROR_MESSAGE},
};

static const struct {
    const char *name;
    struct span prefix;
    const struct suffix *suffixes;
    size_t suffix_count;
} dialects[] = {
    [KAFKA_DIALECT_CUSTOM] = {.name = "custom"},
    [KAFKA_DIALECT_SPRING] = {"spring-kafka", LITERAL("kafka_dlt-"), spring, COUNT(spring)},
    [KAFKA_DIALECT_SPRING_RETRY] = {"spring-retry-topics", LITERAL("kafka_"), spring,
                                    COUNT(spring)},
    [KAFKA_DIALECT_CLOUD_STREAM] = {"spring-cloud-stream", LITERAL("x-"), spring, COUNT(spring)},
    [KAFKA_DIALECT_CONNECT] = {"connect", LITERAL("__connect.errors."), connect, COUNT(connect)},
    [KAFKA_DIALECT_STREAMS] = {"streams", LITERAL("__streams.errors."), streams, COUNT(streams)},
    [KAFKA_DIALECT_SMALLRYE] = {"smallrye", LITERAL("dead-letter-"), smallrye, COUNT(smallrye)},
    [KAFKA_DIALECT_SHARE_GROUP] = {"share-group", LITERAL("__dlq.errors."), share_group,
                                   COUNT(share_group)},
};

static bool starts_with(struct span text, struct span prefix) {
    return text.n >= prefix.n && text.p[0] == prefix.p[0] &&
           memcmp(text.p, prefix.p, prefix.n) == 0;
}

static bool ends_with(struct span text, struct span suffix) {
    return text.n >= suffix.n && memcmp(text.p + text.n - suffix.n, suffix.p, suffix.n) == 0;
}

static struct span skip(struct span text, size_t n) {
    return span_of(text.p + n, text.n - n);
}

/* The text before the first `separator`, or all of it. On a few lines, memmem spends most of its time on setup. */
static struct span before(struct span text, const char *separator) {
    const struct span wanted = span_str(separator);
    for (size_t at = 0; at < text.n; at++) {
        const uint8_t *found = memchr(text.p + at, wanted.p[0], text.n - at);
        if (found == NULL)
            break;
        at = (size_t)(found - text.p);
        if (starts_with(skip(text, at), wanted))
            return span_of(text.p, at);
    }
    return text;
}

/* The text after the first `separator`; p is NULL if there is none. */
static struct span after(struct span text, const char *separator) {
    size_t n = before(text, separator).n;
    return n < text.n ? skip(text, n + strlen(separator)) : (struct span){0};
}

const char *kafka_dialect_name(enum kafka_dialect dialect) {
    return dialects[dialect].name;
}

enum kafka_dialect kafka_dialect_parse(struct span name) {
    for (enum kafka_dialect dialect = KAFKA_DIALECT_CUSTOM; dialect < COUNT(dialects); dialect++)
        if (span_equal_str(name, dialects[dialect].name))
            return dialect;
    return KAFKA_DIALECT_UNKNOWN;
}

/* Returns the field that a header holds in a dialect, or FIELD_COUNT. */
static unsigned field_of(struct span name, enum kafka_dialect dialect,
                         const struct kafka_mapping *mapping) {
    if (dialect == KAFKA_DIALECT_CUSTOM) {
        for (unsigned i = 0; i < KAFKA_FIELD_COUNT; i++)
            if (mapping->headers[i].n > 0 && span_equal(name, mapping->headers[i]))
                return i;
    } else if (starts_with(name, dialects[dialect].prefix)) {
        name = skip(name, dialects[dialect].prefix.n);
        for (size_t i = 0; i < dialects[dialect].suffix_count; i++)
            if (span_equal(name, dialects[dialect].suffixes[i].text))
                return dialects[dialect].suffixes[i].field;
    }
    return FIELD_COUNT;
}

/* SmallRye prepends its headers; all other frameworks append theirs. */
static enum kafka_dialect newest_dialect(const struct kafka_record *record,
                                         const struct kafka_mapping *mapping) {
    if (record->header_count > 0 &&
        field_of(record->headers[0].name, KAFKA_DIALECT_SMALLRYE, mapping) != FIELD_COUNT)
        return KAFKA_DIALECT_SMALLRYE;
    for (size_t i = record->header_count; i-- > 0;)
        for (enum kafka_dialect dialect = KAFKA_DIALECT_CUSTOM; dialect < COUNT(dialects);
             dialect++)
            if (field_of(record->headers[i].name, dialect, mapping) != FIELD_COUNT)
                return dialect;
    return KAFKA_DIALECT_UNKNOWN;
}

/* Decimal text or a big-endian integer. Four bytes can be either; digits are taken as text. Returns -1 if invalid. */
static int64_t parse_number(struct span value, int64_t max) {
    uint64_t number = UINT64_MAX;
    if (number_parse(value, (uint64_t)max, &number))
        return (int64_t)number;
    if (value.n == 0 || value.p[0] >= ' ') /* other text, such as "null" */
        return -1;
    if (value.n == 1)
        number = value.p[0];
    else if (value.n == 4)
        number = be_get32(value.p);
    else if (value.n == 8)
        number = be_get64(value.p);
    return number <= (uint64_t)max ? (int64_t)number : -1;
}

static bool is_wrapper(struct span class) {
    static const struct span wrappers[] = {LITERAL(".ListenerExecutionFailedException"),
                                           LITERAL(".TimestampedException"),
                                           LITERAL(".DeserializationException"),
                                           LITERAL(".MessagingException"),
                                           LITERAL(".RetryException"),
                                           LITERAL(".MessageHandlingException")};
    if (!starts_with(class, span_str("org.springframework.")))
        return false;
    for (size_t i = 0; i < COUNT(wrappers); i++)
        if (ends_with(class, wrappers[i]))
            return true;
    return false;
}

/* Parses "package.Class: message" at the start of a Java stack trace. The message ends at the first frame. */
static bool parse_exception(struct span text, struct span *ret_class, struct span *ret_message) {
    text = before(before(text, "\n\tat "), "\n\t... ");
    while (text.n > 0 && (text.p[text.n - 1] == '\r' || text.p[text.n - 1] == '\n'))
        text.n--;
    struct span class = before(text, ": ");
    if (class.n == 0 || memchr(class.p, '.', class.n) == NULL ||
        memchr(class.p, ' ', class.n) != NULL || memchr(class.p, '\n', class.n) != NULL)
        return false;
    *ret_class = class;
    *ret_message = after(text, ": ");
    return true;
}

/* Follows the chain of causes to its root. With `unwrap`, the first cause that is no wrapper becomes the error. */
static void read_causes(struct kafka_failure *f, bool unwrap) {
    static const char separator[] = "\nCaused by: ";
    for (struct span rest = f->stack_trace; rest.n > 0;) {
        struct span cause = before(rest, separator), message = {0};
        if (parse_exception(cause, &f->root_class, &message) && unwrap) {
            f->error_class = f->root_class;
            f->error_message = message;
            f->stack_trace = rest;
            unwrap = is_wrapper(f->error_class);
        }
        rest = after(skip(rest, cause.n), separator);
    }
}

static void read_error(struct kafka_failure *f, const struct span values[static FIELD_COUNT]) {
    f->error_class = values[KAFKA_FIELD_ERROR_CLASS];
    f->error_message = values[KAFKA_FIELD_ERROR_MESSAGE];
    f->stack_trace = values[KAFKA_FIELD_STACK_TRACE];
    bool is_wrapped = is_wrapper(f->error_class);
    read_causes(f, is_wrapped || f->error_class.n == 0);
    if (is_wrapped && is_wrapper(f->error_class)) { /* the trace is missing or truncated */
        struct span message = after(values[KAFKA_FIELD_ERROR_MESSAGE], "; ");
        if (values[FIELD_CAUSE_CLASS].n > 0)
            f->error_class = values[FIELD_CAUSE_CLASS];
        if (message.p != NULL)
            f->error_message = message;
    }
    if (f->dialect == KAFKA_DIALECT_SMALLRYE && span_equal(f->error_message, f->error_class))
        f->error_message = (struct span){0};
}

/* Spring Kafka writes the group and the attempts under the same names with and without retry topics. */
static void read_spring_consumer(struct kafka_failure *f, const struct kafka_record *record) {
    f->consumer = kafka_record_header(record, "kafka_dlt-original-consumer-group");
    int64_t next_attempt =
        parse_number(kafka_record_header(record, "retry_topic-attempts"), INT32_MAX);
    if (f->dialect == KAFKA_DIALECT_SPRING_RETRY && next_attempt > 1)
        f->attempts = (int32_t)next_attempt - 1;
    else
        f->attempts =
            (int32_t)parse_number(kafka_record_header(record, "kafka_deliveryAttempt"), INT32_MAX);
}

void kafka_failure_parse(const struct kafka_record *record, const struct kafka_mapping *mapping,
                         struct kafka_failure *ret_failure) {
    struct kafka_failure f = {.dialect = newest_dialect(record, mapping)};
    struct span values[FIELD_COUNT + 1] = {0}; /* the last one receives all other headers */
    for (size_t i = 0; f.dialect != KAFKA_DIALECT_UNKNOWN && i < record->header_count; i++) {
        const struct kafka_header *header =
            &record
                 ->headers[f.dialect == KAFKA_DIALECT_SMALLRYE ? record->header_count - 1 - i : i];
        values[field_of(header->name, f.dialect, mapping)] = header->value;
    }
    if (kafka_topic_name_is_valid(values[KAFKA_FIELD_TOPIC]))
        f.topic = values[KAFKA_FIELD_TOPIC];
    f.partition = (int32_t)parse_number(values[KAFKA_FIELD_PARTITION], INT32_MAX);
    f.offset = parse_number(values[KAFKA_FIELD_OFFSET], INT64_MAX - 1);
    f.timestamp = parse_number(values[KAFKA_FIELD_TIMESTAMP], INT64_MAX);
    f.consumer = values[KAFKA_FIELD_CONSUMER];
    f.attempts = (int32_t)parse_number(values[KAFKA_FIELD_ATTEMPTS], INT32_MAX);
    if (f.dialect == KAFKA_DIALECT_SPRING || f.dialect == KAFKA_DIALECT_SPRING_RETRY)
        read_spring_consumer(&f, record);
    read_error(&f, values);
    *ret_failure = f;
}

bool kafka_header_is_stripped(struct span name, enum kafka_dialect dialect,
                              const struct kafka_mapping *mapping) {
    static const struct span prefixes[] = {LITERAL("kafka_dlt-"),
                                           LITERAL("kafka_original-"),
                                           LITERAL("kafka_exception-"),
                                           LITERAL("kafka_key-exception-"),
                                           LITERAL("retry_topic-"),
                                           LITERAL("kafka_deliveryAttempt"),
                                           LITERAL("__connect.errors."),
                                           LITERAL("__streams.errors."),
                                           LITERAL("__dlq.errors."),
                                           LITERAL("dead-letter-"),
                                           LITERAL("deserialization-failure-"),
                                           LITERAL(SOURCE_REDRIVE_HEADER),
                                           LITERAL(KAFKA_WRITE_BACK_HEADER)};
    for (size_t i = 0; i < COUNT(prefixes); i++)
        if (starts_with(name, prefixes[i]))
            return true;
    if (dialect == KAFKA_DIALECT_CLOUD_STREAM)
        return starts_with(name, span_str("x-original-")) ||
               starts_with(name, span_str("x-exception-"));
    return dialect == KAFKA_DIALECT_CUSTOM && field_of(name, dialect, mapping) != FIELD_COUNT;
}

bool kafka_topic_name_is_valid(struct span name) {
    for (size_t i = 0; i < name.n; i++) {
        uint8_t c = name.p[i], lower = c | 0x20;
        if (!(lower >= 'a' && lower <= 'z') && !(c >= '0' && c <= '9') && c != '.' && c != '_' &&
            c != '-')
            return false;
    }
    return name.n > 0 && name.n <= KAFKA_TOPIC_BYTES_MAX;
}

bool kafka_topic_is_retry(struct span name) {
    struct span stem = name;
    while (stem.n > 0 && stem.p[stem.n - 1] >= '0' && stem.p[stem.n - 1] <= '9')
        stem.n--;
    return ends_with(stem, span_str(stem.n < name.n ? "-retry-" : "-retry"));
}
