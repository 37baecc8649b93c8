/* An outbox row's message and uuid, the settings in its letter, and a page of receipts. */
#include "base/limits.h"
#include "model/outbox/receipts.h"

#include <assert.h>
#include <strings.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { PAYLOAD_MAX = 64 };

static void check_message(struct span input) {
    struct outbox_row row = {.text = input};
    outbox_row_parse(&row, PAYLOAD_MAX);
    assert((row.error_class == NULL) == (row.has_message && row.message.payload.n <= PAYLOAD_MAX));
    assert((row.error_class == NULL) == (row.error.n == 0));
    if (row.has_message) {
        uint8_t packed[OUTBOX_SETTINGS_BYTES];
        outbox_settings_pack(&row.message, packed);
        const struct message_new m = outbox_settings_unpack(span_of(packed, sizeof packed));
        assert(m.delay_ms == row.message.delay_ms && m.ttl_ms == row.message.ttl_ms);
        assert(m.priority == row.message.priority && m.max_retries == row.message.max_retries);
    }
    outbox_row_release(&row);
}

static void check_receipts(struct span input) {
    const size_t half = input.n / 2;
    const struct span pages[] = {span_of(input.p, half), span_of(input.p + half, input.n - half)};
    struct outbox_receipts *r = receipts_new();
    receipts_load(r, pages, 2);
    struct receipt_page page;
    for (uint64_t n = receipts_first(r); n < receipts_end(r);)
        n = receipts_write_page(r, n, &page);
    struct buf keys = {.max = SIZE_MAX};
    receipts_list(r, &keys);
    const struct outbox_key *key = (const void *)keys.p;
    for (size_t i = 0; i < keys.n / sizeof *key; i++)
        assert(key[i].digest == 0 || receipts_contain(r, key[i]));
    buf_release(&keys);
    receipts_free(r);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    const struct span input = span_of(data, size);
    check_message(input);
    if (size > 0)
        check_receipts(input);
    assert(outbox_settings_unpack(input).delay_ms <= LIMIT_DELAY_SECONDS * INT64_C(1000));
    uint8_t uuid[OUTBOX_UUID_BYTES];
    char text[OUTBOX_UUID_SIZE];
    if (outbox_uuid_parse(input, uuid)) {
        outbox_uuid_format(uuid, text);
        assert(strncasecmp(text, (const char *)data, size) == 0);
    }
    return 0;
}
