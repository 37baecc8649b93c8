#include "wire/amqp1/frame.h"

#include "base/be.h"
#include "wire/amqp1/reader.h"
#include "wire/amqp1/writer.h"

#include <assert.h>

enum { SOURCE_FIELDS = 11, SOURCE_FILTER = 7, TARGET_FIELDS = 7, COORDINATOR_FIELDS = 1 };

static size_t begin_composite(struct buf *out, uint64_t descriptor) {
    amqp1_put_descriptor(out, descriptor);
    return amqp1_begin_list(out);
}

static void put_nulls(struct buf *out, size_t count) {
    memset(buf_reserve(out, count), AMQP1_CODE_NULL, count);
    out->n += count;
}

static void put_optional(struct buf *out, int64_t v) {
    if (v == AMQP1_ABSENT)
        amqp1_put_null(out);
    else
        amqp1_put_uint(out, (uint32_t)v);
}

static void put_unless_null(struct buf *out, void (*put)(struct buf *, struct span),
                            struct span v) {
    if (v.p == NULL)
        amqp1_put_null(out);
    else
        put(out, v);
}

/* -- composite fields ------------------------------------------------------------------------ */

static void put_error(struct buf *out, const struct amqp1_error *e) {
    if (e->condition.n == 0) {
        amqp1_put_null(out);
        return;
    }
    size_t mark = begin_composite(out, AMQP1_ERROR);
    amqp1_put_symbol(out, e->condition);
    put_unless_null(out, amqp1_put_string, e->description);
    amqp1_put_encoded(out, e->info);
    amqp1_end_counted(out, mark, 3);
}

static void put_outcome(struct buf *out, const struct amqp1_state *s) {
    if (s->outcome == 0) {
        amqp1_put_null(out);
        return;
    }
    if (s->outcome == AMQP1_ACCEPTED || s->outcome == AMQP1_RELEASED) {
        amqp1_put_descriptor(out, s->outcome);
        buf_add_byte(out, AMQP1_CODE_LIST0);
        return;
    }
    size_t mark = begin_composite(out, s->outcome);
    if (s->outcome == AMQP1_REJECTED) {
        put_error(out, &s->error);
    } else if (s->outcome == AMQP1_DECLARED) {
        amqp1_put_binary(out, s->transaction);
    } else {
        amqp1_put_bool(out, s->delivery_failed);
        amqp1_put_bool(out, s->undeliverable_here);
        amqp1_put_encoded(out, s->annotations);
    }
    amqp1_end(out, mark);
}

static void put_state(struct buf *out, const struct amqp1_state *s) {
    if (s->transaction.p == NULL || s->outcome == AMQP1_DECLARED) {
        put_outcome(out, s);
        return;
    }
    size_t mark = begin_composite(out, AMQP1_TRANSACTIONAL_STATE);
    amqp1_put_binary(out, s->transaction);
    put_outcome(out, s);
    amqp1_end_counted(out, mark, 2);
}

static void put_terminus(struct buf *out, const struct amqp1_terminus *t) {
    if (t->kind == 0) {
        amqp1_put_null(out);
        return;
    }
    uint32_t count = t->kind == AMQP1_SOURCE   ? SOURCE_FIELDS
                     : t->kind == AMQP1_TARGET ? TARGET_FIELDS
                                               : COORDINATOR_FIELDS;
    const struct amqp1_value list = amqp1_decode(t->fields);
    struct amqp1_items fields = amqp1_items_of(&list);
    size_t mark = begin_composite(out, t->kind);
    for (uint32_t i = 0; i < count; i++) {
        struct amqp1_value field;
        (void)amqp1_next(&fields, &field);
        if (i == 0 && t->kind != AMQP1_COORDINATOR)
            put_unless_null(out, amqp1_put_string, t->address);
        else
            amqp1_put_encoded(out, i == SOURCE_FILTER ? t->filter : field.encoded);
    }
    amqp1_end_counted(out, mark, count);
}

/* -- performatives: each returns its number of fields ------------------------------------------ */

static uint32_t put_open(struct buf *out, const struct amqp1_open *o) {
    amqp1_put_string(out, o->container_id);
    put_unless_null(out, amqp1_put_string, o->hostname);
    amqp1_put_uint(out, o->frame_bytes_max);
    amqp1_put_ushort(out, o->channel_max);
    put_optional(out, o->idle_timeout_ms > 0 ? (int64_t)o->idle_timeout_ms : AMQP1_ABSENT);
    put_nulls(out, 2);
    put_unless_null(out, amqp1_put_symbol, o->capability);
    amqp1_put_null(out);
    amqp1_put_encoded(out, o->properties);
    return 10;
}

static uint32_t put_begin(struct buf *out, const struct amqp1_begin *b) {
    if (b->remote_channel == AMQP1_ABSENT)
        amqp1_put_null(out);
    else
        amqp1_put_ushort(out, (uint16_t)b->remote_channel);
    amqp1_put_uint(out, b->next_outgoing_id);
    amqp1_put_uint(out, b->incoming_window);
    amqp1_put_uint(out, b->outgoing_window);
    amqp1_put_uint(out, b->handle_max);
    put_nulls(out, 3);
    return 8;
}

