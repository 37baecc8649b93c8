#include "model/metadata/value.h"

#include "base/ascii.h"
#include "base/be.h"
#include "base/mem.h"
#include "model/metadata/header_table.h"
#include "model/metadata/properties.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* -- encoding -------------------------------------------------------------------------------- */

static const char type_letters[] = "VtIlfdDTSxAF"; /* indexed by enum value_type */

static int64_t integer_decode(struct span bytes, bool is_signed) {
    uint64_t n = is_signed && bytes.n > 0 && bytes.p[0] >= 0x80 ? UINT64_MAX : 0;
    for (size_t i = 0; i < bytes.n; i++)
        n = n << 8 | bytes.p[i];
    return (int64_t)n;
}

union real_bits {
    float f32;
    uint32_t u32;
    double f64;
    uint64_t u64;
};

struct value value_decode(const struct table_item *item) {
    const char *known = strchr(type_letters, item->letter);
    const uint8_t *p = item->value.p;
    /* All other letters are integers of various widths. */
    struct value v = {.type = known ? (enum value_type)(known - type_letters) : VALUE_INT64};
    if (field_value_bytes(item->letter) == FIELD_HAS_LENGTH) {
        v.bytes = span_of(p + 4, item->value.n - 4);
    } else if (v.type == VALUE_FLOAT) {
        v.real = (double)(union real_bits){.u32 = be_get32(p)}.f32;
    } else if (v.type == VALUE_DOUBLE) {
        v.real = (union real_bits){.u64 = be_get64(p)}.f64;
    } else if (v.type == VALUE_DECIMAL) {
        v.scale = p[0];
        v.integer = (int32_t)be_get32(p + 1);
    } else {
        v.integer = integer_decode(item->value, strchr("tBui", item->letter) == NULL);
    }
    return v;
}

bool typed_header_next(struct span *list, struct typed_header *ret) {
    struct table_item item;
    if (!table_next(list, &item))
        return false;
    *ret = (struct typed_header){item.key, value_decode(&item)};
    return true;
}

bool value_next(struct span *array, struct value *ret) {
    struct table_item item;
    if (!array_next(array, &item))
        return false;
    *ret = value_decode(&item);
    return true;
}

size_t headers_count(struct span list) {
    struct table_item item;
    size_t n = 0;
    while (table_next(&list, &item))
        n++;
    return n;
}

void value_encode(const struct value *v, struct buf *out) {
    buf_add_byte(out, (uint8_t)type_letters[v->type]);
    switch (v->type) {
    case VALUE_NULL:
        break;
    case VALUE_BOOLEAN:
        buf_add_byte(out, (uint8_t)v->integer);
        break;
    case VALUE_INT32:
        be_add32(out, (uint32_t)v->integer);
        break;
    case VALUE_INT64:
    case VALUE_TIMESTAMP:
        be_add64(out, (uint64_t)v->integer);
        break;
    case VALUE_FLOAT:
        be_add32(out, (union real_bits){.f32 = (float)v->real}.u32);
        break;
    case VALUE_DOUBLE:
        be_add64(out, (union real_bits){.f64 = v->real}.u64);
        break;
    case VALUE_DECIMAL:
        buf_add_byte(out, v->scale);
        be_add32(out, (uint32_t)v->integer);
        break;
    case VALUE_STRING:
    case VALUE_BINARY:
    case VALUE_ARRAY:
    case VALUE_TABLE:
        be_add32(out, (uint32_t)v->bytes.n);
        buf_add_span(out, v->bytes);
        break;
    }
}

void typed_header_encode(const struct typed_header *h, struct buf *out) {
    table_add_name(h->name, out);
    value_encode(&h->value, out);
}

/* -- decimals -------------------------------------------------------------------------------- */

void decimal_format(const struct value *v, struct buf *out) {
    if (v->scale > DECIMAL_SCALE_MAX) {
        buf_printf(out, "%" PRId64 "e-%u", v->integer, v->scale);
        return;
    }
    char digits[DECIMAL_SCALE_MAX + 2];
    int n =
        snprintf(digits, sizeof digits, "%0*" PRIu32, v->scale + 1, (uint32_t)llabs(v->integer));
    buf_printf(out, "%s%.*s", v->integer < 0 ? "-" : "", n - v->scale, digits);
    if (v->scale > 0)
        buf_printf(out, ".%s", digits + n - v->scale);
}

bool decimal_parse(struct span text, struct value *ret) {
    bool is_negative = text.n > 0 && text.p[0] == '-';
    size_t first = is_negative, scale = 0;
    int64_t n = 0;
    for (size_t i = first; i < text.n; i++) {
        if (is_digit(text.p[i]))
            n = n * 10 + (text.p[i] - '0');
        else if (text.p[i] == '.' && scale == 0 && i > first && i + 1 < text.n)
            scale = text.n - i - 1;
        else
            return false;
        if (n > (int64_t)INT32_MAX + is_negative || scale > DECIMAL_SCALE_MAX)
            return false;
    }
    if (text.n == first)
        return false;
    *ret = (struct value){
        .type = VALUE_DECIMAL, .scale = (uint8_t)scale, .integer = is_negative ? -n : n};
    return true;
}

