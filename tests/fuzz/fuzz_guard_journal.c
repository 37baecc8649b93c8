/* A journal that is accepted survives a round trip. */
#include "cli/guard/journal.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct journal_state state = {0}, copy = {0};
    if (!journal_decode(span_of(data, size), &state))
        return 0;
    struct buf text;
    buf_init(&text, 65536);
    journal_encode(&state, &text);
    bool ok = journal_decode(buf_span(&text), &copy);
    assert(ok && memcmp(&state, &copy, sizeof state) == 0);
    buf_release(&text);
    return 0;
}
