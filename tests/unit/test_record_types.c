/* The table of record types: every type has a complete row, and its stored bytes never change. */
#include "check.h"
#include "engine/decode.h"
#include "engine/store/record_types.h"
#include "record_golden.h"
#include "record_samples.h"

/* A new type does not compile until it is listed here; the tests then require its row and its sample. */
#pragma GCC diagnostic error "-Wswitch"
#pragma GCC diagnostic error "-Wswitch-enum"
static bool is_type(unsigned number) {
    switch ((enum record_type)number) {
    case RECORD_ENGINE:
    case RECORD_QUEUE:
    case RECORD_QUEUE_GONE:
    case RECORD_MESSAGE:
    case RECORD_STATE:
    case RECORD_GONE:
    case RECORD_HISTORY:
    case RECORD_CLEANED:
    case RECORD_GROUP:
    case RECORD_GROUP_GONE:
    case RECORD_JOB:
    case RECORD_JOB_LETTERS:
    case RECORD_JOB_SKIP:
    case RECORD_JOB_GONE:
    case RECORD_AUDIT:
    case RECORD_EXCHANGE:
    case RECORD_EXCHANGE_GONE:
    case RECORD_BINDING:
    case RECORD_BINDING_GONE:
    case RECORD_PATTERN:
    case RECORD_PATTERN_GONE:
    case RECORD_RUN:
    case RECORD_PARKED_KEY:
    case RECORD_TOKEN:
    case RECORD_TOKEN_GONE:
    case RECORD_TOPIC_KEY:
    case RECORD_TOPIC_KEYS_EXPIRED:
    case RECORD_SOURCE:
    case RECORD_REPORT:
    case RECORD_REPORT_GONE:
    case RECORD_KEY_STATE:
    case RECORD_PAYLOAD:
    case RECORD_PAYLOAD_GONE:
    case RECORD_SCHEDULE:
        return true;
    }
    return false;
}

static void encode(struct any_record r, struct encoded_record *ret) {
    *ret = (struct encoded_record){.data_count = MESSAGE_SPANS};
    if (r.type == RECORD_MESSAGE) {
        ret->meta_bytes = record_message_put(ret->meta, &r.message);
        record_message_spans(&r.message, ret->data);
    } else if (r.type == RECORD_STATE) {
        ret->meta_bytes = record_state_put(ret->meta, &r.state);
        record_event_spans(&r.state.event, ret->data);
    } else if (r.type == RECORD_HISTORY) {
        ret->meta_bytes = record_history_put(ret->meta, &r.history);
        record_event_spans(&r.history.event, ret->data);
    } else if (r.type == RECORD_RUN) {
        ret->meta_bytes = record_run_put(ret->meta, &r.run);
        ret->data[0] = r.run.claim_id;
    } else if (r.type == RECORD_GONE || r.type == RECORD_JOB_LETTERS) {
        uint8_t meta[RECORD_GONE_META_MAX];
        ret->meta_bytes = r.type == RECORD_GONE ? record_gone_put(meta, &r.gone)
                                                : record_job_letters_put(meta, &r.job_letters);
        memcpy(ret->meta, meta, ret->meta_bytes);
    } else {
        record_encode(record_kind(r.type)->fields, &r, ret);
    }
}

/* The record as the log returns it. It is valid until the next call. */
static struct log_record store(const struct any_record *r, uint64_t position) {
    static struct encoded_record encoded;
    static uint8_t data[1024];
    size_t n = 0;
    encode(*r, &encoded);
    for (size_t i = 0; i < encoded.data_count; i++)
        for (size_t k = 0; k < encoded.data[i].n; k++)
            data[n++] = encoded.data[i].p[k];
    return (struct log_record){.type = (uint8_t)r->type,
                               .position = position,
                               .bytes = log_record_bytes(encoded.meta_bytes, n),
                               .meta = span_of(encoded.meta, encoded.meta_bytes),
                               .data = span_of(data, n)};
}

