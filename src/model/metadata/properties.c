#include "model/metadata/properties.h"

#include "base/be.h"
#include "model/metadata/header_table.h"

#include <assert.h>

enum { PROPERTIES_KNOWN = 0xfffc };

/* What is still to be read; once something was not there, nothing more is. */
struct reader {
    struct span rest;
    unsigned flags;
    bool is_bad;
};

static struct span take(struct reader *r, size_t n) {
    if (r->is_bad || n > r->rest.n) {
        r->is_bad = true;
        return span_of(NULL, 0);
    }
    struct span s = span_of(r->rest.p, n);
    r->rest = span_of(r->rest.p + n, r->rest.n - n);
    return s;
}

/* Of `n` bytes, the highest first. */
static uint64_t take_number(struct reader *r, size_t n) {
    struct span s = take(r, n);
    uint64_t v = 0;
    for (size_t i = 0; i < s.n; i++)
        v = v << 8 | s.p[i];
    return v;
}

static uint64_t number(struct reader *r, enum property p, size_t n) {
    return r->flags & p ? take_number(r, n) : 0;
}

/* Its length in `length_bytes`, then its bytes. */
static struct span text(struct reader *r, enum property p, size_t length_bytes) {
    if (!(r->flags & p))
        return span_of(NULL, 0);
    return take(r, take_number(r, length_bytes));
}

bool properties_read(struct span wire, struct properties *ret) {
    *ret = (struct properties){0};
    if (wire.n == 0)
        return true;
    struct reader r = {.rest = wire};
    r.flags = (unsigned)take_number(&r, 2);
    if (r.flags & ~(unsigned)PROPERTIES_KNOWN)
        return false;
    ret->has = r.flags;
    ret->content_type = text(&r, PROPERTY_CONTENT_TYPE, 1);
    ret->content_encoding = text(&r, PROPERTY_CONTENT_ENCODING, 1);
    ret->headers = text(&r, PROPERTY_HEADERS, 4);
    ret->delivery_mode = (uint8_t)number(&r, PROPERTY_DELIVERY_MODE, 1);
    ret->priority = (uint8_t)number(&r, PROPERTY_PRIORITY, 1);
    ret->correlation_id = text(&r, PROPERTY_CORRELATION_ID, 1);
    ret->reply_to = text(&r, PROPERTY_REPLY_TO, 1);
    ret->expiration = text(&r, PROPERTY_EXPIRATION, 1);
    ret->message_id = text(&r, PROPERTY_MESSAGE_ID, 1);
    ret->timestamp = number(&r, PROPERTY_TIMESTAMP, 8);
    ret->type = text(&r, PROPERTY_TYPE, 1);
    ret->user_id = text(&r, PROPERTY_USER_ID, 1);
    ret->app_id = text(&r, PROPERTY_APP_ID, 1);
    ret->cluster_id = text(&r, PROPERTY_CLUSTER_ID, 1);
    return !r.is_bad && r.rest.n == 0;
}

static void put_text(const struct properties *p, enum property which, struct span text,
                     struct buf *out) {
    if (!(p->has & which))
        return;
    assert(text.n <= UINT8_MAX);
    buf_add_byte(out, (uint8_t)text.n);
    buf_add_span(out, text);
}

void properties_write(const struct properties *p, struct buf *out) {
    be_add16(out, (uint16_t)p->has);
    put_text(p, PROPERTY_CONTENT_TYPE, p->content_type, out);
    put_text(p, PROPERTY_CONTENT_ENCODING, p->content_encoding, out);
    if (p->has & PROPERTY_HEADERS) {
        be_add32(out, (uint32_t)p->headers.n);
        buf_add_span(out, p->headers);
    }
    if (p->has & PROPERTY_DELIVERY_MODE)
        buf_add_byte(out, p->delivery_mode);
    if (p->has & PROPERTY_PRIORITY)
        buf_add_byte(out, p->priority);
    put_text(p, PROPERTY_CORRELATION_ID, p->correlation_id, out);
    put_text(p, PROPERTY_REPLY_TO, p->reply_to, out);
    put_text(p, PROPERTY_EXPIRATION, p->expiration, out);
    put_text(p, PROPERTY_MESSAGE_ID, p->message_id, out);
    if (p->has & PROPERTY_TIMESTAMP)
        be_add64(out, p->timestamp);
    put_text(p, PROPERTY_TYPE, p->type, out);
    put_text(p, PROPERTY_USER_ID, p->user_id, out);
    put_text(p, PROPERTY_APP_ID, p->app_id, out);
    put_text(p, PROPERTY_CLUSTER_ID, p->cluster_id, out);
}

bool properties_have_headers(struct span wire) {
    return wire.n >= 2 && (be_get16(wire.p) & PROPERTY_HEADERS) != 0;
}

static struct json *headers_parse(struct span text) {
    struct json_error error;
    struct json *v = json_parse(text.n > 0 ? text : span_str("{}"), &error);
    assert(json_is(v, JSON_OBJECT));
    return v;
}

void properties_change_headers(struct span list, struct span shown, struct span wanted,
                               struct buf *out) {
    static const uint8_t no_table[4] = {0};
    struct properties p;
    bool is_good = properties_read(list, &p);
    assert(is_good);
    if (list.n == 0 || (!(p.has & PROPERTY_HEADERS) && shown.n > 0)) {
        buf_add_span(out, list); /* the JSON headers are the only copy */
        return;
    }
    struct json *old = headers_parse(shown), *new = headers_parse(wanted);
    struct reader r = {.rest = span_of(list.p + 2, list.n - 2), .flags = p.has};
    (void)text(&r, PROPERTY_CONTENT_TYPE, 1);
    (void)text(&r, PROPERTY_CONTENT_ENCODING, 1);
    struct span before = span_of(list.p + 2, (size_t)(r.rest.p - list.p) - 2);
    struct span table = span_of(no_table, sizeof no_table);
    if (p.has & PROPERTY_HEADERS)
        table = take(&r, 4 + p.headers.n);
    be_add16(out, (uint16_t)(p.has | PROPERTY_HEADERS));
    buf_add_span(out, before);
    table_wire_change(table, old, new, out);
    buf_add_span(out, r.rest);
    json_free(new);
    json_free(old);
}

/* -- the headers' table ---------------------------------------------------------------------- */

int field_value_bytes(uint8_t letter) {
    switch (letter) {
    case 'V':
        return 0;
    case 't':
    case 'b':
    case 'B':
        return 1;
    case 's': /* a number, as everybody but py-amqp reads it */
    case 'u':
    case 'U':
        return 2;
    case 'I':
    case 'i':
    case 'f':
        return 4;
    case 'D':
        return 5;
    case 'l':
    case 'L':
    case 'd':
    case 'T':
        return 8;
    case 'S':
    case 'x':
    case 'A':
    case 'F':
        return FIELD_HAS_LENGTH;
    default:
        return FIELD_UNKNOWN;
    }
}

static bool check_values(struct span values, bool has_names, unsigned depth) {
    if (depth >= PROPERTIES_DEPTH_MAX)
        return false;
    for (struct table_item item; values.n > 0;) {
        if (!table_item_take(&values, has_names, &item) || (depth > 0 && item.key.n > UINT8_MAX))
            return false;
        if ((item.letter == 'A' || item.letter == 'F') &&
            !check_values(span_of(item.value.p + 4, item.value.n - 4), item.letter == 'F',
                          depth + 1))
            return false;
    }
    return true;
}

bool properties_headers_check(struct span table) {
    return check_values(table, true, 0);
}
