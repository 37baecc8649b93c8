#include "engine/state/destinations.h"

#include "model/source_record.h"

#include <stdlib.h>

struct letter_destination destination_of_record(const struct record_message *m) {
    struct source_origin origin;
    if (!source_origin_unpack(m->provenance, &origin))
        return (struct letter_destination){0};
    if (origin.is_outbox_row)
        return (struct letter_destination){.topic = origin.topic, .is_outbox_row = true};
    /* A letter that came from another queue may belong to another broker. */
    if (m->origin.n > 0)
        return (struct letter_destination){.is_incomplete = origin.is_incomplete};
    if (origin.needs_target)
        origin.topic.n = 0;
    return (struct letter_destination){.topic = origin.topic,
                                       .consumer = origin.consumer,
                                       .is_outbound = !origin.is_live,
                                       .is_incomplete = origin.is_incomplete};
}

uint8_t destination_cache_add(struct destination_cache *cache, const struct record_message *m) {
    if (m->provenance.n == 0)
        return 0;
    if (m->provenance.p == NULL)
        return DESTINATION_UNCACHED;
    return destination_cache_intern(cache, destination_of_record(m));
}

uint8_t destination_cache_intern(struct destination_cache *cache, struct letter_destination d) {
    for (uint8_t i = cache->count; i > 0; i--) {
        const struct letter_destination *known = &cache->items[i];
        if (span_equal(known->topic, d.topic) && span_equal(known->consumer, d.consumer) &&
            known->is_outbound == d.is_outbound && known->is_incomplete == d.is_incomplete &&
            known->is_outbox_row == d.is_outbox_row)
            return i;
    }
    if (cache->count == DESTINATION_UNCACHED - 1)
        return DESTINATION_UNCACHED;
    struct span texts[] = {d.topic, d.consumer};
    cache->texts[++cache->count] = spans_keep(texts, 2);
    d.topic = texts[0];
    d.consumer = texts[1];
    cache->items[cache->count] = d;
    return cache->count;
}

void destination_cache_release(struct destination_cache *cache) {
    for (uint8_t i = cache->count; i > 0; i--)
        free(cache->texts[i]);
}