static bool is_stored_as(const struct any_record *r, const char *golden) {
    struct encoded_record encoded;
    struct buf text;
    encode(*r, &encoded);
    buf_init(&text, SIZE_MAX);
    buf_printf(&text, "%d ", (int)r->type);
    for (size_t k = 0; k < encoded.meta_bytes; k++)
        buf_printf(&text, "%02x", encoded.meta[k]);
    buf_add_byte(&text, '/');
    for (size_t i = 0; i < encoded.data_count; i++)
        for (size_t k = 0; k < encoded.data[i].n; k++)
            buf_printf(&text, "%02x", encoded.data[i].p[k]);
    bool is_same = span_equal(buf_span(&text), span_str(golden));
    if (!is_same)
        printf("# stored as %.*s\n", (int)text.n, (const char *)text.p);
    buf_release(&text);
    return is_same;
}

static void every_type_has_a_complete_row_and_a_sample(void) {
    for (unsigned type = 0; type <= UINT8_MAX; type++) {
        const struct record_kind *k = record_kind(type);
        CHECK_EQ(k != NULL, is_type(type));
        if (!k)
            continue;
        CHECK(k->apply && !k->fields != !k->decode);
        CHECK_EQ(k->live_position != NULL, k->role != RECORD_ROLE_CHANGE);
        /* Compaction lists messages and key states itself. */
        CHECK_EQ(k->images != NULL, k->role != RECORD_ROLE_CHANGE && type != RECORD_MESSAGE &&
                                        type != RECORD_KEY_STATE);
        CHECK(k->role != RECORD_ROLE_CHANGE || (!k->relocate && !k->is_repaired && !k->range));
        CHECK(k->role != RECORD_ROLE_IMAGE || (k->fields && !record_data_is_optional(type)));
        CHECK(k->role != RECORD_ROLE_INDEXED || k->range);
        /* Salvage cannot copy these by itself, and a plain copy needs a list of fields. */
        CHECK(k->role != RECORD_ROLE_INDEXED || (k->is_repaired && (k->fields || k->relocate)));
        bool has_sample = false;
        for (size_t i = 0; i < SAMPLE_COUNT; i++)
            has_sample |= SAMPLES[i].type == type;
        CHECK(has_sample);
    }
}

static void stored_bytes_are_unchanged(void) {
    _Static_assert(sizeof GOLDEN / sizeof *GOLDEN == SAMPLE_COUNT, "each sample has its bytes");
    for (size_t i = 0; i < SAMPLE_COUNT; i++) {
        uint64_t ids[RECORD_GONE_IDS];
        struct any_record decoded;
        const struct log_record r = store(&SAMPLES[i], 0);
        CHECK(is_stored_as(&SAMPLES[i], GOLDEN[i]));
        CHECK(decode_record(&r, ids, &decoded) == OK && is_stored_as(&decoded, GOLDEN[i]));
    }
}

struct search {
    struct log_record record;
    int found;
};

static void count_image(void *ctx, struct any_record *image) {
    struct search *s = ctx;
    s->found += image->position == s->record.position && image->bytes == s->record.bytes;
}

/* Compaction relies on live_position, checkpoints and salvage on the images. */
static void every_live_record_is_found(void) {
    struct engine_state st;
    state_init(&st, 1);
    for (size_t i = 0; i < SAMPLE_COUNT; i++) {
        const struct record_kind *k = record_kind(SAMPLES[i].type);
        if (k->role == RECORD_ROLE_CHANGE)
            continue;
        struct search s = {.record = store(&SAMPLES[i], 4096 * (i + 1))};
        CHECK_EQ(k->live_position(&st, &SAMPLES[i]), 0);
        CHECK_EQ(apply_record(&st, &s.record), OK);
        CHECK_EQ(k->live_position(&st, &SAMPLES[i]), s.record.position);
        record_visit_images(&st, SAMPLES[i].type, &(struct image_visitor){count_image, &s});
        CHECK_EQ(s.found, k->role == RECORD_ROLE_IMAGE);
    }
    CHECK_EQ(apply_record(&st, &(struct log_record){.type = 24}), ERR_CORRUPT);
    state_release(&st);
}

int main(void) {
    RUN(every_type_has_a_complete_row_and_a_sample);
    RUN(stored_bytes_are_unchanged);
    RUN(every_live_record_is_found);
    return check_done();
}
