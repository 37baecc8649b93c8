/* The records that the Kafka fetcher keeps for letters that arrive out of order. */
#include "check.h"
#include "sources/kafka/record_cache.h"

static void a_record_outlives_its_batch(void) {
    char batch[] = "value";
    const struct kafka_header header = {span_str(batch), span_of(batch, 0)};
    const struct kafka_record record = {
        .value = span_str(batch), .headers = &header, .header_count = 1, .timestamp = 9};
    struct kafka_record_cache cache = {0};
    kafka_record_cache_add(&cache, 7, &record);
    batch[0] = 'X';
    const struct kafka_record *copy = kafka_record_cache_find(&cache, 7);
    CHECK(span_equal_str(copy->value, "value") && span_equal_str(copy->headers[0].name, "value"));
    CHECK(copy->key.p == NULL && copy->headers[0].value.p != NULL && copy->timestamp == 9);
    CHECK(!kafka_record_cache_find(&cache, 6) && !kafka_record_cache_find(&cache, 8));
    kafka_record_cache_clear(&cache);
}

static void keys_and_headers_count_towards_the_limits(void) {
    static const uint8_t bytes[KAFKA_CACHE_BYTES_MAX];
    const struct span part = span_of(bytes, sizeof bytes / 3);
    const struct kafka_header header = {span_str("name"), part};
    const struct {
        struct kafka_record record;
        size_t kept;
    } rows[] = {{{.key = part}, 2},
                {{.value = part}, 2},
                {{.headers = &header, .header_count = 1}, 2},
                {{.value = span_of(bytes, sizeof bytes)}, 0},
                {{.timestamp = 1}, KAFKA_CACHE_RECORDS_MAX}};
    struct kafka_record_cache cache = {0};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        for (int64_t offset = 1; offset <= 300; offset++)
            kafka_record_cache_add(&cache, offset, &rows[i].record);
        CHECK(cache.count == rows[i].kept);
        CHECK((kafka_record_cache_find(&cache, 300) != NULL) == (rows[i].kept > 0));
        kafka_record_cache_clear(&cache);
        CHECK(cache.bytes == 0);
    }
}

int main(void) {
    RUN(a_record_outlives_its_batch);
    RUN(keys_and_headers_count_towards_the_limits);
    return check_done();
}
