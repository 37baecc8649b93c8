/* Token records have no data: all fields are in the meta. */
#include "log/record.h"

#include "base/limits.h"
#include "log/record_codec.h"

#include <assert.h>

static_assert(64 + LIMIT_TOKEN_NAME + LIMIT_ACTOR + LIMIT_TOKEN_PATTERNS <= RECORD_META_MAX,
              "the largest token fits");

size_t record_token_put(uint8_t meta[static RECORD_META_MAX], const struct token *t) {
    struct out o = {meta, 0};
    put64(&o, t->id);
    put_time(&o, t->created_at);
    put_time(&o, t->expires_at);
    put8(&o, t->roles);
    put_text(&o, span_of(t->hash, sizeof t->hash));
    put_text(&o, t->name);
    put_text(&o, t->created_by);
    put16(&o, t->queues.n);
    if (t->queues.n > 0)
        memcpy(meta + o.n, t->queues.p, t->queues.n);
    return o.n + t->queues.n;
}

enum err record_token_get(struct span meta, struct token *ret) {
    struct in in = {.left = meta};
    struct token t = {0};
    t.id = get64(&in);
    t.created_at = get_time(&in);
    t.expires_at = get_time(&in);
    t.roles = get_up_to(&in, ROLES_ALL);
    struct span hash = get_text(&in);
    t.name = get_text(&in);
    t.created_by = get_text(&in);
    t.queues.n = get16(&in);
    t.queues.p = take(&in, t.queues.n);
    if (done(&in, (struct span){0}) != OK || hash.n != sizeof t.hash ||
        !token_name_is_valid(t.name) || t.queues.n > LIMIT_TOKEN_PATTERNS)
        return ERR_CORRUPT;
    memcpy(t.hash, hash.p, hash.n);
    *ret = t;
    return OK;
}

size_t record_token_gone_put(uint8_t meta[static RECORD_META_MAX], uint64_t id) {
    struct out o = {meta, 0};
    put64(&o, id);
    return o.n;
}

enum err record_token_gone_get(struct span meta, uint64_t *ret_id) {
    struct in in = {.left = meta};
    *ret_id = get64(&in);
    return done(&in, (struct span){0});
}
