#include "wire/amqp1/frame.h"

#include "base/be.h"
#include "wire/amqp1/reader.h"

enum { FRAME_HEAD_BYTES = 8, FRAME_TYPE_SASL = 1 };

/* -- fields: a wrong type marks the list as malformed, and fields past its end are null --------- */

static bool next_field(struct amqp1_items *f, enum amqp1_type type, struct amqp1_value *ret) {
    if (!amqp1_next(f, ret) || ret->type == AMQP1_NULL)
        return false;
    f->is_malformed |= ret->type != type;
    return ret->type == type;
}

static void skip(struct amqp1_items *f, unsigned count) {
    for (struct amqp1_value v; count > 0 && amqp1_next(f, &v);)
        count--;
}

static int64_t number(struct amqp1_items *f, enum amqp1_type type, int64_t otherwise) {
    struct amqp1_value v;
    return next_field(f, type, &v) ? (int64_t)v.number : otherwise;
}

static int64_t optional(struct amqp1_items *f) {
    return number(f, AMQP1_UINT, AMQP1_ABSENT);
}

static uint32_t required(struct amqp1_items *f) {
    int64_t n = optional(f);
    f->is_malformed |= n == AMQP1_ABSENT;
    return (uint32_t)n;
}

static bool flag(struct amqp1_items *f) {
    return number(f, AMQP1_BOOLEAN, 0) != 0;
}

static struct span binary(struct amqp1_items *f) {
    struct amqp1_value v;
    return next_field(f, AMQP1_BINARY, &v) ? v.bytes : span_of(NULL, 0);
}

/* Clients confuse strings and symbols, so either is accepted. */
static struct span text(struct amqp1_items *f) {
    struct amqp1_value v;
    f->is_malformed |= amqp1_next(f, &v) && v.type != AMQP1_NULL && !amqp1_is_text(&v);
    return amqp1_text(&v);
}

static struct span map(struct amqp1_items *f) {
    struct amqp1_value v;
    if (!next_field(f, AMQP1_MAP, &v))
        return span_of(NULL, 0);
    f->is_malformed |= !amqp1_is_valid(&v);
    return v.encoded;
}

static struct amqp1_items fields_of(const struct amqp1_value *described) {
    const struct amqp1_value list = amqp1_unwrap(described);
    return list.type == AMQP1_LIST ? amqp1_items_of(&list)
                                   : (struct amqp1_items){.is_malformed = true};
}

/* -- composite fields ------------------------------------------------------------------------ */

static void read_error(struct amqp1_items *outer, struct amqp1_error *ret) {
    struct amqp1_value v;
    *ret = (struct amqp1_error){0};
    if (!next_field(outer, AMQP1_DESCRIBED, &v))
        return;
    struct amqp1_items f = fields_of(&v);
    ret->condition = text(&f);
    ret->description = text(&f);
    ret->info = map(&f);
    outer->is_malformed |= f.is_malformed || v.number != AMQP1_ERROR;
}

static void read_outcome(struct amqp1_items *outer, const struct amqp1_value *v,
                         struct amqp1_state *ret) {
    struct amqp1_items f = fields_of(v);
    ret->outcome = v->number;
    if (v->number == AMQP1_REJECTED) {
        read_error(&f, &ret->error);
    } else if (v->number == AMQP1_MODIFIED) {
        ret->delivery_failed = flag(&f);
        ret->undeliverable_here = flag(&f);
        ret->annotations = map(&f);
    } else if (v->number == AMQP1_DECLARED) {
        ret->transaction = binary(&f);
    } else if (v->number != AMQP1_ACCEPTED && v->number != AMQP1_RELEASED) {
        f.is_malformed |= v->number != AMQP1_RECEIVED;
        ret->outcome = 0;
    }
    outer->is_malformed |= f.is_malformed;
}

