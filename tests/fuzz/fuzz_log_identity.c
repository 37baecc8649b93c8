/* The data of an engine record: an identity that was read survives being written and read again. */
#include "model/log_identity.h"

#include <assert.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct log_identity first, second;
    if (!log_identity_get(span_of(data, size), &first))
        return 0;
    uint8_t encoded[LOG_IDENTITY_BYTES_MAX];
    const bool is_read =
        log_identity_get(span_of(encoded, log_identity_put(encoded, &first)), &second);
    assert(is_read && second.log_id == first.log_id &&
           second.holds_outbound == first.holds_outbound &&
           second.follower_count == first.follower_count);
    for (size_t i = 0; i < first.follower_count; i++) {
        const struct follower_entry *a = &first.followers[i], *b = &second.followers[i];
        assert(follower_name_is_valid(span_str(a->name)) && strcmp(a->name, b->name) == 0);
        assert(a->at == b->at && a->folder_id == b->folder_id && a->has_backup == b->has_backup);
    }
    assert(strcmp(first.upload.name, second.upload.name) == 0 &&
           first.upload.backup_at == second.upload.backup_at &&
           first.upload.awaited_since == second.upload.awaited_since);
    return 0;
}
