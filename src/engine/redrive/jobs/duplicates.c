#include "engine/redrive/jobs/duplicates.h"

#include "engine/inspect/candidates.h"
#include "engine/inspect/handlers.h"
#include "engine/store/envelopes.h"
#include "engine/store/letter_source.h"
#include "engine/store/read.h"
#include "model/dialect/attempt.h"
#include "model/source_record.h"

struct entry {
    struct hash_link link; /* first */
    uint64_t count;
};

bool failure_key_read(struct engine *e, const struct slot *s, uint64_t handler,
                      struct failure_key *ret) {
    const struct extra *x = slot_extra(&e->st, s);
    if ((x->reason != REASON_REJECTED && x->destination == 0) ||
        s->payload_bytes > DEADLINE_PAYLOAD_MAX)
        return false;
    struct record_message m;
    read_message(e, s, &e->message, &m);
    if (candidates_read(m.trail).count > 0) /* an equal letter may be another subscriber's */
        return false;
    const struct queue *stored_in = queue_at(&e->st, s->queue);
    struct source_origin origin = {.topic = letter_owner(e, s),
                                   .read_from = span_of(stored_in->name, stored_in->name_bytes)};
    /* A record with a position or an id is sent once anyway (sources/identities.h). */
    if (m.damaged_at || (m.provenance.n > 0 && source_origin_unpack(m.provenance, &origin) &&
                         (origin.offset >= 0 || origin.message_id.n > 0)))
        return false;
    const struct attempt_marks marks = attempt_marks_read(&(struct message_new){
        .payload = m.payload, .headers = m.headers, .key = m.key, .envelope = m.envelope});
    const uint64_t origin_hash = hash64(origin.consumer, hash64(origin.topic, marks.message_id)) +
                                 (handler != 0 ? handler : collected_handler_hash(e, s, &m));
    const uint64_t state =
        marks.has_retry_stamp ? hash64(m.payload, hash64(m.headers, 0)) : marks.retries;
    ret->content = hash64(span_of(&marks.content, sizeof marks.content), origin_hash);
    ret->variant = hash64(origin.read_from, ret->content + state);
    return true;
}

static struct entry *find(const struct duplicates *d, uint64_t hash) {
    return (struct entry *)hash_table_first(&d->by_hash, hash);
}

static void increment(struct duplicates *d, uint64_t hash) {
    struct entry *entry = find(d, hash);
    if (entry == NULL) {
        entry = arena_copy(&d->entries, &(struct entry){0}, sizeof *entry);
        hash_table_add(&d->by_hash, &entry->link, hash);
    }
    entry->count++;
}

bool duplicates_contain(const struct duplicates *d, struct failure_key key) {
    const struct entry *variant = find(d, key.variant), *content = find(d, key.content);
    return content != NULL && (variant == NULL || variant->count < content->count);
}

void duplicates_add(struct duplicates *d, struct failure_key key) {
    if (!duplicates_contain(d, key))
        increment(d, key.content);
    increment(d, key.variant);
}
