/* The header with a client's address: arbitrary bytes are refused, and even an authentic header never turns a
 * remote peer into a local one. */
#include "net/forwarded.h"

#include <assert.h>
#include <stdint.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct forwarded raw = {0}, authentic;
    char peer[FORWARDED_ADDRESS_BYTES] = "192.0.2.1:1";
    memcpy(&raw, data, size < sizeof raw ? size : sizeof raw);
    bool is_accepted = forwarded_apply(&raw, "unknown key", peer);
    assert(!is_accepted);
    forwarded_init(&authentic, "key", raw.address);
    (void)forwarded_apply(&authentic, "key", peer);
    assert(memchr(peer, '\0', sizeof peer) != NULL && !address_is_loopback(peer));
    return 0;
}