static uint32_t put_attach(struct buf *out, const struct amqp1_attach *a) {
    amqp1_put_string(out, a->name);
    amqp1_put_uint(out, a->handle);
    amqp1_put_bool(out, a->role == AMQP1_RECEIVER);
    amqp1_put_ubyte(out, (uint8_t)a->send_mode);
    amqp1_put_ubyte(out, (uint8_t)a->receive_mode);
    put_terminus(out, &a->source);
    put_terminus(out, &a->target);
    amqp1_put_null(out);
    amqp1_put_bool(out, false);
    put_optional(out, a->role == AMQP1_SENDER ? (int64_t)a->initial_delivery_count : AMQP1_ABSENT);
    amqp1_put_ulong(out, a->message_bytes_max);
    put_nulls(out, 2);
    amqp1_put_encoded(out, a->properties);
    return 14;
}

static uint32_t put_flow(struct buf *out, const struct amqp1_flow *f) {
    put_optional(out, f->next_incoming_id);
    amqp1_put_uint(out, f->incoming_window);
    amqp1_put_uint(out, f->next_outgoing_id);
    amqp1_put_uint(out, f->outgoing_window);
    put_optional(out, f->handle);
    put_optional(out, f->delivery_count);
    put_optional(out, f->credit);
    amqp1_put_null(out);
    amqp1_put_bool(out, f->drain);
    amqp1_put_bool(out, f->echo);
    amqp1_put_null(out);
    return 11;
}

static uint32_t put_transfer(struct buf *out, const struct amqp1_transfer *t) {
    amqp1_put_uint(out, t->handle);
    put_optional(out, t->delivery_id);
    put_unless_null(out, amqp1_put_binary, t->tag);
    amqp1_put_uint(out, t->format);
    amqp1_put_bool(out, t->is_settled);
    amqp1_put_bool(out, t->has_more);
    amqp1_put_null(out);
    put_state(out, &t->state);
    amqp1_put_bool(out, false);
    amqp1_put_bool(out, t->is_aborted);
    amqp1_put_bool(out, false);
    return 11;
}

static uint32_t put_disposition(struct buf *out, const struct amqp1_disposition *d) {
    amqp1_put_bool(out, d->role == AMQP1_RECEIVER);
    amqp1_put_uint(out, d->first);
    put_optional(out, d->last != d->first ? (int64_t)d->last : AMQP1_ABSENT);
    amqp1_put_bool(out, d->is_settled);
    put_state(out, &d->state);
    amqp1_put_bool(out, false);
    return 6;
}

static uint32_t put_fields(struct buf *out, const struct amqp1_frame *f) {
    switch (f->kind) {
    case AMQP1_OPEN:
        return put_open(out, &f->open);
    case AMQP1_BEGIN:
        return put_begin(out, &f->begin);
    case AMQP1_ATTACH:
        return put_attach(out, &f->attach);
    case AMQP1_FLOW:
        return put_flow(out, &f->flow);
    case AMQP1_TRANSFER:
        return put_transfer(out, &f->transfer);
    case AMQP1_DISPOSITION:
        return put_disposition(out, &f->disposition);
    case AMQP1_DETACH:
        amqp1_put_uint(out, f->detach.handle);
        amqp1_put_bool(out, f->detach.is_closed);
        put_error(out, &f->detach.error);
        return 3;
    case AMQP1_SASL_MECHANISMS:
        amqp1_put_encoded(out, f->mechanisms);
        return 1;
    case AMQP1_SASL_INIT:
        amqp1_put_symbol(out, f->sasl_init.mechanism);
        put_unless_null(out, amqp1_put_binary, f->sasl_init.response);
        put_unless_null(out, amqp1_put_string, f->sasl_init.hostname);
        return 3;
    case AMQP1_SASL_OUTCOME:
        amqp1_put_ubyte(out, f->sasl_code);
        amqp1_put_null(out);
        return 2;
    default:
        assert(f->kind == AMQP1_END || f->kind == AMQP1_CLOSE);
        put_error(out, &f->error);
        return 1;
    }
}

void amqp1_frame_write(const struct amqp1_frame *f, struct buf *out) {
    enum { DATA_OFFSET_WORDS = 2 };
    size_t start = out->n;
    be_add64(out, (uint64_t)DATA_OFFSET_WORDS << 24 | (uint64_t)amqp1_frame_is_sasl(f) << 16 |
                      f->channel);
    if (f->kind != 0) {
        size_t mark = begin_composite(out, f->kind);
        amqp1_end_counted(out, mark, put_fields(out, f));
        buf_add_span(out, f->payload);
    }
    be_put32(out->p + start, (uint32_t)(out->n - start));
}
