/* A cache of the distinct destinations of collected letters, so that a redrive selects them without reading the
 * log. Derived from the message records. Internal to src/engine/. */
#pragma once

#include "log/record.h"

struct letter_destination {
    struct span topic, consumer; /* the topic is empty if a redrive must name one */
    bool is_outbound;            /* to the broker, not to workers */
    bool is_incomplete;
};

struct destination_cache {
    struct letter_destination items[UINT8_MAX + 1]; /* index 0 is unused */
    char *texts[UINT8_MAX + 1];
    uint8_t count;
};

/* The spans point into the record's data, which must have been read. */
struct letter_destination destination_of_record(const struct record_message *m);
/* The index of the record's destination; 0 if its provenance is absent or unread, or the cache is full. */
uint8_t destination_cache_add(struct destination_cache *cache, const struct record_message *m);
void destination_cache_release(struct destination_cache *cache);
