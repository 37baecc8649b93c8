#include "model/schema/avro_encode.h"

#include "base/be.h"
#include "base/json_edit.h"
#include "base/le.h"
#include "base/mem.h"
#include "base/varint.h"
#include "model/schema/avro.h"
#include "model/schema/decimal.h"
#include "model/schema/decode_limits.h"

#include <math.h>
#include <stdlib.h>

enum {
    /* Trying the branches of nested unions can take exponential time. A unit is about one byte read. */
    WORK_MAX = 32 * 1024 * 1024,
    WORK_PER_VALUE = 64,
    WORK_PER_FAILURE = 256,
};

struct encoder {
    struct buf *out;
    struct violation *violation;
    int64_t work_left;
    unsigned depth;
    bool is_default; /* the value comes from the schema, where bytes are written as Latin-1 */
};

static bool encode(struct encoder *e, const struct avro_type *t, const struct json *v,
                   struct avro_original old, const struct location *at);

static void put_long(struct buf *out, int64_t value) {
    uint64_t rest = ((uint64_t)value << 1) ^ (value < 0 ? UINT64_MAX : 0);
    for (; rest >= 0x80; rest >>= 7)
        buf_add_byte(out, (uint8_t)(rest | 0x80));
    buf_add_byte(out, (uint8_t)rest);
}

static void put_bytes(struct buf *out, struct span bytes) {
    put_long(out, (int64_t)bytes.n);
    buf_add_span(out, bytes);
}

/* -- types ----------------------------------------------------------------------------------- */

static bool is_binary(const struct avro_type *t) {
    return t->kind == AVRO_BYTES || t->kind == AVRO_FIXED;
}

static bool is_non_finite(const struct json *v) {
    return json_is(v, JSON_STRING) &&
           (span_equal_str(json_string(v), "NaN") || span_equal_str(json_string(v), "Infinity") ||
            span_equal_str(json_string(v), "-Infinity"));
}

/* True if `v` is the kind of JSON value that represents the type. */
static bool has_kind(const struct encoder *e, const struct avro_type *t, const struct json *v) {
    bool is_number = json_is(v, JSON_INTEGER) || json_is(v, JSON_REAL);
    switch (t->kind) {
    case AVRO_NULL:
        return json_is(v, JSON_NULL);
    case AVRO_BOOLEAN:
        return json_is(v, JSON_BOOL);
    case AVRO_INT:
    case AVRO_LONG:
        return is_number;
    case AVRO_FLOAT:
    case AVRO_DOUBLE:
        return is_number || is_non_finite(v);
    case AVRO_BYTES:
    case AVRO_FIXED:
        return t->is_decimal && !e->is_default ? is_number : json_is(v, JSON_STRING);
    case AVRO_STRING:
    case AVRO_ENUM:
        return json_is(v, JSON_STRING);
    case AVRO_RECORD:
    case AVRO_MAP:
        return json_is(v, JSON_OBJECT);
    case AVRO_ARRAY:
        return json_is(v, JSON_ARRAY);
    case AVRO_UNION:
        break;
    }
    for (size_t i = 0; i < t->count; i++)
        if (has_kind(e, t->members[i].type, v))
            return true;
    return false;
}

static bool fail_type(struct encoder *e, const struct avro_type *t, const struct json *v,
                      const struct location *at) {
    struct buf names;
    buf_init(&names, SIZE_MAX);
    for (size_t i = 0; i < (t->kind == AVRO_UNION ? t->count : 1); i++) {
        const struct avro_type *branch = t->kind == AVRO_UNION ? t->members[i].type : t;
        buf_printf(&names, "%s%s", i > 0 ? " or " : "",
                   is_binary(branch) && branch->is_decimal ? "decimal"
                                                           : avro_kind_name(branch->kind));
    }
    buf_add_byte(&names, '\0');
    violation_set_type(e->violation, at, v, (const char *)names.p);
    buf_release(&names);
    return false;
}

/* -- scalars --------------------------------------------------------------------------------- */

static bool encode_integer(struct encoder *e, const struct avro_type *t, const struct json *v,
                           const struct location *at) {
    struct decimal d;
    uint8_t bytes[8];
    size_t n = t->kind == AVRO_INT ? 4 : 8;
    if (!decimal_read(v, &d) || !decimal_to_bytes(&d, 0, bytes, n))
        return violation_set(e->violation, at, "must be an integer of at most %zu bits", 8 * n);
    put_long(e->out, n == 4 ? (int32_t)be_get32(bytes) : (int64_t)be_get64(bytes));
    return true;
}

