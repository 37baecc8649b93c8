#include "log/record_fields.h"

#include "log/record_codec.h"

#include <assert.h>

static void put_bytes(struct encoded_record *out, struct span bytes) {
    assert(bytes.n <= sizeof out->meta - out->meta_bytes);
    if (bytes.n > 0)
        memcpy(out->meta + out->meta_bytes, bytes.p, bytes.n);
    out->meta_bytes += bytes.n;
}

uint64_t code_integer(struct codec *c, uint64_t value, size_t bytes, uint64_t max) {
    if (c->out) {
        /* Stores all eight bytes; the next field overwrites the surplus. */
        assert(c->out->meta_bytes + sizeof value <= sizeof c->out->meta);
        le_put64(c->out->meta + c->out->meta_bytes, value);
        c->out->meta_bytes += bytes;
        return value;
    }
    uint8_t stored[sizeof value] = {0};
    memcpy(stored, take(&c->in, bytes), bytes);
    code_require(c, le_get64(stored) <= max);
    return c->in.bad ? 0 : le_get64(stored);
}

void code_flags(struct codec *c, bool *const *flags, size_t count) {
    unsigned bits = 0;
    for (size_t i = 0; i < count; i++)
        bits |= (unsigned)*flags[i] << i;
    CODE_BYTE(c, bits, (1U << count) - 1);
    for (size_t i = 0; i < count; i++)
        *flags[i] = bits >> i & 1;
}

void code_text(struct codec *c, struct span *text, size_t length_bytes) {
    CODE(c, text->n, length_bytes);
    if (c->out) {
        put_bytes(c->out, *text);
        return;
    }
    const uint8_t *p = take(&c->in, text->n);
    *text = span_of(p, c->in.bad ? 0 : text->n);
}

static void code_data_bytes(struct codec *c, struct span *data, size_t bytes) {
    if (!c->out) {
        *data = get_data(&c->in, &c->data, bytes);
        return;
    }
    assert(c->out->data_count < sizeof c->out->data / sizeof *c->out->data);
    c->out->data[c->out->data_count++] = *data;
}

void code_data(struct codec *c, struct span *data, size_t length_bytes) {
    code_data_bytes(c, data, code_integer(c, data->n, length_bytes, UINT64_MAX));
}

void code_remaining_data(struct codec *c, struct span *data) {
    code_data_bytes(c, data, c->data.n);
}

void record_encode(record_fields *fields, struct any_record *r, struct encoded_record *ret) {
    ret->meta_bytes = ret->data_count = 0;
    fields(&(struct codec){.out = ret}, r);
}

enum err record_decode(record_fields *fields, struct span meta, struct span data,
                       struct any_record *ret) {
    struct codec c = {.in = {.left = meta}, .data = data};
    memset(ret, 0, sizeof *ret);
    fields(&c, ret);
    return done(&c.in, c.data);
}

/* -- records that consist of a number -------------------------------------------------------- */

void number_fields(struct codec *c, struct any_record *r) {
    CODE(c, r->number, 8);
}

void id_fields(struct codec *c, struct any_record *r) {
    CODE(c, r->number, 8);
    code_require(c, r->number > 0);
}

void short_id_fields(struct codec *c, struct any_record *r) {
    CODE(c, r->number, 4);
    code_require(c, r->number > 0);
}

/* -- tokens, sources, key states, shared payloads -------------------------------------------- */

static_assert(64 + LIMIT_TOKEN_NAME + LIMIT_ACTOR + LIMIT_TOKEN_PATTERNS <= RECORD_META_MAX,
              "the largest token fits");

void token_fields(struct codec *c, struct any_record *r) {
    struct token *t = &r->token;
    CODE(c, t->id, 8);
    CODE(c, t->created_at, 8);
    CODE(c, t->expires_at, 8);
    CODE_BYTE(c, t->roles, ROLES_ALL);
    code_require(c, code_integer(c, sizeof t->hash, 1, UINT8_MAX) == sizeof t->hash);
    for (size_t i = 0; i < sizeof t->hash; i++)
        CODE(c, t->hash[i], 1);
    code_text(c, &t->name, 1);
    code_text(c, &t->created_by, 1);
    code_text(c, &t->queues, 2);
    code_require(c, token_name_is_valid(t->name) && t->queues.n <= LIMIT_TOKEN_PATTERNS);
}

void report_fields(struct codec *c, struct any_record *r) {
    struct record_report *x = &r->report;
    for (size_t i = 0; i < REPORT_KEYS; i++)
        CODE(c, x->keys[i], 8);
    CODE(c, x->received_at, 8);
    CODE(c, x->failure.at, 8);
    code_data(c, &x->queue, 1);
    code_data(c, &x->permitted, 2);
    code_data(c, &x->failure.worker, 1);
    code_data(c, &x->failure.worker_version, 1);
    code_data(c, &x->failure.error_class, 1);
    code_data(c, &x->failure.error, 2);
    code_data(c, &x->failure.detail, 2);
    code_data(c, &x->failure.fingerprint, 1);
    if (code_has_more(c, x->is_external)) {
        CODE_FLAGS(c, &x->is_external);
        code_require(c, x->is_external);
    }
    code_require(c, x->keys[0] != 0 && x->received_at >= 0 && x->received_at <= LIMIT_TIME_MS);
}

void source_fields(struct codec *c, struct any_record *r) {
    code_text(c, &r->source.source, 1);
    CODE_BYTE(c, r->source.kind, SOURCE_ENTRY_RECEIPTS);
    code_data(c, &r->source.name, 2);
    code_data(c, &r->source.value, 4);
    code_require(c, r->source.source.n > 0);
}

void key_state_fields(struct codec *c, struct any_record *r) {
    CODE(c, r->key_state.queue, 8);
    CODE(c, r->key_state.updated_at, 8);
    code_data(c, &r->key_state.state, 4);
    code_text(c, &r->key_state.key, 1);
    code_require(c, r->key_state.queue > 0);
    if (code_has_more(c, r->key_state.lost_key != 0)) {
        CODE(c, r->key_state.lost_key, 8);
        code_require(c, r->key_state.lost_key != 0 && r->key_state.updated_at == 0);
    }
}

void payload_fields(struct codec *c, struct any_record *r) {
    id_fields(c, r);
    code_remaining_data(c, &r->data);
    if (code_has_more(c, r->damaged_at != 0)) {
        CODE(c, r->damaged_at, 8);
        code_require(c, r->damaged_at != 0 && r->data.n == 0);
    }
}
