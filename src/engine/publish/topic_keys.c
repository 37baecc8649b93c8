#include "engine/publish/topic_keys.h"

#include "base/clock.h"
#include "engine/state/retention_hold.h"
#include "engine/store/append.h"
#include "engine/store/key_hashes.h"
#include "model/retry_key.h"

/* One record removes the keys that expire within this interval, which bounds both the number of records
 * and the work for each. */
#define SWEEP_MS 250
/* After a start, brokers repeat the records that were not acknowledged, however long the server was down. */
#define REDELIVERY_MS (15 * 60 * 1000)

void append_key(struct engine *e, const struct record_topic_key *r) {
    append_record(e, &(struct any_record){RECORD_TOPIC_KEY, .topic_key = *r});
}

void append_topic_key(struct engine *e, int64_t now, const struct exchange *topic, struct span key,
                      uint64_t id) {
    const int64_t window_ms = retry_key_window_ms(key, topic->idempotency_window_ms);
    append_key(e, &(struct record_topic_key){
                      .hash = key_hash(topic->number, key), .id = id, .until = now + window_ms});
}

int64_t topic_keys_expire(struct engine *e, int64_t now) {
    const struct timer_entry *first = timers_first(&e->st.topology.keys.by_expiry);
    if (!first || grace_is_active(&e->st))
        return TIME_NEVER;
    int64_t cutoff = first->at + SWEEP_MS;
    if (source_table_has_sources(&e->st.sources) && now < e->back_at + REDELIVERY_MS)
        return e->back_at + REDELIVERY_MS;
    if (cutoff > now)
        return cutoff;
    struct any_record r = {RECORD_TOPIC_KEYS_EXPIRED, .number = (uint64_t)cutoff};
    if (!log_has_room(e->log, LOG_USE_REMOVE, record_bytes(&r)))
        return now + SWEEP_MS;
    emit_record(e, &r);
    return now;
}