static bool encode_real(struct encoder *e, const struct avro_type *t, const struct json *v,
                        const struct location *at) {
    bool is_string = json_is(v, JSON_STRING);
    double value = is_string ? strtod((const char *)json_string(v).p, NULL) : json_number(v);
    float narrow = (float)value;
    if (!is_string && (t->kind == AVRO_FLOAT ? isinf(narrow) : isinf(value)))
        return violation_set(e->violation, at, "is too large for a %s", avro_kind_name(t->kind));
    uint8_t bytes[8];
    if (t->kind == AVRO_FLOAT) {
        uint32_t bits;
        memcpy(&bits, &narrow, sizeof bits);
        le_put32(bytes, bits);
    } else {
        uint64_t bits;
        memcpy(&bits, &value, sizeof bits);
        le_put64(bytes, bits);
    }
    buf_add(e->out, bytes, t->kind == AVRO_FLOAT ? 4 : 8);
    return true;
}

static bool encode_decimal(struct encoder *e, const struct avro_type *t, const struct json *v,
                           const struct location *at) {
    struct decimal d;
    uint8_t bytes[AVRO_DECIMAL_BYTES_MAX];
    size_t n = t->kind == AVRO_FIXED ? (size_t)t->size : sizeof bytes, first = 0;
    bool is_read = decimal_read(v, &d);
    if (is_read && d.exponent + (int64_t)t->scale < 0)
        return violation_set(e->violation, at, "must have at most %zu decimal places", t->scale);
    if (is_read && d.count > 0 && t->precision > 0 &&
        (int64_t)(d.count + t->scale) + d.exponent > t->precision)
        return violation_set(e->violation, at, "must have at most %lld digits before the point",
                             (long long)t->precision - (long long)t->scale);
    e->work_left -= (int64_t)(n * n);
    if (!is_read || n > sizeof bytes || !decimal_to_bytes(&d, t->scale, bytes, n))
        return violation_set(e->violation, at, "is too large for its decimal type");
    if (t->kind == AVRO_BYTES) {
        while (first + 1 < n && bytes[first] == (bytes[first + 1] >= 0x80 ? 0xff : 0))
            first++;
        put_long(e->out, (int64_t)(n - first));
    }
    buf_add(e->out, bytes + first, n - first);
    return true;
}

static bool latin1_decode(struct span utf8, struct buf *out) {
    for (size_t i = 0; i < utf8.n; i++) {
        uint8_t c = utf8.p[i];
        if (c > 0xc3)
            return false;
        buf_add_byte(out, c < 0x80 ? c : (uint8_t)(c << 6 | (utf8.p[++i] & 0x3f)));
    }
    return true;
}

static bool encode_binary(struct encoder *e, const struct avro_type *t, struct span text,
                          const struct location *at) {
    struct buf bytes;
    buf_init(&bytes, SIZE_MAX);
    bool ok = e->is_default ? latin1_decode(text, &bytes) : base64_decode(text, &bytes) == OK;
    if (!ok)
        violation_set(e->violation, at, "must be base64 with padding");
    else if (t->kind == AVRO_BYTES)
        put_bytes(e->out, buf_span(&bytes));
    else if (bytes.n == t->size)
        buf_add_span(e->out, buf_span(&bytes));
    else
        ok = violation_set(e->violation, at, "must be %llu bytes in base64",
                           (unsigned long long)t->size);
    buf_release(&bytes);
    return ok;
}

static bool is_uuid(struct span text) {
    for (size_t i = 0; i < text.n; i++) {
        const char *allowed =
            i == 8 || i == 13 || i == 18 || i == 23 ? "-" : "0123456789abcdefABCDEF";
        if (text.p[i] == '\0' || strchr(allowed, text.p[i]) == NULL)
            return false;
    }
    return text.n == 36;
}

static bool encode_enum(struct encoder *e, const struct avro_type *t, struct span symbol,
                        const struct location *at) {
    for (size_t i = 0; i < t->count; i++) {
        if (span_equal(t->members[i].name, symbol)) {
            put_long(e->out, (int64_t)i);
            return true;
        }
    }
    struct buf symbols;
    buf_init(&symbols, SIZE_MAX);
    for (size_t i = 0; i < t->count && symbols.n < sizeof e->violation->reason; i++)
        buf_printf(&symbols, "%s%s", i > 0 ? ", " : "", (const char *)t->members[i].name.p);
    buf_add_byte(&symbols, '\0');
    violation_set(e->violation, at, "must be one of %s", (const char *)symbols.p);
    buf_release(&symbols);
    return false;
}

/* -- records, arrays and maps ---------------------------------------------------------------- */

