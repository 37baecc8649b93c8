#include "engine/redrive/sources/trial_copies.h"

#include "engine/publish/topic_keys.h"

#define COPY_SALT (UINT64_C(1) << 55) /* as in identities.c */
#define COPY_KEPT_MS (30 * INT64_C(86400000))

static struct hash128 entry_hash(const struct queue *q, const struct source_item *item,
                                 uint64_t index) {
    const uint64_t parts[] = {item->copy_key, index};
    return key_hash(q->number | COPY_SALT, span_of(parts, sizeof parts));
}

static uint64_t get(const struct engine *e, struct hash128 hash, uint64_t otherwise) {
    const struct topic_key *key = topic_key_by_hash(&e->st.topology.keys, hash);
    return key ? key->image.id : otherwise;
}

static void set(struct engine *e, int64_t now, struct hash128 hash, uint64_t value) {
    append_key(e, &(struct record_topic_key){hash, value, now + COPY_KEPT_MS});
}

void trial_copy_append(struct engine *e, int64_t now, const struct queue *q,
                       const struct source_item *item, uint64_t id) {
    const uint64_t index = get(e, entry_hash(q, item, 0), 1);
    set(e, now, entry_hash(q, item, index), id);
    set(e, now, entry_hash(q, item, 0), index + 1);
}

bool trial_copy_replace(struct engine *e, int64_t now, const struct queue *q,
                        const struct source_item *item) {
    const uint64_t height = get(e, entry_hash(q, item, 0), 1) - 1;
    if (height == 0)
        return false;
    set(e, now, entry_hash(q, item, 0), height);
    const uint64_t id = get(e, entry_hash(q, item, height), 0);
    const uint32_t i = id ? slot_find(&e->st, id) : 0;
    if (i == 0)
        return false;
    /* Equal content without a time of death may be a new failure, which must stay visible. */
    const struct slot *copy = slot_at(&e->st, i);
    return item->is_identity_weak && item->died_at == 0 ? copy->state == STATE_DEAD
                                                        : copy->state != STATE_DISCARDED;
}
