/* What is taken for a receipt handle or a MessageId is written again as the same text. */
#include "model/arn.h"
#include "protocols/sqs/handle.h"
#include "service/receipt.h"

#include <assert.h>
#include <strings.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct span text = span_of(data, size);
    struct handle h, any;
    bool is_receipt = receipt_read_any(text, &any.id, &any.lease, &any.origin);
    if (handle_read(text, &h)) {
        assert(is_receipt && any.id == h.id && any.lease == h.lease &&
               any.origin.generation == h.origin.generation &&
               any.origin.log_tag == h.origin.log_tag);
        struct buf again;
        buf_init(&again, SIZE_MAX);
        handle_write(&h, &again);
        assert(span_equal(text, buf_span(&again)));
        buf_release(&again);
    }
    uint64_t id;
    if (id_of_message_uuid(text, &id)) {
        enum { TIME_CHARS = 13 };
        char uuid[UUID_TEXT];
        message_id_write(0, id, uuid);
        assert(strncasecmp(uuid + TIME_CHARS, (const char *)data + TIME_CHARS, size - TIME_CHARS) ==
               0);
    }
    return 0;
}