/* The fields, items or entries of the original, by position. The caller frees them. */
static struct avro_original *split(struct encoder *e, const struct avro_type *t,
                                   struct avro_original old) {
    size_t count = json_count(old.value);
    struct avro_original *parts = mem_alloc((count + 1) * sizeof *parts);
    struct span in = old.data, key;
    int64_t in_block = 0, n = 0;
    e->work_left -= (int64_t)(in.n + count);
    for (size_t i = 0; i < count; i++, in_block--) {
        parts[i].value = json_item(old.value, i);
        if (in.p == NULL)
            continue;
        /* The data was decoded before, so nothing here fails. */
        if (t->kind != AVRO_RECORD && in_block == 0 && take_zigzag(&in, &in_block) &&
            in_block < 0 && take_zigzag(&in, &n))
            in_block = -in_block;
        if (t->kind == AVRO_MAP && take_zigzag(&in, &n))
            (void)take_bytes(&in, (uint64_t)n, &key);
        parts[i].data = avro_take(t->members[t->kind == AVRO_RECORD ? i : 0].type, &in);
    }
    return parts;
}

/* The index of a member, or the object's count. */
static size_t find(struct encoder *e, const struct json *object, struct span name, size_t hint) {
    size_t count = json_count(object), i = json_find(object, name, hint);
    e->work_left -= (int64_t)(i == count ? count : (i + count - hint % count) % count);
    return i;
}

static bool encode_absent(struct encoder *e, const struct avro_member *field,
                          const struct location *at) {
    if (field->default_value == NULL)
        return violation_set(e->violation, at, "is required");
    bool was_default = e->is_default;
    e->is_default = true;
    bool ok = encode(e, field->type, field->default_value, (struct avro_original){0}, at);
    e->is_default = was_default;
    return ok;
}

static bool has_field(const struct avro_type *t, struct span name, size_t hint) {
    for (size_t i = 0; i < t->count; i++)
        if (span_equal(t->members[(hint + i) % t->count].name, name))
            return true;
    return false;
}

/* An original that was stored as JSON may lack fields or have others, and so may its copy. */
static bool encode_record(struct encoder *e, const struct avro_type *t, const struct json *v,
                          struct avro_original old, const struct location *at) {
    size_t count = json_count(v), old_count = json_count(old.value);
    for (size_t i = 0; i < count && e->work_left >= 0; i++) {
        const struct location member = {.outer = at, .name = json_name_at(v, i)};
        e->work_left -= (int64_t)t->count;
        if (!has_field(t, member.name, i) && find(e, old.value, member.name, i) == old_count)
            return violation_set(e->violation, &member, "is not a field of the record %s",
                                 (const char *)t->name.p);
    }
    struct avro_original *parts = split(e, t, old);
    bool ok = true;
    for (size_t i = 0; ok && i < t->count; i++) {
        const struct avro_member *field = &t->members[i];
        const struct location member = {.outer = at, .name = field->name};
        size_t given = find(e, v, field->name, i), before = find(e, old.value, field->name, i);
        if (given < count)
            ok = encode(e, field->type, json_member_at(v, given), parts[before], &member);
        else if (old.value == NULL || before < old_count)
            ok = encode_absent(e, field, &member);
    }
    free(parts);
    return ok;
}

/* The position of item i in the original array, or its count. Items may have been inserted or removed, so
 * an identical one is looked for first, beginning at `hint`. */
static size_t find_item(struct encoder *e, const struct json *array, size_t i,
                        const struct json *old, size_t hint) {
    size_t count = json_count(array), old_count = json_count(old);
    size_t removed = old_count > count ? old_count - count : 0;
    for (size_t j = hint; count != old_count && j < old_count && j <= i + removed; j++) {
        e->work_left -= WORK_PER_VALUE;
        if (json_is_identical(json_at(array, i), json_at(old, j)))
            return j;
    }
    return count <= old_count ? hint : old_count;
}

static bool encode_blocks(struct encoder *e, const struct avro_type *t, const struct json *v,
                          struct avro_original old, const struct location *at) {
    struct avro_original *parts = split(e, t, old);
    size_t count = json_count(v), hint = 0;
    bool ok = true;
    if (count > 0)
        put_long(e->out, (int64_t)count);
    for (size_t i = 0; ok && i < count; i++) {
        struct location item = {.outer = at, .index = i};
        if (t->kind == AVRO_MAP) {
            item.name = json_name_at(v, i);
            put_bytes(e->out, item.name);
        }
        size_t before = t->kind == AVRO_MAP ? find(e, old.value, item.name, hint)
                                            : find_item(e, v, i, old.value, hint);
        if (before < json_count(old.value))
            hint = before + 1;
        ok = encode(e, t->members->type, json_item(v, i), parts[before], &item);
    }
    put_long(e->out, 0);
    free(parts);
    return ok;
}

