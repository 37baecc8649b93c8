#include "model/metadata/death_attributes.h"

#include "base/clock.h"
#include "base/hash.h"
#include "base/number.h"
#include "model/metadata/metadata.h"
#include "model/metadata/value.h"
#include "model/scope.h"

#include <inttypes.h>
#include <stdio.h>

#define MESSAGE_ID_MIN (UINT64_C(1) << 62)

struct death_info death_info_of(const struct message_view *m) {
    return (struct death_info){.queue = m->death.queue,
                               .reason = m->death.reason,
                               .error_class = m->error_class,
                               .error = m->error,
                               .detail = m->detail,
                               .attempts = m->death.attempts,
                               .published_at = m->created_at};
}

uint32_t death_attempts(enum reason reason, uint8_t max_retries, uint32_t deliveries) {
    if (reason == REASON_MAX_RETRIES || reason == REASON_LEASE_EXPIRED)
        return max_retries;
    return deliveries > 0 ? deliveries : 1;
}

static void add(const char *name, struct span text, struct buf *list) {
    const struct typed_header h = {span_str(name), {.type = VALUE_STRING, .bytes = text}};
    if (text.n > 0)
        typed_header_encode(&h, list);
}

/* A class that was cut, at the start of a character, is stored in full as the detail. */
static struct span whole_class(const struct death_info *d) {
    bool is_cut = d->detail.n > LIMIT_ERROR_CLASS &&
                  span_equal(span_cut_utf8(d->detail, LIMIT_ERROR_CLASS), d->error_class);
    return is_cut ? d->detail : d->error_class;
}

void death_add_reason(const struct death_info *d, struct buf *list) {
    struct span name = whole_class(d), description = d->error;
    if (d->reason == REASON_EXPIRED) {
        name = span_str("TTLExpiredException");
        description = span_str("The message expired and was dead lettered.");
    } else if (d->reason == REASON_MAX_RETRIES || d->reason == REASON_DELIVERY_LIMIT ||
               d->reason == REASON_LEASE_EXPIRED) {
        name = span_str("MaxDeliveryCountExceeded");
        description = span_str(
            "Message could not be consumed after the maximum number of delivery attempts.");
    } else if (d->reason != REASON_REJECTED && name.n == 0) {
        name = span_str(reason_name(d->reason));
    } else if (span_equal_str(description, "rejected")) { /* the engine's placeholder */
        description.n = 0;
    }
    add("DeadLetterReason", name, list);
    add("DeadLetterErrorDescription", description, list);
}

void death_add_source(const struct death_info *d, struct span root, struct buf *list) {
    struct span vhost, name;
    scope_split(d->queue, &vhost, &name);
    char text[TIME_TEXT_SIZE + 32], time[TIME_TEXT_SIZE];
    snprintf(text, sizeof text, "%" PRIu32, d->attempts);
    add(DEATH_ATTRIBUTE_PREFIX "DeliveryCount", span_str(text), list);
    add(DEATH_ATTRIBUTE_PREFIX "Subscription", name, list);
    add(DEATH_ATTRIBUTE_PREFIX "SubscriptionProject", span_equal_str(vhost, "/") ? root : vhost,
        list);
    time_format(d->published_at, time);
    snprintf(text, sizeof text, "%.10sT%s.%03d+00:00", time, time + 11,
             (int)(d->published_at % 1000));
    add(DEATH_ATTRIBUTE_PREFIX "TopicPublishTime", span_str(text), list);
}

uint64_t death_message_id(const struct message_view *m) {
    if (m->death.queue.n == 0)
        return 0;
    struct envelope v;
    bool has_deaths = envelope_unpack(m->envelope, &v) == OK && v.death_count > 0;
    const uint64_t parts[] = {m->publish_id != 0 ? m->publish_id : message_first_id(m),
                              (uint64_t)m->death.at, has_deaths ? v.deaths[0].count : 0};
    return hash64(m->death.queue, hash64(span_of(parts, sizeof parts), 0)) >> 2 | MESSAGE_ID_MIN;
}

uint64_t death_message_id_parse(struct span text) {
    uint64_t id;
    return number_parse(text, INT64_MAX, &id) && id >= MESSAGE_ID_MIN ? id : 0;
}
