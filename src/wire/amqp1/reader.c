#include "wire/amqp1/reader.h"

#include "base/be.h"

/* Array elements such as null take no bytes. Bounding them keeps every walk linear in the input. */
enum { EMPTY_ELEMENTS_MAX = 16 };

/* The type of each format code, plus one; 0 for an undefined code. */
#define T(type) (AMQP1_##type + 1)
static const uint8_t type_of_code[256] = {
    [0x40] = T(NULL),    [0x41] = T(BOOLEAN), [0x42] = T(BOOLEAN), [0x43] = T(UINT),
    [0x44] = T(ULONG),   [0x45] = T(LIST),    [0x50] = T(UBYTE),   [0x51] = T(BYTE),
    [0x52] = T(UINT),    [0x53] = T(ULONG),   [0x54] = T(INT),     [0x55] = T(LONG),
    [0x56] = T(BOOLEAN), [0x60] = T(USHORT),  [0x61] = T(SHORT),   [0x70] = T(UINT),
    [0x71] = T(INT),     [0x72] = T(FLOAT),   [0x73] = T(CHAR),    [0x74] = T(DECIMAL),
    [0x80] = T(ULONG),   [0x81] = T(LONG),    [0x82] = T(DOUBLE),  [0x83] = T(TIMESTAMP),
    [0x84] = T(DECIMAL), [0x94] = T(DECIMAL), [0x98] = T(UUID),    [0xa0] = T(BINARY),
    [0xa1] = T(STRING),  [0xa3] = T(SYMBOL),  [0xb0] = T(BINARY),  [0xb1] = T(STRING),
    [0xb3] = T(SYMBOL),  [0xc0] = T(LIST),    [0xc1] = T(MAP),     [0xd0] = T(LIST),
    [0xd1] = T(MAP),     [0xe0] = T(ARRAY),   [0xf0] = T(ARRAY),
};
#undef T

static const struct {
    uint8_t number;
    const char *symbol;
} descriptors[] = {
    {AMQP1_OPEN, "amqp:open:list"},
    {AMQP1_BEGIN, "amqp:begin:list"},
    {AMQP1_ATTACH, "amqp:attach:list"},
    {AMQP1_FLOW, "amqp:flow:list"},
    {AMQP1_TRANSFER, "amqp:transfer:list"},
    {AMQP1_DISPOSITION, "amqp:disposition:list"},
    {AMQP1_DETACH, "amqp:detach:list"},
    {AMQP1_END, "amqp:end:list"},
    {AMQP1_CLOSE, "amqp:close:list"},
    {AMQP1_ERROR, "amqp:error:list"},
    {AMQP1_RECEIVED, "amqp:received:list"},
    {AMQP1_ACCEPTED, "amqp:accepted:list"},
    {AMQP1_REJECTED, "amqp:rejected:list"},
    {AMQP1_RELEASED, "amqp:released:list"},
    {AMQP1_MODIFIED, "amqp:modified:list"},
    {AMQP1_SOURCE, "amqp:source:list"},
    {AMQP1_TARGET, "amqp:target:list"},
    {AMQP1_COORDINATOR, "amqp:coordinator:list"},
    {AMQP1_DECLARE, "amqp:declare:list"},
    {AMQP1_DISCHARGE, "amqp:discharge:list"},
    {AMQP1_DECLARED, "amqp:declared:list"},
    {AMQP1_TRANSACTIONAL_STATE, "amqp:transactional-state:list"},
    {AMQP1_SASL_MECHANISMS, "amqp:sasl-mechanisms:list"},
    {AMQP1_SASL_INIT, "amqp:sasl-init:list"},
    {AMQP1_SASL_OUTCOME, "amqp:sasl-outcome:list"},
    {AMQP1_HEADER, "amqp:header:list"},
    {AMQP1_DELIVERY_ANNOTATIONS, "amqp:delivery-annotations:map"},
    {AMQP1_MESSAGE_ANNOTATIONS, "amqp:message-annotations:map"},
    {AMQP1_PROPERTIES, "amqp:properties:list"},
    {AMQP1_APPLICATION_PROPERTIES, "amqp:application-properties:map"},
    {AMQP1_DATA, "amqp:data:binary"},
    {AMQP1_SEQUENCE, "amqp:amqp-sequence:list"},
    {AMQP1_VALUE, "amqp:amqp-value:*"},
    {AMQP1_FOOTER, "amqp:footer:map"},
};