/* -- unions ---------------------------------------------------------------------------------- */

enum { RANK_ORIGINAL, RANK_EXACT, RANK_LAST };

/* A word can be valid base64 by accident, and a float rounds. */
static unsigned rank_of(const struct avro_type *branch) {
    return branch->kind == AVRO_FLOAT || (is_binary(branch) && !branch->is_decimal) ? RANK_LAST
                                                                                    : RANK_EXACT;
}

/* If no branch fits, the violation is that of the branch which got furthest. */
static bool encode_union(struct encoder *e, const struct avro_type *t, const struct json *v,
                         struct avro_original old, const struct location *at) {
    int64_t original = -1;
    bool has_data = take_zigzag(&old.data, &original), has_failed = false;
    struct violation best = {0};
    size_t start = e->out->n;
    for (unsigned rank = RANK_ORIGINAL; rank <= RANK_LAST; rank++) {
        for (size_t i = 0; i < t->count && e->work_left >= 0; i++) {
            const struct avro_type *branch = t->members[i].type;
            if (((int64_t)i == original ? RANK_ORIGINAL : rank_of(branch)) != rank ||
                !has_kind(e, branch, v))
                continue;
            put_long(e->out, (int64_t)i);
            if (encode(e, branch, v,
                       rank == RANK_ORIGINAL || !has_data ? old : (struct avro_original){0}, at))
                return true;
            if (!has_failed || e->violation->depth > best.depth)
                best = *e->violation;
            has_failed = true;
            e->out->n = start;
            e->work_left -= WORK_PER_FAILURE;
        }
    }
    *e->violation = best;
    return false;
}

/* -- values ---------------------------------------------------------------------------------- */

static bool encode_changed(struct encoder *e, const struct avro_type *t, const struct json *v,
                           struct avro_original old, const struct location *at) {
    switch (t->kind) {
    case AVRO_NULL:
        break;
    case AVRO_BOOLEAN:
        buf_add_byte(e->out, json_bool(v));
        break;
    case AVRO_INT:
    case AVRO_LONG:
        return encode_integer(e, t, v, at);
    case AVRO_FLOAT:
    case AVRO_DOUBLE:
        return encode_real(e, t, v, at);
    case AVRO_BYTES:
    case AVRO_FIXED:
        return json_is(v, JSON_STRING) ? encode_binary(e, t, json_string(v), at)
                                       : encode_decimal(e, t, v, at);
    case AVRO_STRING:
        if (t->is_uuid && !is_uuid(json_string(v)))
            return violation_set(e->violation, at, "must be a UUID");
        put_bytes(e->out, json_string(v));
        break;
    case AVRO_ENUM:
        return encode_enum(e, t, json_string(v), at);
    case AVRO_RECORD:
        return encode_record(e, t, v, old, at);
    case AVRO_ARRAY:
    case AVRO_MAP:
        return encode_blocks(e, t, v, old, at);
    case AVRO_UNION:
        return encode_union(e, t, v, old, at);
    }
    return true;
}

static bool encode(struct encoder *e, const struct avro_type *t, const struct json *v,
                   struct avro_original old, const struct location *at) {
    e->work_left -= WORK_PER_VALUE + (int64_t)(t->count + old.data.n) +
                    (int64_t)(json_is(v, JSON_STRING) ? json_string(v).n : 0);
    if (e->work_left < 0)
        return false;
    if (old.value != NULL && json_is_identical(v, old.value)) {
        buf_add_span(e->out, old.data);
        return true;
    }
    if (!has_kind(e, t, v))
        return fail_type(e, t, v, at);
    if (e->depth > DECODE_DEPTH_MAX)
        return violation_set(e->violation, at, "is nested too deeply");
    if (t->kind != AVRO_UNION && !json_is(old.value, json_kind_of(v)))
        old = (struct avro_original){0};
    e->depth += t->kind != AVRO_UNION;
    bool ok = encode_changed(e, t, v, old, at);
    e->depth -= t->kind != AVRO_UNION;
    return ok;
}

bool avro_from_json(const struct avro_schema *schema, const struct json *value,
                    struct avro_original original, struct buf *out,
                    struct violation *ret_violation) {
    struct encoder e = {.out = out, .violation = ret_violation, .work_left = WORK_MAX};
    bool ok = encode(&e, schema->root, value, original, NULL);
    return e.work_left >= 0 ? ok : violation_set(ret_violation, NULL, "is too complex to encode");
}