static void read_state(struct amqp1_items *outer, struct amqp1_state *ret) {
    struct amqp1_value v;
    *ret = (struct amqp1_state){0};
    if (!next_field(outer, AMQP1_DESCRIBED, &v))
        return;
    if (v.number != AMQP1_TRANSACTIONAL_STATE) {
        read_outcome(outer, &v, ret);
        return;
    }
    struct amqp1_items f = fields_of(&v);
    ret->transaction = binary(&f);
    if (next_field(&f, AMQP1_DESCRIBED, &v))
        read_outcome(&f, &v, ret);
    outer->is_malformed |= f.is_malformed || ret->transaction.p == NULL;
}

static void read_terminus(struct amqp1_items *outer, uint64_t kind, struct amqp1_terminus *ret) {
    struct amqp1_value v;
    *ret = (struct amqp1_terminus){0};
    if (!next_field(outer, AMQP1_DESCRIBED, &v))
        return;
    struct amqp1_items f = fields_of(&v);
    ret->kind = v.number;
    ret->fields = v.bytes;
    if (v.number == kind) {
        ret->address = text(&f);
        skip(&f, 3);
        ret->is_dynamic = flag(&f);
    } else {
        f.is_malformed |= kind != AMQP1_TARGET || v.number != AMQP1_COORDINATOR;
    }
    if (v.number == AMQP1_SOURCE) {
        skip(&f, 2);
        ret->filter = map(&f);
    }
    outer->is_malformed |= f.is_malformed || !amqp1_is_valid(&v);
}

/* -- performatives --------------------------------------------------------------------------- */

static void read_open(struct amqp1_items *f, struct amqp1_open *ret) {
    ret->container_id = text(f);
    ret->hostname = text(f);
    ret->frame_bytes_max = (uint32_t)number(f, AMQP1_UINT, UINT32_MAX);
    ret->channel_max = (uint16_t)number(f, AMQP1_USHORT, UINT16_MAX);
    ret->idle_timeout_ms = (uint32_t)number(f, AMQP1_UINT, 0);
    skip(f, 4);
    ret->capability = span_of(NULL, 0);
    ret->properties = map(f);
}

static void read_begin(struct amqp1_items *f, struct amqp1_begin *ret) {
    ret->remote_channel = number(f, AMQP1_USHORT, AMQP1_ABSENT);
    ret->next_outgoing_id = required(f);
    ret->incoming_window = required(f);
    ret->outgoing_window = required(f);
    ret->handle_max = (uint32_t)number(f, AMQP1_UINT, UINT32_MAX);
}

static void read_attach(struct amqp1_items *f, struct amqp1_attach *ret) {
    ret->name = text(f);
    ret->handle = required(f);
    ret->role = flag(f) ? AMQP1_RECEIVER : AMQP1_SENDER;
    ret->send_mode = (enum amqp1_send_mode)number(f, AMQP1_UBYTE, AMQP1_SEND_MIXED);
    ret->receive_mode = (enum amqp1_receive_mode)number(f, AMQP1_UBYTE, AMQP1_RECEIVE_FIRST);
    f->is_malformed |=
        ret->send_mode > AMQP1_SEND_MIXED || ret->receive_mode > AMQP1_RECEIVE_SECOND;
    read_terminus(f, AMQP1_SOURCE, &ret->source);
    read_terminus(f, AMQP1_TARGET, &ret->target);
    skip(f, 2);
    ret->initial_delivery_count = (uint32_t)number(f, AMQP1_UINT, 0);
    ret->message_bytes_max = (uint64_t)number(f, AMQP1_ULONG, 0);
    skip(f, 2);
    ret->properties = map(f);
}

static void read_flow(struct amqp1_items *f, struct amqp1_flow *ret) {
    ret->next_incoming_id = optional(f);
    ret->incoming_window = required(f);
    ret->next_outgoing_id = required(f);
    ret->outgoing_window = required(f);
    ret->handle = optional(f);
    ret->delivery_count = optional(f);
    ret->credit = optional(f);
    skip(f, 1);
    ret->drain = flag(f);
    ret->echo = flag(f);
    ret->properties = map(f);
}

