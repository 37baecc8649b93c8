#include "engine/redrive/sources/duplicate_links.h"

#include "engine/publish/topic_keys.h"
#include "engine/store/key_hashes.h"
#include "engine/store/source_records.h"
#include "engine/store/transition.h"

#define LINK_SALT (UINT64_C(1) << 55) /* below those of identities.c */
#define LINK_MS (30 * INT64_C(86400000))

enum link_kind { LINK_TO_SENT, LINK_TO_DUPLICATE, LINK_TO_CONSUMER, LINK_OF_DEATH, LINK_OF_REPLAY };

/* It differs for each send of the letter, and changes when the letter dies. */
static struct hash128 link_hash(const struct engine *e, const struct slot *s, enum link_kind kind,
                                uint64_t index) {
    const uint64_t parts[] = {kind, s->id, slot_letter(&e->st, s)->redrive_count, s->deliveries,
                              index};
    return key_hash(queue_at(&e->st, s->queue)->number | LINK_SALT, span_of(parts, sizeof parts));
}

static const struct topic_key *find_key(const struct engine *e, struct hash128 hash) {
    return topic_key_by_hash(&e->st.topology.keys, hash);
}

/* NULL unless the key names a letter in the queue of `near`. */
static const struct slot *find_letter(const struct engine *e, const struct topic_key *key,
                                      const struct slot *near) {
    const uint32_t i = key ? slot_find(&e->st, key->image.id) : 0;
    const struct slot *s = i ? slot_at(&e->st, i) : NULL;
    return s && s->queue == near->queue && slot_letter(&e->st, s) ? s : NULL;
}

static void append_link(struct engine *e, int64_t now, struct hash128 hash, uint64_t id) {
    append_key(e, &(struct record_topic_key){hash, id, now + LINK_MS});
}

/* 0 if the letter names none. */
static uint64_t consumer_hash(struct engine *e, const struct slot *s) {
    const struct span consumer = letter_destination_of(e, s).consumer;
    return consumer.n > 0 ? hash64(consumer, 0) | 1 : 0;
}

bool duplicate_append_link(struct engine *e, int64_t now, const struct slot *s,
                           struct hash128 record) {
    const struct topic_key *send = find_key(e, record);
    const struct slot *sent = find_letter(e, send, s);
    if (sent == NULL || sent == s)
        return false;
    const uint64_t own = consumer_hash(e, s), other = consumer_hash(e, sent);
    if (own != 0 && other != 0 && own != other) {
        const uint64_t parts[] = {LINK_TO_CONSUMER, record.lo, (uint64_t)send->image.until, own};
        const struct hash128 hash =
            key_hash(queue_at(&e->st, s->queue)->number | LINK_SALT, span_of(parts, sizeof parts));
        sent = find_letter(e, find_key(e, hash), s);
        if (sent == NULL || sent == s) {
            append_link(e, now, hash, s->id);
            return false;
        }
    }
    append_link(e, now, link_hash(e, s, LINK_TO_SENT, 0), sent->id);
    uint64_t i = 0;
    while (i < DUPLICATES_LISTED_MAX && find_key(e, link_hash(e, sent, LINK_TO_DUPLICATE, i)))
        i++;
    if (i < DUPLICATES_LISTED_MAX)
        append_link(e, now, link_hash(e, sent, LINK_TO_DUPLICATE, i), s->id);
    return true;
}

bool duplicate_find_sent(const struct engine *e, const struct slot *s,
                         const struct slot **ret_sent) {
    const struct topic_key *key = find_key(e, link_hash(e, s, LINK_TO_SENT, 0));
    if (key)
        *ret_sent = find_letter(e, key, s);
    return key != NULL;
}

struct duplicate_list duplicates_of(const struct engine *e, const struct slot *sent) {
    struct duplicate_list list = {.count = 0};
    const struct topic_key *key;
    for (uint64_t i = 0;
         i < DUPLICATES_LISTED_MAX && (key = find_key(e, link_hash(e, sent, LINK_TO_DUPLICATE, i)));
         i++) {
        const struct slot *s = find_letter(e, key, sent), *linked = NULL;
        if (s && (slot_is_observed(&e->st, s) || s->is_kept_copy) &&
            duplicate_find_sent(e, s, &linked) && linked == sent)
            list.slots[list.count++] = s;
    }
    return list;
}

void duplicate_append_death(struct engine *e, int64_t now, const struct slot *s,
                            const struct slot *sent) {
    append_link(e, now, link_hash(e, s, LINK_OF_DEATH, 0), sent->id);
}

void duplicate_append_return(struct engine *e, int64_t now, const struct slot *s) {
    append_link(e, now, link_hash(e, s, LINK_OF_DEATH, 0), s->id);
}

bool duplicate_awaits_return(const struct engine *e, const struct slot *s,
                             const struct slot *sent) {
    return s != sent && s->state == STATE_DEAD &&
           find_letter(e, find_key(e, link_hash(e, s, LINK_OF_DEATH, 0)), s) == sent;
}

void replay_append_link(struct engine *e, int64_t now, const struct slot *s) {
    if (slot_letter(&e->st, s)->job != 0)
        append_link(e, now, link_hash(e, s, LINK_OF_REPLAY, 0), s->id);
}

bool was_replayed(const struct engine *e, const struct slot *kept) {
    return find_key(e, link_hash(e, kept, LINK_OF_REPLAY, 0)) != NULL;
}
