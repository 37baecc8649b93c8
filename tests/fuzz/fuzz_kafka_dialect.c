/* The failure headers of a Kafka dead letter. The input is names and values in turn, each ended by the byte 0xfe. */
#include "base/mem.h"
#include "sources/kafka/dialect.h"

#include <assert.h>
#include <stdlib.h>

enum { HEADERS_MAX = 64, SEPARATOR = 0xfe };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Each part has its own allocation, so that the sanitizer detects a read past its end. An empty part is null. */
static struct span take(struct span *input, void **ret_copy) {
    size_t n = 0;
    while (n < input->n && input->p[n] != SEPARATOR)
        n++;
    *ret_copy = n > 0 ? memcpy(mem_alloc(n), input->p, n) : NULL;
    size_t used = n < input->n ? n + 1 : n;
    *input = span_of(input->p + used, input->n - used);
    return span_of(*ret_copy, n);
}

static bool is_in_headers(struct span text, const struct kafka_record *record) {
    for (size_t i = 0; i < record->header_count; i++) {
        uintptr_t start = (uintptr_t)record->headers[i].value.p;
        if ((uintptr_t)text.p >= start &&
            (uintptr_t)text.p + text.n <= start + record->headers[i].value.n)
            return true;
    }
    return text.n == 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct kafka_mapping mapping;
    for (size_t i = 0; i < KAFKA_FIELD_COUNT; i++)
        mapping.headers[i] = span_of(&"abcdefghi"[i], 1);
    struct kafka_header headers[HEADERS_MAX] = {0};
    void *copies[2 * HEADERS_MAX];
    size_t count = 0;
    for (struct span input = span_of(data, size); input.n > 0 && count < HEADERS_MAX; count++) {
        headers[count].name = take(&input, &copies[2 * count]);
        headers[count].value = take(&input, &copies[2 * count + 1]);
    }
    const struct kafka_record record = {.headers = headers, .header_count = count};
    struct kafka_failure f;
    kafka_failure_parse(&record, &mapping, &f);

    const struct span texts[] = {f.topic,         f.consumer,   f.error_class,
                                 f.error_message, f.root_class, f.stack_trace};
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        assert(is_in_headers(texts[i], &record));
    assert(f.partition >= -1 && f.offset >= -1 && f.timestamp >= -1 && f.attempts >= -1);
    assert(f.topic.n == 0 || kafka_topic_name_is_valid(f.topic));
    (void)kafka_topic_is_retry(f.topic);
    for (size_t i = 0; i < count; i++)
        if (f.topic.n > 0 && headers[i].value.p == f.topic.p)
            assert(kafka_header_is_stripped(headers[i].name, f.dialect, &mapping));
    for (size_t i = 0; i < 2 * count; i++)
        free(copies[i]);
    return 0;
}
