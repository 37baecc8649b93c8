#include "log/record.h"

#include "log/record_codec.h"

size_t record_key_state_put(uint8_t meta[static RECORD_META_MAX],
                            const struct record_key_state *r) {
    struct out o = {meta, 0};
    put64(&o, r->queue);
    put_time(&o, r->updated_at);
    put32(&o, r->state.n);
    put_text(&o, r->key);
    return o.n;
}

enum err record_key_state_get(struct span meta, struct span data, struct record_key_state *ret) {
    struct in in = {.left = meta};
    ret->queue = get64(&in);
    ret->updated_at = get_time(&in);
    ret->state = get_data(&in, &data, get32(&in));
    ret->key = get_text(&in);
    return ret->queue == 0 ? ERR_CORRUPT : done(&in, data);
}