/* -- the JSON view --------------------------------------------------------------------------- */

struct indexed_name {
    struct span name;
    size_t index;
};

static int compare_names(const void *a, const void *b) {
    const struct indexed_name *x = a, *y = b;
    int order = span_compare(x->name, y->name);
    return order != 0 ? order : (x->index > y->index) - (x->index < y->index);
}

static bool *find_omitted(struct span list, bool omits_nul) {
    struct table_item item;
    size_t n = headers_count(list);
    struct indexed_name *sorted = mem_alloc((n + 1) * sizeof *sorted);
    bool *omitted = mem_alloc((n + 1) * sizeof *omitted);
    for (size_t i = 0; table_next(&list, &item); i++) {
        sorted[i] = (struct indexed_name){item.key, i};
        omitted[i] =
            !span_is_utf8(item.key) || (omits_nul && memchr(item.key.p, 0, item.key.n) != NULL);
    }
    qsort(sorted, n, sizeof *sorted, compare_names);
    for (size_t i = 1; i < n; i++)
        if (span_equal(sorted[i].name, sorted[i - 1].name))
            omitted[sorted[i].index] = true;
    free(sorted);
    return omitted;
}

bool *headers_find_omitted(struct span list) {
    return find_omitted(list, true);
}

bool *headers_find_omitted_from_map(struct span list) {
    return find_omitted(list, false);
}

/* Containers are written by hand because they can nest deeper than a json_writer. */
static void array_to_json(struct span array, struct buf *out) {
    struct value v;
    buf_add_byte(out, '[');
    while (value_next(&array, &v)) {
        value_to_json(&v, out);
        if (array.n > 0)
            buf_add_byte(out, ',');
    }
    buf_add_byte(out, ']');
}

void headers_to_json(struct span list, const char *skip, struct buf *out) {
    bool *omitted = headers_find_omitted(list);
    struct typed_header h;
    buf_add_byte(out, '{');
    for (size_t i = 0, start = out->n; typed_header_next(&list, &h); i++) {
        if (omitted[i] || (skip != NULL && span_equal_str(h.name, skip)))
            continue;
        if (out->n > start)
            buf_add_byte(out, ',');
        value_to_json(&(struct value){.type = VALUE_STRING, .bytes = h.name}, out);
        buf_add_byte(out, ':');
        value_to_json(&h.value, out);
    }
    buf_add_byte(out, '}');
    free(omitted);
}

void value_to_json(const struct value *v, struct buf *out) {
    struct json_writer w;
    json_writer_init(&w, out);
    switch (v->type) {
    case VALUE_NULL:
        json_put_null(&w);
        break;
    case VALUE_BOOLEAN:
        json_put_bool(&w, v->integer != 0);
        break;
    case VALUE_INT32:
    case VALUE_INT64:
    case VALUE_TIMESTAMP:
        json_put_i64(&w, v->integer);
        break;
    case VALUE_DECIMAL:
        decimal_format(v, out);
        break;
    case VALUE_FLOAT:
    case VALUE_DOUBLE:
        if (isfinite(v->real))
            json_put_double(&w, v->real);
        else
            json_put_null(&w);
        break;
    case VALUE_STRING:
    case VALUE_BINARY:
        if (v->type == VALUE_STRING && span_is_utf8(v->bytes)) {
            json_put_string(&w, v->bytes);
            break;
        }
        json_begin(&w, '{');
        json_name(&w, "base64");
        json_put_base64(&w, v->bytes);
        json_end(&w, '}');
        break;
    case VALUE_ARRAY:
        array_to_json(v->bytes, out);
        break;
    case VALUE_TABLE:
        headers_to_json(v->bytes, NULL, out);
        break;
    }
}

static bool table_looks_binary(struct span list) {
    struct typed_header h;
    return typed_header_next(&list, &h) && list.n == 0 && span_equal_str(h.name, "base64");
}

static bool value_json_is_lossy(const struct value *v) {
    if (v->type == VALUE_TABLE)
        return table_looks_binary(v->bytes) || headers_json_is_lossy(v->bytes);
    struct value item;
    for (struct span rest = v->bytes; v->type == VALUE_ARRAY && value_next(&rest, &item);)
        if (value_json_is_lossy(&item))
            return true;
    return v->type == VALUE_DECIMAL || v->type == VALUE_TIMESTAMP || !isfinite(v->real) ||
           (v->type == VALUE_STRING && !span_is_utf8(v->bytes));
}

bool headers_json_is_lossy(struct span list) {
    bool *omitted = headers_find_omitted(list), is_lossy = false;
    struct typed_header h;
    for (size_t i = 0; !is_lossy && typed_header_next(&list, &h); i++)
        is_lossy = omitted[i] || value_json_is_lossy(&h.value);
    free(omitted);
    return is_lossy;
}
