#include "sources/servicebus/limits.h"

#include "base/clock.h"
#include "sources/servicebus/inspect.h"

#include <sys/param.h>

/* Azure limits the rate of these requests, so a reading serves many rounds. */
enum { READING_MS = 5000, READINGS_PER_TTL = 20 };

static int64_t interval_ms(const struct bus_reading *r) {
    return r->ttl_ms < 0 ? READING_MS : MIN(r->ttl_ms / READINGS_PER_TTL + 1, READING_MS);
}

static const struct bus_reading *read_entities(struct bus_writer *w,
                                               const struct source_delivery *d, bool may_reuse) {
    struct bus_reading *r = &w->reading;
    char path[BUS_PATH_SIZE] = "";
    if (bus_name_is_valid(d->topic))
        bus_consumed_path(w->context->config, d->topic,
                          d->is_return ? &SOURCE_ORIGIN_UNKNOWN : &d->record.origin, path);
    if (may_reuse && strcmp(path, r->path) == 0 && clock_awake_ms() - r->read_at < interval_ms(r))
        return r;
    *r = (struct bus_reading){.read_at = clock_awake_ms(), .ttl_ms = -1};
    memcpy(r->path, path, sizeof path);
    if (path[0] == '\0')
        return r;
    r->consumed = bus_settings_get(&w->admin, span_str(path));
    bus_follow_forwarding(w, path, &r->consumed);
    const struct bus_origin entity = bus_origin_of(span_str(path));
    r->owner = r->consumed.is_known && entity.subscription.n > 0
                   ? bus_settings_get(&w->admin, entity.target)
                   : r->consumed;
    /* The count of a topic does not show what its subscriptions hold. */
    if (!r->consumed.is_topic)
        r->ttl_ms = bus_shortest_ttl_ms(w, &r->owner, &r->consumed, &d->record, 1);
    return r;
}

static bool is_counted(const struct bus_reading *r) {
    return r->consumed.is_known && r->consumed.active >= 0;
}

/* No consumer frees the space of dead letters and of other subscriptions, so a redrive's limit is the free space. It is at least one
 * message, because a letter that exceeds the limit would be refused instead of waiting. */
static int64_t bytes_max_of(const struct bus_settings *owner, bool is_return) {
    if (owner->bytes_max == 0)
        return -1;
    return is_return ? owner->bytes_max
                     : MAX(owner->bytes_max - owner->bytes, owner->message_bytes_max);
}

bool bus_limits_read(void *writer, const struct source_delivery *first,
                     struct destination_limits *limits) {
    const struct bus_reading *r = read_entities(writer, first, false);
    if (is_counted(r) && r->owner.is_known) {
        limits->ttl_ms = r->ttl_ms;
        limits->bytes_max = bytes_max_of(&r->owner, first->is_return);
    }
    return true;
}

/* The API has shown the limits, so its outage does not lift them. */
bool bus_load_read(void *writer, const struct source_delivery *first,
                   struct destination_load *load) {
    struct bus_writer *w = writer;
    const struct bus_reading *r = read_entities(w, first, true);
    if (!r->owner.is_known && w->admin.is_unavailable)
        return source_fail(w->context, "the messages of %s cannot be counted: %s", r->path,
                           w->admin.error);
    load->messages = is_counted(r) ? r->consumed.active : -1;
    load->total_bytes = MAX(r->owner.bytes, 0);
    load->message_bytes =
        first->is_return && load->messages > 0 ? load->total_bytes / load->messages : 0;
    load->includes_delivered = true;
    load->lag_ms = 2 * interval_ms(r); /* the age of the reading, and as much for the counts */
    return true;
}
