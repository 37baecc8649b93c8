/* The packed origin: flags (1), six numbers (8 each), eight texts and the schema (length 2, bytes), then the native data. */
#include "model/source_record.h"

#include "base/glob.h"
#include "base/le.h"
#include "base/limits.h"
#include "base/number.h"

enum {
    IS_INCOMPLETE = 1,
    NEEDS_TARGET = 2,
    IS_LIVE = 4,
    IS_POSSIBLE_DUPLICATE = 8,
    IS_OUTBOX_ROW = 16,
    IS_UNPARSED = 32,
    FLAGS_ALL = 63
};
enum { NUMBERS = 6, TEXTS = 8, FIXED_BYTES = 1 + 8 * NUMBERS };

struct layout {
    int64_t *numbers[NUMBERS];
    struct span *texts[TEXTS];
};

static struct layout layout_of(struct source_origin *o) {
    return (struct layout){{&o->partition, &o->offset, &o->attempts, &o->timestamp,
                            &o->read_partition, &o->read_offset},
                           {&o->topic, &o->consumer, &o->message_id, &o->root_class, &o->dialect,
                            &o->read_from, &o->note, &o->format}};
}

void source_text_add(struct span text, size_t max, struct buf *out) {
    text = span_cut_utf8(text, max);
    if (span_is_utf8(text)) {
        buf_add_span(out, text);
        return;
    }
    for (size_t i = 0; i < text.n;) {
        uint8_t lead = text.p[i];
        struct span next = span_of(text.p + i, lead < 0x80   ? 1
                                               : lead < 0xe0 ? 2
                                               : lead < 0xf0 ? 3
                                                             : 4);
        if (next.n > text.n - i || !span_is_utf8(next))
            next = span_str("?");
        buf_add_span(out, next);
        i += next.n;
    }
}

void source_origin_pack(const struct source_origin *origin, struct buf *out) {
    struct source_origin o = *origin;
    const struct layout layout = layout_of(&o);
    if (o.native.n > SOURCE_NATIVE_MAX) {
        o.native.n = 0;
        o.is_incomplete = true;
    }
    o.needs_target |= o.topic.n > SOURCE_ORIGIN_TEXT_MAX || !span_is_utf8(o.topic);
    uint8_t fixed[FIXED_BYTES] = {
        (uint8_t)((o.is_incomplete ? IS_INCOMPLETE : 0) | (o.needs_target ? NEEDS_TARGET : 0) |
                  (o.is_live ? IS_LIVE : 0) | (o.is_outbox_row ? IS_OUTBOX_ROW : 0) |
                  (o.is_unparsed ? IS_UNPARSED : 0) |
                  (o.is_possible_duplicate ? IS_POSSIBLE_DUPLICATE : 0))};
    for (size_t i = 0; i < NUMBERS; i++)
        le_put64(fixed + 1 + 8 * i, (uint64_t)*layout.numbers[i]);
    buf_add(out, fixed, sizeof fixed);
    for (size_t i = 0; i < TEXTS; i++) {
        buf_add(out, "\0", 2);
        size_t start = out->n;
        source_text_add(*layout.texts[i], SOURCE_ORIGIN_TEXT_MAX, out);
        le_put16(out->p + start - 2, (uint16_t)(out->n - start));
    }
    uint8_t length[2];
    le_put16(length, o.schema.n <= UINT16_MAX ? (uint16_t)o.schema.n : 0);
    buf_add(out, length, sizeof length);
    buf_add(out, o.schema.p, le_get16(length));
    buf_add_span(out, o.native);
}