static void read_transfer(struct amqp1_items *f, struct amqp1_transfer *ret) {
    ret->handle = required(f);
    ret->delivery_id = optional(f);
    ret->tag = binary(f);
    ret->format = (uint32_t)number(f, AMQP1_UINT, 0);
    ret->is_settled = flag(f);
    ret->has_more = flag(f);
    skip(f, 1);
    read_state(f, &ret->state);
    skip(f, 1);
    ret->is_aborted = flag(f);
}

static void read_disposition(struct amqp1_items *f, struct amqp1_disposition *ret) {
    ret->role = flag(f) ? AMQP1_RECEIVER : AMQP1_SENDER;
    ret->first = required(f);
    ret->last = (uint32_t)number(f, AMQP1_UINT, ret->first);
    ret->is_settled = flag(f);
    read_state(f, &ret->state);
}

static bool read_body(struct amqp1_items *f, struct amqp1_frame *ret) {
    struct amqp1_value v;
    switch (ret->kind) {
    case AMQP1_OPEN:
        read_open(f, &ret->open);
        break;
    case AMQP1_BEGIN:
        read_begin(f, &ret->begin);
        break;
    case AMQP1_ATTACH:
        read_attach(f, &ret->attach);
        break;
    case AMQP1_FLOW:
        read_flow(f, &ret->flow);
        break;
    case AMQP1_TRANSFER:
        read_transfer(f, &ret->transfer);
        break;
    case AMQP1_DISPOSITION:
        read_disposition(f, &ret->disposition);
        break;
    case AMQP1_DETACH:
        ret->detach.handle = required(f);
        ret->detach.is_closed = flag(f);
        read_error(f, &ret->detach.error);
        break;
    case AMQP1_END:
    case AMQP1_CLOSE:
        read_error(f, &ret->error);
        break;
    case AMQP1_SASL_MECHANISMS:
        if (!amqp1_next(f, &v) || !amqp1_is_valid(&v))
            return false;
        ret->mechanisms = v.encoded;
        break;
    case AMQP1_SASL_INIT:
        ret->sasl_init.mechanism = text(f);
        ret->sasl_init.response = binary(f);
        ret->sasl_init.hostname = text(f);
        break;
    case AMQP1_SASL_OUTCOME:
        ret->sasl_code = (uint8_t)number(f, AMQP1_UBYTE, AMQP1_SASL_REFUSED);
        break;
    default:
        return false;
    }
    return !f->is_malformed;
}

enum amqp1_frame_result amqp1_frame_read(struct span *in, uint32_t bytes_max,
                                         struct amqp1_frame *ret) {
    if (in->n < FRAME_HEAD_BYTES)
        return AMQP1_FRAME_INCOMPLETE;
    size_t size = be_get32(in->p), offset = (size_t)in->p[4] * 4;
    uint8_t type = in->p[5];
    if (size > bytes_max)
        return AMQP1_FRAME_TOO_LARGE;
    if (offset < FRAME_HEAD_BYTES || offset > size || type > FRAME_TYPE_SASL)
        return AMQP1_FRAME_MALFORMED;
    if (in->n < size)
        return AMQP1_FRAME_INCOMPLETE;
    ret->kind = 0;
    ret->channel = be_get16(in->p + 6);
    ret->payload = span_of(in->p + offset, size - offset);
    if (ret->payload.n > 0) {
        struct amqp1_value body;
        if (!amqp1_read(&ret->payload, &body) || body.type != AMQP1_DESCRIBED)
            return AMQP1_FRAME_MALFORMED;
        struct amqp1_items fields = fields_of(&body);
        ret->kind = body.number;
        if (!read_body(&fields, ret))
            return AMQP1_FRAME_MALFORMED;
    }
    if (amqp1_frame_is_sasl(ret) != (type == FRAME_TYPE_SASL))
        return AMQP1_FRAME_MALFORMED;
    *in = span_of(in->p + size, in->n - size);
    return AMQP1_FRAME_OK;
}
