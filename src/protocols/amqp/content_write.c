/* Writing the header frame of a delivery, and its body. */
#include "protocols/amqp/content_write.h"
#include "base/be.h"
#include "model/dialect/attempt.h"
#include "service/receipt.h"

#include <assert.h>
#include <inttypes.h>

/* What is written: the message's own properties, in the order of the list, with the headers made
 * anew when we add to them. */
struct work {
    const struct content_out *c;
    struct content_head own; /* its properties; no headers when those are replaced */
    struct buf *out;
    size_t limit; /* of out->n, while headers are written */
};

static const char *death_word(enum reason r) {
    const char *word = envelope_death_word(r);
    return word != NULL ? word : reason_name(r);
}

/* -- entries of a table ---------------------------------------------------------------------- */

static void add_key(struct buf *out, const char *key, uint8_t letter) {
    size_t n = strlen(key);
    buf_add_byte(out, (uint8_t)n);
    buf_add(out, key, n);
    buf_add_byte(out, letter);
}

static void add_long_string(struct buf *out, struct span s) {
    be_add32(out, (uint32_t)s.n);
    buf_add_span(out, s);
}

static void add_string(struct buf *out, const char *key, struct span s) {
    add_key(out, key, 'S');
    add_long_string(out, s);
}

static void add_number(struct buf *out, const char *key, uint8_t letter, uint64_t v) {
    add_key(out, key, letter);
    be_add64(out, v);
}

static size_t begin_long(struct buf *out) {
    be_add32(out, 0);
    return out->n;
}

static void end_long(struct buf *out, size_t start) {
    be_put32(out->p + start - 4, (uint32_t)(out->n - start));
}

/* -- x-death --------------------------------------------------------------------------------- */

/* The fields in the order that RabbitMQ sends: some clients compare tables as lists. */
static void add_death(struct buf *out, const struct death *d) {
    buf_add_byte(out, 'F');
    size_t table = begin_long(out);
    if (d->expiration.n > 0)
        add_string(out, "original-expiration", d->expiration);
    add_number(out, "count", 'l', d->count);
    add_string(out, "reason", span_str(death_word(d->reason)));
    add_string(out, "queue", d->queue);
    add_number(out, "time", 'T', (uint64_t)(d->at / 1000));
    add_string(out, "exchange", d->exchange);
    add_key(out, "routing-keys", 'A');
    size_t keys = begin_long(out);
    for (unsigned i = 0; i < d->key_count; i++) {
        buf_add_byte(out, 'S');
        add_long_string(out, d->keys[i]);
    }
    end_long(out, keys);
    end_long(out, table);
}

static void add_death_words(struct buf *out, bool is_first, const struct death *d) {
    add_string(out, is_first ? "x-first-death-reason" : "x-last-death-reason",
               span_str(death_word(d->reason)));
    add_string(out, is_first ? "x-first-death-queue" : "x-last-death-queue", d->queue);
    add_string(out, is_first ? "x-first-death-exchange" : "x-last-death-exchange", d->exchange);
}

/* As many of the newest deaths as there is room for. */
static void add_deaths(struct work *w) {
    const struct envelope *v = w->c->envelope;
    size_t mark = w->out->n;
    add_key(w->out, "x-death", 'A');
    size_t array = begin_long(w->out);
    unsigned written = 0;
    for (; written < v->death_count; written++) {
        size_t before = w->out->n;
        add_death(w->out, &v->deaths[written]);
        if (w->out->n > w->limit) {
            w->out->n = before;
            break;
        }
    }
    end_long(w->out, array);
    if (written == 0)
        w->out->n = mark;
}

/* -- the headers' table ------------------------------------------------------------------------ */

static bool has_deaths(const struct content_out *c) {
    return c->envelope != NULL && c->envelope->death_count > 0;
}

/* What add_counts writes at most: there is always room for it. */
enum { COUNTS_BYTES = 224 };

static bool has_counts(const struct content_out *c) {
    return c->delivery_count > 0 || c->acquired_count > 0 || c->has_id || c->names_original;
}

static bool has_record_headers(const struct content_out *c) {
    return c->key.p != NULL || c->is_payload_null;
}

/* True when an entry of this key, by whoever, gives way to ours. */
static bool is_ours(const struct content_out *c, struct span key) {
    if (key.n == 0 || key.p[0] != 'x')
        return false;
    if (has_deaths(c) && content_is_of_deaths(key))
        return true;
    if (c->delivery_count > 0 && span_equal_str(key, "x-delivery-count"))
        return true;
    if (c->acquired_count > 0 && span_equal_str(key, "x-acquired-count"))
        return true;
    if (c->key.p != NULL && span_equal_str(key, "x-nixie-key"))
        return true;
    if (c->is_payload_null && span_equal_str(key, "x-nixie-payload-null"))
        return true;
    if (c->names_original && span_equal_str(key, ORIGINAL_HEADER))
        return true;
    return c->has_id &&
           (span_equal_str(key, "x-nixie-id") || span_equal_str(key, "x-nixie-lease") ||
            span_equal_str(key, "x-nixie-publish-id"));
}

static void add_record_headers(struct work *w) {
    const struct content_out *c = w->c;
    if (c->is_payload_null) {
        add_key(w->out, "x-nixie-payload-null", 't');
        buf_add_byte(w->out, 1);
    }
    if (c->key.p == NULL)
        return;
    size_t mark = w->out->n;
    add_key(w->out, "x-nixie-key", span_is_utf8(c->key) ? 'S' : 'x');
    if (w->out->n + sizeof(uint32_t) + c->key.n + COUNTS_BYTES <= w->limit)
        add_long_string(w->out, c->key);
    else
        w->out->n = mark;
}

