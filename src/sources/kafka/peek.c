#include "sources/kafka/peek.h"

#include "model/record_address.h"
#include "sources/kafka/convert.h"
#include "sources/kafka/fetcher.h"
#include "sources/kafka/names.h"
#include "sources/kafka/options.h"

enum { PEEK_BYTES_MAX = 8 << 20 };

bool kafka_peek(struct source_context *context, const struct record_address *addresses,
                size_t count, struct source_batch *batch) {
    if (kafka_option_is(context->config, "originals", "none"))
        return source_fail(context, "the source's option `originals` is none");
    struct kafka_fetcher *fetcher = kafka_fetcher_new(context);
    struct kafka_converter converter;
    kafka_converter_init(&converter);
    bool ok = true;
    size_t bytes = 0;
    for (const struct record_address *a = addresses;
         ok && a < addresses + count && bytes < PEEK_BYTES_MAX; a++) {
        const struct kafka_record *found;
        if (!kafka_topic_name_is_valid(a->topic) ||
            !source_names_match(context->config->allow, a->topic)) {
            ok = source_fail(context, "the source does not allow the letters' topic");
        } else if (!kafka_fetcher_get(fetcher, a->topic, a->partition, a->offset, &found)) {
            ok = false;
        } else if (found != NULL) {
            struct source_record record = kafka_record_convert(&converter, found);
            record.origin.topic = a->topic;
            record.origin.partition = a->partition;
            record.origin.offset = a->offset;
            record.origin.timestamp = found->timestamp;
            (void)source_batch_add(batch, &record);
            bytes += record.key.n + record.value.n + record.metadata.headers.n;
        } else if (kafka_fetcher_is_denied(fetcher, a->topic, a->partition)) {
            ok = source_fail(context, "the user lacks the Read permission for the letters' topic");
        }
    }
    kafka_converter_release(&converter);
    kafka_fetcher_free(fetcher);
    return ok;
}
