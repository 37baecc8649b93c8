/* Reads a failure: first the dialect's, then the user's mapping, then x-error. */
#include "base/ascii.h"
#include "model/dialect/exception.h"
#include "model/dialect/table.h"

#define KAFKA_TOPIC_BYTES_MAX 249

static bool is_kafka_topic(struct span name) {
    for (size_t i = 0; i < name.n; i++) {
        uint8_t c = name.p[i], lower = c | 0x20;
        if (!(lower >= 'a' && lower <= 'z') && !is_digit(c) && c != '.' && c != '_' && c != '-')
            return false;
    }
    return name.n <= KAFKA_TOPIC_BYTES_MAX;
}

static bool has_error(const struct dialect_failure *f) {
    return f->texts[DIALECT_ERROR_CLASS].n + f->texts[DIALECT_ERROR].n + f->texts[DIALECT_TRACE].n >
           0;
}

static void set_field(struct dialect_view *view, struct dialect_failure *f,
                      enum dialect_field field, struct value value) {
    const struct span text = dialect_value_text(view, value);
    if (field == DIALECT_TOPIC &&
        (text.n == 0 || (view->letter.broker == DIALECT_KAFKA && !is_kafka_topic(text))))
        return;
    f->texts[field] = text;
    if (field == DIALECT_TOPIC)
        f->is_republished = true;
    else if (field == DIALECT_PARTITION)
        f->partition = dialect_number(value, INT32_MAX);
    else if (field == DIALECT_OFFSET)
        f->offset = dialect_number(value, INT64_MAX - 1);
    else if (field == DIALECT_TIMESTAMP)
        f->timestamp = dialect_number(value, INT64_MAX);
    else if (field == DIALECT_ATTEMPTS)
        f->attempts = dialect_number(value, INT32_MAX);
}

static void read_row(struct dialect_view *view, const struct dialect *d,
                     struct dialect_failure *f) {
    for (enum dialect_field field = 0; field < DIALECT_FIELD_COUNT; field++)
        if (d->fields[field] != NULL)
            set_field(view, f, field, dialect_value(view, d->prefix, d->fields[field]));
    if (d->parse_error != NULL)
        d->parse_error(f);
    if (d->read != NULL)
        d->read(view, f);
}

static const struct dialect_failure unknown = {
    .partition = -1, .offset = -1, .timestamp = -1, .attempts = -1};

/* Mapped fields replace the dialect's. If they are stale, they only fill its gaps. */
static void read_mapping(struct dialect_view *view, struct dialect_failure *f) {
    bool has_trace = false;
    for (enum dialect_field field = 0; field < DIALECT_MAPPED_COUNT; field++) {
        const struct value value = dialect_mapped_value(view, field);
        if (value.type == VALUE_NULL || (view->is_mapping_stale && f->texts[field].p != NULL))
            continue;
        if (field == DIALECT_TOPIC && !view->is_mapping_stale) {
            /* On Kafka, the dialect's position belongs to its own topic. */
            if (view->letter.broker == DIALECT_KAFKA &&
                !span_equal(f->texts[field], dialect_value_text(view, value)))
                *f = unknown;
            f->name = NULL;
            f->is_topic_inferred = false;
        }
        if (f->name == NULL)
            f->name = DIALECT_CUSTOM;
        set_field(view, f, field, value);
        has_trace |= field == DIALECT_TRACE || field == DIALECT_ERROR_CLASS;
    }
    if (has_trace)
        exception_unwrap_java(f);
}

struct dialect_failure dialect_read(struct dialect_view *view) {
    struct dialect_failure f = unknown;
    f.name = dialect_framework(view);
    if (view->dialect != NULL)
        read_row(view, view->dialect, &f);
    read_mapping(view, &f);
    if (has_error(&f))
        return f;
    f.is_error_weak = true;
    read_row(view, &dialect_plain, &f);
    if (!has_error(&f))
        f.texts[DIALECT_ERROR_CLASS] = f.texts[DIALECT_TASK];
    return f;
}