bool source_origin_unpack(struct span packed, struct source_origin *ret) {
    if (packed.n < FIXED_BYTES || packed.p[0] > FLAGS_ALL)
        return false;
    struct source_origin o = {.is_incomplete = packed.p[0] & IS_INCOMPLETE,
                              .needs_target = packed.p[0] & NEEDS_TARGET,
                              .is_live = packed.p[0] & IS_LIVE,
                              .is_outbox_row = packed.p[0] & IS_OUTBOX_ROW,
                              .is_unparsed = packed.p[0] & IS_UNPARSED,
                              .is_possible_duplicate = packed.p[0] & IS_POSSIBLE_DUPLICATE};
    const struct layout layout = layout_of(&o);
    for (size_t i = 0; i < NUMBERS; i++)
        *layout.numbers[i] = (int64_t)le_get64(packed.p + 1 + 8 * i);
    size_t at = FIXED_BYTES;
    for (size_t i = 0; i < TEXTS; i++) {
        if (packed.n - at < 2)
            return false;
        struct span text = span_of(packed.p + at + 2, le_get16(packed.p + at));
        at += 2 + text.n;
        if (at > packed.n || text.n > SOURCE_ORIGIN_TEXT_MAX || !span_is_utf8(text))
            return false;
        *layout.texts[i] = text;
    }
    if (packed.n - at < 2 || le_get16(packed.p + at) > packed.n - at - 2)
        return false;
    o.schema = span_of(packed.p + at + 2, le_get16(packed.p + at));
    at += 2 + o.schema.n;
    o.native = span_of(packed.p + at, packed.n - at);
    if (o.native.n > SOURCE_NATIVE_MAX)
        return false;
    *ret = o;
    return true;
}

bool source_origin_returns_to(const struct source_origin *origin, struct span topic) {
    /* A Pub/Sub subscription may have the name of a topic. */
    return span_equal(topic, origin->read_from) && !span_equal(topic, origin->topic);
}

bool source_pattern_matches(struct span pattern, struct span name) {
    const uint8_t *slash =
        name.n > 0 && memmem(name.p, name.n, "://", 3) ? memrchr(name.p, '/', name.n) : NULL;
    return glob_match(pattern, name) ||
           (slash &&
            glob_match(pattern, span_of(slash + 1, (size_t)(name.p + name.n - slash - 1))));
}

void redrive_mark_write(struct redrive_mark mark, struct buf *out) {
    buf_add_u64(out, mark.id);
    buf_add_byte(out, '.');
    buf_add_u64(out, mark.redrive_count);
    buf_add_byte(out, '.');
    buf_add_i64(out, mark.created_at);
}

void redrive_mark_add_attempt(uint32_t attempt, struct buf *out) {
    if (attempt > 0) {
        buf_add_byte(out, '-');
        buf_add_u64(out, attempt);
    }
}

struct redrive_mark redrive_mark_parse(struct span text) {
    const uint8_t *attempt = text.n > 0 ? memchr(text.p, '-', text.n) : NULL;
    if (attempt)
        text.n = (size_t)(attempt - text.p);
    const uint8_t *first = text.n > 0 ? memchr(text.p, '.', text.n) : NULL;
    const uint8_t *last = first ? memrchr(text.p, '.', text.n) : NULL;
    uint64_t id, count, at;
    if (first == last || !number_parse(span_of(text.p, (size_t)(first - text.p)), LIMIT_ID, &id) ||
        !number_parse(span_of(first + 1, (size_t)(last - first - 1)), UINT16_MAX, &count) ||
        !number_parse(span_of(last + 1, (size_t)(text.p + text.n - last - 1)), LIMIT_TIME_MS, &at))
        return (struct redrive_mark){0};
    return (struct redrive_mark){id, (uint16_t)count, (int64_t)at};
}

const char *const source_members[] = {
    "url",     "dead", "allow", "live",     "group",  "dlt", "watch", "backlog", "observe_seconds",
    "options", "copy", "max",   "since_ms", "outbox", NULL};

void source_members_write(const struct json *object, struct buf *out) {
    buf_add_byte(out, '{');
    for (const char *const *name = source_members; *name; name++) {
        const struct json *v = json_get(object, *name);
        bool is_container = json_is(v, JSON_ARRAY) || json_is(v, JSON_OBJECT);
        if (v == NULL || json_is(v, JSON_NULL) || (is_container && json_count(v) == 0))
            continue;
        buf_printf(out, "%s\"%s\":", out->n > 1 ? "," : "", *name);
        json_dump_exact(v, out);
    }
    buf_add_byte(out, '}');
}