static inline bool take(struct span *in, size_t n, struct span *ret) {
    if (n > in->n)
        return false;
    *ret = span_of(in->p, n);
    *in = span_of(in->p + n, in->n - n);
    return true;
}

/* A size or count of one or four bytes. */
static inline bool take_size(struct span *in, bool is_wide, uint32_t *ret) {
    struct span s;
    if (!take(in, is_wide ? 4 : 1, &s))
        return false;
    *ret = is_wide ? be_get32(s.p) : s.p[0];
    return true;
}

static inline bool read_fixed(struct span *in, uint8_t code, struct amqp1_value *v) {
    size_t width = code < 0x50 ? 0 : (size_t)1 << ((code >> 4) - 5);
    if (!take(in, width, &v->bytes))
        return false;
    const uint8_t *p = v->bytes.p;
    v->number = width == 0   ? code == AMQP1_CODE_TRUE
                : width == 1 ? p[0]
                : width == 2 ? be_get16(p)
                : width == 4 ? be_get32(p)
                             : be_get64(p);
    if (v->type >= AMQP1_BYTE && v->type <= AMQP1_LONG && width < 8 && p[0] >= 0x80)
        v->number |= UINT64_MAX << (8 * width);
    return true;
}

/* The encoding after a format code. The code's high nibble gives the layout. */
static inline bool read_content(struct span *in, uint8_t code, struct amqp1_value *v) {
    if (type_of_code[code] == 0)
        return false;
    *v = (struct amqp1_value){.type = (enum amqp1_type)(type_of_code[code] - 1)};
    if (code < 0xa0)
        return read_fixed(in, code, v);
    bool is_wide = code & 0x10;
    uint32_t size;
    if (!take_size(in, is_wide, &size) || !take(in, size, &v->bytes))
        return false;
    if (code < 0xc0)
        return true;
    if (!take_size(&v->bytes, is_wide, &v->count))
        return false;
    if (v->type == AMQP1_ARRAY)
        return v->count <= v->bytes.n + EMPTY_ELEMENTS_MAX;
    return v->count <= v->bytes.n && (v->type == AMQP1_LIST || v->count % 2 == 0);
}

static bool read_descriptor(struct span *in, uint64_t *ret) {
    struct span code;
    struct amqp1_value v;
    if (!take(in, 1, &code) || !read_content(in, code.p[0], &v))
        return false;
    *ret = v.type == AMQP1_ULONG ? v.number : AMQP1_UNKNOWN_DESCRIPTOR;
    for (size_t i = 0; v.type == AMQP1_SYMBOL && i < sizeof descriptors / sizeof *descriptors; i++)
        if (span_equal_str(v.bytes, descriptors[i].symbol))
            *ret = descriptors[i].number;
    return v.type == AMQP1_ULONG || v.type == AMQP1_SYMBOL;
}

/* Skips any descriptors and takes the format code behind them. */
static bool read_code(struct span *in, uint8_t *ret) {
    struct span code;
    uint64_t ignored;
    for (unsigned depth = 0; depth < AMQP1_DEPTH_MAX && take(in, 1, &code); depth++) {
        *ret = code.p[0];
        if (*ret != AMQP1_CODE_DESCRIBED)
            return true;
        if (!read_descriptor(in, &ignored))
            break;
    }
    return false;
}