/* The entries that the message itself has, those that there is room for. */
static void add_own_headers(struct work *w) {
    const struct content_out *c = w->c;
    size_t most = w->limit - (has_counts(c) ? COUNTS_BYTES : 0);
    struct buf made;
    buf_init(&made, SIZE_MAX);
    struct span table = content_headers(&w->own);
    if (c->envelope == NULL || c->replaces_headers) {
        struct json_error error;
        struct json *headers = c->headers.n > 0 ? json_parse(c->headers, &error) : NULL;
        if (json_is(headers, JSON_OBJECT))
            table_wire_from_json(headers, &made);
        json_free(headers);
        table = buf_span(&made);
    }
    struct span rest = table.n > 4 ? span_of(table.p + 4, table.n - 4) : (struct span){0};
    struct table_item item;
    while (table_next(&rest, &item))
        if (item.key.n <= UINT8_MAX && !is_ours(c, item.key) && w->out->n + item.whole.n <= most)
            buf_add_span(w->out, item.whole);
    buf_release(&made);
}

static void add_counts(struct work *w) {
    const struct content_out *c = w->c;
    if (c->delivery_count > 0)
        add_number(w->out, "x-delivery-count", 'l', c->delivery_count);
    if (c->acquired_count > 0)
        add_number(w->out, "x-acquired-count", 'l', c->acquired_count);
    if (c->names_original)
        add_number(w->out, ORIGINAL_HEADER, 'l', c->id);
    if (c->has_id) {
        add_number(w->out, "x-nixie-id", 'l', c->id);
        if (c->publish_id != 0)
            add_number(w->out, "x-nixie-publish-id", 'l', c->publish_id);
        char text[RECEIPT_BYTES_MAX];
        struct buf receipt = {.p = (uint8_t *)text, .cap = sizeof text, .max = sizeof text};
        receipt_write(c->id, c->lease, c->lease_origin, &receipt);
        add_string(w->out, "x-nixie-lease", buf_span(&receipt));
    }
}

static void add_history(struct work *w) {
    const struct envelope *v = w->c->envelope;
    size_t mark = w->out->n;
    for (unsigned i = 0; i < v->death_count; i++)
        if (v->deaths[i].is_first)
            add_death_words(w->out, true, &v->deaths[i]);
    add_death_words(w->out, false, &v->deaths[0]);
    if (w->out->n > w->limit)
        w->out->n = mark;
    add_deaths(w);
}

/* Bytes of the properties behind the headers. */
static size_t bytes_after_headers(const struct work *w) {
    size_t n = 0;
    for (unsigned p = PLACE_HEADERS + 1; p < PLACE_COUNT; p++)
        n += w->own.values[p].n;
    return n;
}

static void add_headers(struct work *w) {
    size_t start = begin_long(w->out);
    w->limit -= bytes_after_headers(w);
    add_record_headers(w);
    add_own_headers(w);
    add_counts(w);
    if (has_deaths(w->c))
        add_history(w);
    end_long(w->out, start);
}

/* -- the frame ------------------------------------------------------------------------------- */

static void add_expiration(struct work *w, struct span text, uint8_t *bytes) {
    assert(text.n <= UINT8_MAX);
    bytes[0] = (uint8_t)text.n;
    memcpy(bytes + 1, text.p, text.n);
    w->own.flags |= PLACE_FLAG(PLACE_EXPIRATION);
    w->own.values[PLACE_EXPIRATION] = span_of(bytes, text.n + 1);
}

/* The list that the message brings, as far as it makes sense. */
static void own_properties(struct work *w, uint8_t *bytes) {
    static const uint8_t persistent[] = {2};
    const struct content_out *c = w->c;
    if (c->envelope == NULL) {
        w->own.flags = PLACE_FLAG(PLACE_DELIVERY_MODE);
        w->own.values[PLACE_DELIVERY_MODE] = span_of(persistent, 1);
        if (c->priority > 0) {
            bytes[0] = c->priority;
            w->own.flags |= PLACE_FLAG(PLACE_PRIORITY);
            w->own.values[PLACE_PRIORITY] = span_of(bytes, 1);
        }
    } else {
        if (content_read_properties(c->envelope->properties, &w->own) != OK)
            w->own = (struct content_head){0};
        if (c->envelope->expiration.n > 0)
            add_expiration(w, c->envelope->expiration, bytes);
    }
    if (c->envelope == NULL || c->replaces_headers) {
        w->own.values[PLACE_HEADERS] = (struct span){0};
        w->own.flags &= (uint16_t)~PLACE_FLAG(PLACE_HEADERS);
        if (c->headers.n > 0)
            w->own.flags |= PLACE_FLAG(PLACE_HEADERS);
    }
}

void content_write(struct buf *out, uint16_t channel, const struct content_out *c,
                   uint32_t frame_max) {
    uint8_t bytes[1 + UINT8_MAX];
    /* all but the end octet */
    struct work w = {.c = c, .out = out, .limit = out->n + frame_max - 1};
    own_properties(&w, bytes);
    if (has_deaths(c) || has_counts(c) || has_record_headers(c))
        w.own.flags |= PLACE_FLAG(PLACE_HEADERS);
    size_t mark = frame_begin(out, FRAME_HEADER, channel);
    be_add16(out, CONTENT_CLASS);
    be_add16(out, 0);
    be_add64(out, c->body_bytes);
    be_add16(out, w.own.flags);
    for (uint16_t left = w.own.flags; left != 0;) {
        unsigned p = place_take(&left);
        if (p == PLACE_HEADERS)
            add_headers(&w);
        else
            buf_add_span(out, w.own.values[p]);
    }
    frame_end(out, mark);
}
