/* The input is a Pub/Sub resource name. A valid one is formatted as it was given. */
#include "wire/pubsub/resource.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    const struct span text = span_of(data, size), root = span_str("r");
    struct scoped_name name;
    if (resource_parse_project(text, root, &name) == NULL)
        assert(resource_id(scoped_span(&name)).n == 0);
    for (enum resource_kind kind = RESOURCE_TOPIC; kind <= RESOURCE_SNAPSHOT; kind++) {
        if (resource_parse(text, kind, root, &name) != NULL)
            continue;
        struct buf again;
        buf_init(&again, SIZE_MAX);
        resource_format(scoped_span(&name), kind, root, &again);
        assert(span_equal(buf_span(&again), text));
        assert(resource_is_addressable(scoped_span(&name), root));
        buf_release(&again);
    }
    return 0;
}
