#include "engine/routing/topic_keys.h"

#include "base/clock.h"

/* One record removes the keys that expire within this interval, which bounds both the number of records
 * and the work for each. */
#define SWEEP_MS 250
/* After a start, brokers repeat the records that were not acknowledged, however long the server was down. */
#define REDELIVERY_MS (15 * 60 * 1000)

void append_key(struct engine *e, const struct record_topic_key *r) {
    uint8_t meta[RECORD_META_MAX];
    size_t n = record_topic_key_put(meta, r);
    apply_topic_key(&e->st, r,
                    log_record_append(e->log, RECORD_TOPIC_KEY, span_of(meta, n), NULL, 0));
}

void append_topic_key(struct engine *e, int64_t now, const struct exchange *topic, struct span key,
                      uint64_t id) {
    append_key(e, &(struct record_topic_key){.hash = key_hash(topic->number, key),
                                             .id = id,
                                             .until = now + topic->idempotency_window_ms});
}

enum err topic_key_relocate(struct engine *e, const struct log_record *r) {
    struct record_topic_key image;
    enum err err = record_topic_key_get(r->meta, r->data, &image);
    const struct topic_key *k =
        err == OK ? topic_key_by_hash(&e->st.topology.keys, image.hash) : NULL;
    if (k && k->position == r->position) {
        log_frame_begin(e->log, topic_key_bytes());
        append_key(e, &image);
        log_frame_end(e->log);
    }
    return err;
}

int64_t topic_keys_expire(struct engine *e, int64_t now) {
    const struct timer_entry *first = timers_first(&e->st.topology.keys.by_expiry);
    if (!first)
        return TIME_NEVER;
    int64_t cutoff = first->at + SWEEP_MS;
    if (e->st.sources.count > 0 && now < e->back_at + REDELIVERY_MS)
        return e->back_at + REDELIVERY_MS;
    if (cutoff > now)
        return cutoff;
    uint8_t meta[RECORD_META_MAX];
    size_t n = record_number_put(meta, (uint64_t)cutoff);
    if (!log_has_room(e->log, LOG_USE_REMOVE, log_record_bytes(n, 0)))
        return now + SWEEP_MS;
    log_frame_begin(e->log, log_record_bytes(n, 0));
    append_bare(e, RECORD_TOPIC_KEYS_EXPIRED, meta, n);
    log_frame_end(e->log);
    apply_topic_keys_expired(&e->st, cutoff);
    return now;
}
