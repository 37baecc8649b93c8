#include "sources/room.h"

#include <sys/param.h>

enum {
    ASSUMED_MESSAGE_MS = 60000, /* the time for one message, until the consumers show a rate */
    /* From this time to live on, an operator has days to notice a slow consumer, so a faster one is assumed. It is the default of SQS. */
    LONG_TTL_MS = 4 * 86400000,
    LONG_TTL_MESSAGE_MS = 1000,
    READING_VALID_MS = 1000,
    STATISTICS_MS = 5000, /* a counter can be so old */
    RATE_PERIOD_MIN_MS = 10000,
    RATE_PERIOD_MAX_MS = 300000,
    STALLS_MAX = 16,
};

static bool has_length_limit(const struct destination_limits *limits) {
    return limits->messages_max >= 0 || limits->bytes_max >= 0;
}

/* Letters that are put back usually have no consumer to wait for. */
static bool can_expire(const struct destination_limits *limits, const struct source_delivery *d) {
    return limits->ttl_ms >= 0 && !d->is_return;
}

int64_t room_first_burst(int64_t ttl_ms) {
    return MAX(ttl_ms / 2 / (ttl_ms >= LONG_TTL_MS ? LONG_TTL_MESSAGE_MS : ASSUMED_MESSAGE_MS), 1);
}

bool room_needs_reading(const struct room *r, const struct destination_limits *limits,
                        const struct source_delivery *deliveries, size_t count, int64_t now) {
    return has_length_limit(limits) ||
           (can_expire(limits, deliveries) &&
            (r->credit < (int64_t)count || now - r->read_at >= READING_VALID_MS));
}

/* -- readings ---------------------------------------------------------------------------------- */

/* The reading, plus the letters that it may lack. */
static int64_t depth_of(struct room *r, const struct destination_load *load, int64_t now) {
    if (load->lag_ms == 0)
        return load->messages;
    if (now - r->recent.at >= load->lag_ms)
        r->counted = r->recent;
    if (r->recent.count == r->counted.count)
        r->recent = (struct room_mark){now, r->sent};
    return load->messages + r->sent - r->counted.count;
}

static void note_departures(struct room *r, int64_t ttl_ms, const struct destination_load *load,
                            int64_t depth, int64_t now) {
    const bool may_be_expiry =
        r->resume_at != 0 && evidence_may_have_expired(now - r->burst_at, ttl_ms);
    int64_t taken = may_be_expiry ? 0 : MAX(r->depth_min - depth, 0);
    if (load->settled >= 0)
        taken = r->load.settled >= 0 ? MAX(load->settled - r->load.settled, 0) : 0;
    /* A message that has only been delivered may wait in a consumer's buffer, so it shows no rate. */
    if (load->settled >= 0 || load->includes_delivered)
        r->taken += taken;
    if (taken > 0) {
        r->taken_at = now;
        r->stalls = 0;
        r->resume_at = 0;
    }
    if (now - r->later.at >= MIN(MAX(ttl_ms / 4, RATE_PERIOD_MIN_MS), RATE_PERIOD_MAX_MS)) {
        r->earlier = r->later;
        r->later = (struct room_mark){now, r->taken};
    }
}

/* R2. It rounds down, so that a few early messages do not suggest a high rate. */
static int64_t count_taken_in_half(const struct room *r, int64_t ttl_ms, int64_t now) {
    if (now - r->taken_at > MAX(ttl_ms / 2, STATISTICS_MS + 2 * READING_VALID_MS))
        return 0;
    const double rate =
        (double)(r->taken - r->earlier.count - 1) / (double)(now - r->earlier.at + STATISTICS_MS);
    return (int64_t)MIN(MAX(rate * (double)ttl_ms / 2, 0), (double)INT32_MAX);
}

static void review_burst(struct room *r, int64_t ttl_ms, int64_t now) {
    const int64_t size = r->stalls > 0 ? 1 : room_first_burst(ttl_ms);
    if (r->own > 0 && r->resume_at == 0 && now - MAX(r->burst_at, r->taken_at) >= ttl_ms / 2) {
        r->stalls = MIN(r->stalls + 1, STALLS_MAX);
        r->resume_at = now + (MAX(ttl_ms, READING_VALID_MS) << r->stalls);
        r->burst = 0;
    } else if (r->own <= size / 2 && now >= r->resume_at) {
        r->burst = size - r->own;
        r->burst_at = now;
        r->resume_at = 0;
    }
}

void room_note_reading(struct room *r, const struct destination_limits *limits,
                       const struct destination_load *load, int64_t now) {
    const int64_t depth = depth_of(r, load, now);
    if (r->read_at == 0)
        r->earlier.at = r->later.at = now;
    else if (limits->ttl_ms >= 0)
        note_departures(r, limits->ttl_ms, load, depth, now);
    r->load = *load;
    r->read_at = now;
    r->depth = depth;
    r->depth_min = MAX(MIN(r->depth_min, depth), load->messages);
    r->own = MIN(r->own, depth);
    if (limits->ttl_ms < 0)
        return;
    review_burst(r, limits->ttl_ms, now);
    if (load->lacks_consumer) /* the next one is not to blame */
        r->resume_at = r->stalls = 0;
    r->credit = load->lacks_consumer
                    ? 0
                    : MAX(r->burst, count_taken_in_half(r, limits->ttl_ms, now) - depth);
}

void room_note_send(struct room *r, size_t bytes) {
    r->sent++;
    r->sent_bytes += (int64_t)bytes;
    r->own++;
    r->depth++;
    r->depth_min++;
    r->credit -= r->credit > 0;
    r->burst -= r->burst > 0;
}

/* -- the decision ------------------------------------------------------------------------------ */

/* R1. An empty queue takes any letter within its limit. */
static bool fits(int64_t used, int64_t size, int64_t limit, bool is_return) {
    return limit < 0 || used == 0 || used + size <= (is_return ? limit : limit / 2);
}

size_t room_count(const struct room *r, const struct destination_limits *limits,
                  const struct source_delivery *deliveries, size_t count, enum room_obstacle *ret) {
    const double own_size =
        r->sent > 0 ? (double)r->sent_bytes / (double)r->sent : (double)deliveries->record.value.n;
    int64_t bytes =
        (int64_t)(MAX(own_size, (double)r->load.message_bytes) * (double)r->depth + 0.5);
    if (r->load.total_bytes > 0)
        bytes = MIN(bytes, r->load.total_bytes +
                               (int64_t)(own_size * (double)(r->depth - r->load.messages)));
    *ret = ROOM_ENOUGH;
    for (size_t i = 0; i < count; i++) {
        const struct source_delivery *d = &deliveries[i];
        const int64_t size = (int64_t)d->record.value.n;
        if ((limits->bytes_max >= 0 && size > limits->bytes_max) || limits->messages_max == 0)
            *ret = ROOM_NEVER_FITS;
        else if (!fits(r->depth + (int64_t)i, 1, limits->messages_max, d->is_return) ||
                 !fits(bytes, size, limits->bytes_max, d->is_return))
            *ret = ROOM_FULL;
        else if (can_expire(limits, d) && (int64_t)i >= r->credit)
            *ret = r->load.lacks_consumer ? ROOM_NO_CONSUMER : ROOM_WOULD_EXPIRE;
        if (*ret != ROOM_ENOUGH)
            return i;
        bytes += size;
    }
    return count;
}
