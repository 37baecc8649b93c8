/* Any message, subscription or metric in a reply is read into valid names and records, and a redriven
 * message has the content of the original. */
#include "base/json_member.h"
#include "model/metadata/properties.h"
#include "sources/pubsub/evidence.h"
#include "sources/pubsub/message.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_path(const char *collection, const struct resource_name *name) {
    if (name->text[0] == '\0')
        return;
    struct buf path;
    buf_init(&path, SIZE_MAX);
    pubsub_name_add_path("shop", collection, name, &path);
    size_t slashes = 0;
    for (size_t i = 0; i < path.n; i++) {
        assert(path.p[i] > ' ' && strchr("?#:", path.p[i]) == NULL);
        assert(path.p[i] != '/' || path.p[i + 1] != '.');
        slashes += path.p[i] == '/';
    }
    assert(slashes == 3);
    buf_release(&path);
}

static void check_redrive(const struct source_record *record,
                          const struct remote_subscription *from) {
    const struct source_delivery d = {.record = *record, .mark = span_str("1.1")};
    struct buf text;
    struct json_writer w;
    struct json_error error;
    buf_init(&text, SIZE_MAX);
    json_writer_init(&w, &text);
    pubsub_delivery_write(&d, &w);
    struct json *message = json_parse(buf_span(&text), &error);
    struct pulled_message again;
    pulled_message_init(&again, message, "shop", from);
    assert(span_equal(again.record.value, record->value) &&
           span_equal(again.record.key, record->key));
    assert(!again.record.origin.is_incomplete && again.failed_in.text[0] == '\0');
    pulled_message_release(&again);
    json_free(message);
    buf_release(&text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct json_error error;
    struct json *json = json_parse_lossy(span_of(data, size), &error);
    struct remote_subscription from = pubsub_subscription_read("shop", json);
    check_path(PUBSUB_SUBSCRIPTIONS, &from.name);
    check_path(PUBSUB_TOPICS, &from.topic);
    check_path(PUBSUB_TOPICS, &from.dead_letter_topic);

    assert(from.retry_ms >= 0 &&
           (pubsub_subscription_accepts(&from, json_get(json_get(json, "message"), "attributes")) ||
            from.filter[0] != '\0'));
    const struct backlog_point point = pubsub_evidence_read(json);
    assert(point.settled_before <= point.at);

    struct pulled_message m;
    from.is_live = json_get(json, "live") != NULL;
    pulled_message_init(&m, json_get(json, "message"), "shop", &from);
    assert(m.record.value.p != NULL && properties_headers_check(m.record.metadata.headers));
    check_path(PUBSUB_SUBSCRIPTIONS, &m.failed_in);
    check_redrive(&m.record, &from);
    pulled_message_release(&m);
    json_free(json);
    return 0;
}
