/* A cache of the distinct destinations of collected letters, so that a redrive selects them without reading the
 * log. Derived from the message records. Internal to src/engine/. */
#pragma once

#include "log/record.h"

struct letter_destination {
    struct span topic, consumer; /* the topic is empty if a redrive must name one */
    bool is_outbound;            /* to the broker, not to workers */
    bool is_incomplete;
    bool is_outbox_row; /* the topic is a queue of this server */
};

#define DESTINATION_UNCACHED UINT8_MAX

struct destination_cache {
    struct letter_destination items[DESTINATION_UNCACHED]; /* index 0: not from a source */
    char *texts[DESTINATION_UNCACHED];
    uint8_t count;
};

/* The spans point into the record's data, which must have been read. */
struct letter_destination destination_of_record(const struct record_message *m);
/* The index of the record's destination; DESTINATION_UNCACHED if its provenance is unread or the cache is full. */
uint8_t destination_cache_add(struct destination_cache *cache, const struct record_message *m);
/* The same for a given destination, whose texts are copied. */
uint8_t destination_cache_intern(struct destination_cache *cache, struct letter_destination d);
void destination_cache_release(struct destination_cache *cache);