static bool read_described(struct span *in, struct amqp1_value *v) {
    uint64_t descriptor;
    uint8_t code;
    if (!read_descriptor(in, &descriptor))
        return false;
    const uint8_t *start = in->p;
    if (!read_code(in, &code) || !read_content(in, code, v))
        return false;
    *v = (struct amqp1_value){.type = AMQP1_DESCRIBED,
                              .number = descriptor,
                              .bytes = span_of(start, (size_t)(in->p - start))};
    return true;
}

bool amqp1_read(struct span *in, struct amqp1_value *ret) {
    if (in->n == 0)
        return false;
    struct span rest = span_of(in->p + 1, in->n - 1);
    uint8_t code = in->p[0];
    if (code == AMQP1_CODE_DESCRIBED ? !read_described(&rest, ret)
                                     : !read_content(&rest, code, ret))
        return false;
    ret->encoded = span_of(in->p, in->n - rest.n);
    *in = rest;
    return true;
}

struct amqp1_value amqp1_decode(struct span encoded) {
    struct amqp1_value v;
    return amqp1_read(&encoded, &v) ? v : (struct amqp1_value){0};
}

struct amqp1_value amqp1_unwrap(const struct amqp1_value *v) {
    return v->type == AMQP1_DESCRIBED ? amqp1_decode(v->bytes) : *v;
}

bool amqp1_integer(const struct amqp1_value *v, int64_t *ret) {
    bool is_integer =
        (v->type >= AMQP1_UBYTE && v->type <= AMQP1_LONG) || v->type == AMQP1_TIMESTAMP;
    if (!is_integer || (v->type == AMQP1_ULONG && v->number > INT64_MAX))
        return false;
    *ret = (int64_t)v->number;
    return true;
}

/* -- containers ------------------------------------------------------------------------------ */

struct amqp1_items amqp1_items_of(const struct amqp1_value *container) {
    struct amqp1_items items = {.rest = container->bytes, .left = container->count};
    if (container->type == AMQP1_ARRAY && items.rest.n + items.left > 0 &&
        !read_code(&items.rest, &items.element_code))
        return (struct amqp1_items){.is_malformed = true};
    return items;
}

bool amqp1_next(struct amqp1_items *items, struct amqp1_value *ret) {
    if (items->left > 0) {
        items->left--;
        if (items->element_code != 0 ? read_content(&items->rest, items->element_code, ret)
                                     : amqp1_read(&items->rest, ret))
            return true;
        *items = (struct amqp1_items){.is_malformed = true};
    }
    *ret = (struct amqp1_value){0};
    return false;
}

bool amqp1_next_entry(struct amqp1_items *map, struct amqp1_value *ret_key,
                      struct amqp1_value *ret_value) {
    bool has_key = amqp1_next(map, ret_key);
    return amqp1_next(map, ret_value) && has_key;
}

bool amqp1_map_find(const struct amqp1_value *map, struct span key, struct amqp1_value *ret) {
    struct amqp1_items items =
        map->type == AMQP1_MAP ? amqp1_items_of(map) : (struct amqp1_items){0};
    for (struct amqp1_value k; amqp1_next_entry(&items, &k, ret);)
        if (amqp1_is_text(&k) && span_equal(k.bytes, key))
            return true;
    return false;
}

struct amqp1_value amqp1_map_get(const struct amqp1_value *map, const char *key) {
    struct amqp1_value v;
    (void)amqp1_map_find(map, span_str(key), &v);
    return v;
}

static bool is_valid(const struct amqp1_value *v, unsigned depth) {
    if (v->type < AMQP1_LIST)
        return true;
    if (depth == AMQP1_DEPTH_MAX)
        return false;
    struct amqp1_value item;
    if (v->type == AMQP1_DESCRIBED) {
        item = amqp1_unwrap(v);
        return is_valid(&item, depth + 1);
    }
    struct amqp1_items items = amqp1_items_of(v);
    while (amqp1_next(&items, &item))
        if (!is_valid(&item, depth + 1))
            return false;
    return !items.is_malformed && items.rest.n == 0;
}

bool amqp1_is_valid(const struct amqp1_value *v) {
    return is_valid(v, 0);
}
