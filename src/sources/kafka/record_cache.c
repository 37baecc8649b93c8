#include "sources/kafka/record_cache.h"

#include "base/mem.h"

#include <stdlib.h>
#include <string.h>

/* One allocation, in which the bytes of all spans follow the headers. */
struct cached_record {
    struct cached_record *newer;
    int64_t offset;
    size_t bytes;
    struct kafka_record record;
    struct kafka_header headers[];
};

static size_t copy_bytes(const struct kafka_record *record) {
    size_t bytes = sizeof(struct cached_record) + record->key.n + record->value.n;
    for (size_t i = 0; i < record->header_count; i++)
        bytes +=
            sizeof(struct kafka_header) + record->headers[i].name.n + record->headers[i].value.n;
    return bytes;
}

/* Keeps null distinct from empty. */
static struct span copy_span(struct span from, uint8_t **end) {
    if (from.p == NULL)
        return from;
    const struct span copy = span_of(memcpy(*end, from.p, from.n), from.n);
    *end += from.n;
    return copy;
}

static void evict_oldest(struct kafka_record_cache *cache) {
    struct cached_record *oldest = cache->oldest;
    cache->oldest = oldest->newer;
    if (cache->oldest == NULL)
        cache->newest = NULL;
    cache->count--;
    cache->bytes -= oldest->bytes;
    free(oldest);
}

void kafka_record_cache_add(struct kafka_record_cache *cache, int64_t offset,
                            const struct kafka_record *record) {
    const size_t bytes = copy_bytes(record);
    if (bytes > KAFKA_CACHE_BYTES_MAX)
        return;
    while (cache->oldest != NULL && (cache->count == KAFKA_CACHE_RECORDS_MAX ||
                                     cache->bytes + bytes > KAFKA_CACHE_BYTES_MAX))
        evict_oldest(cache);
    struct cached_record *copy = mem_alloc(bytes);
    *copy = (struct cached_record){.offset = offset, .bytes = bytes, .record = *record};
    uint8_t *end = (uint8_t *)(copy->headers + record->header_count);
    copy->record.key = copy_span(record->key, &end);
    copy->record.value = copy_span(record->value, &end);
    copy->record.headers = copy->headers;
    for (size_t i = 0; i < record->header_count; i++) {
        copy->headers[i].name = copy_span(record->headers[i].name, &end);
        copy->headers[i].value = copy_span(record->headers[i].value, &end);
    }
    if (cache->newest != NULL)
        cache->newest->newer = copy;
    else
        cache->oldest = copy;
    cache->newest = copy;
    cache->count++;
    cache->bytes += bytes;
}

const struct kafka_record *kafka_record_cache_find(const struct kafka_record_cache *cache,
                                                   int64_t offset) {
    if (cache->newest == NULL || offset > cache->newest->offset)
        return NULL;
    for (const struct cached_record *c = cache->oldest; c != NULL; c = c->newer)
        if (c->offset == offset)
            return &c->record;
    return NULL;
}

void kafka_record_cache_clear(struct kafka_record_cache *cache) {
    while (cache->oldest != NULL)
        evict_oldest(cache);
}
