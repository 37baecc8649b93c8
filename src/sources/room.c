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
    GROWTH_MAX = 8, /* of the window, in one measurement */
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
static int64_t count_with_lag(struct room *r, const struct destination_load *load, int64_t now) {
    if (load->lag_ms == 0)
        return load->messages;
    if (now - r->recent.at >= load->lag_ms)
        r->counted = r->recent;
    if (r->recent.count == r->counted.count)
        r->recent.at = now;
    if (now - r->recent.at <= load->lag_ms / 10) /* a burst takes several rounds */
        r->recent.count = r->sent;
    return load->messages + r->sent - r->counted.count;
}

static int64_t total_of(struct room *r, const struct destination_load *load, int64_t now) {
    const int64_t total = MAX(count_with_lag(r, load, now), load->waiting);
    return load->waiting >= 0 && load->prefetch >= 0 ? MIN(total, load->waiting + load->prefetch)
                                                     : total;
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

/* The counter may lag too, so the goal is set only when it covers the time before the send. Returns true once the letters have left. */
static bool follow_probe(struct room *r, int64_t ttl_ms, int64_t now) {
    struct room_probe *p = &r->probe;
    if (p->goal == 0 && now - p->sent_at >= r->load.lag_ms)
        p->goal = r->taken + p->ahead;
    if (p->goal != 0 && r->taken >= p->goal)
        r->unsettled = MIN(r->unsettled, r->sent - p->sent);
    if (r->unsettled <= r->sent - p->sent)
        return true;
    p->seen_at = now;
    p->has_waited |= r->own > r->sent - p->sent && now - p->sent_at >= ttl_ms / 4;
    return false;
}

static int64_t window_of(const struct room *r, int64_t ttl_ms) {
    return r->window != 0 ? r->window : room_first_burst(ttl_ms);
}

/* R4. The probe's time is known only within the lag. Letters that consumers hold expire only if those stop, so they get the benefit of
 * that doubt, or the window could never grow under a time to live of seconds. */
static void adapt_window(struct room *r, int64_t ttl_ms, int64_t now) {
    const struct room_probe *p = &r->probe;
    const int64_t lag_ms = r->load.lag_ms, window = window_of(r, ttl_ms);
    const int64_t allowed_ms = p->has_waited ? ttl_ms / 2 : MAX(ttl_ms / 2, lag_ms);
    const int64_t likely_ms =
        MAX(p->seen_at - p->sent_at - (p->has_waited ? lag_ms / 2 : lag_ms), 1);
    const int64_t likely = MIN(howmany(p->letters * allowed_ms, likely_ms), 2 * p->letters);
    const int64_t certain =
        MIN(p->letters * allowed_ms / MAX(now - p->sent_at, 1), GROWTH_MAX * p->letters);
    r->window = likely_ms > allowed_ms ? MAX(window * allowed_ms / likely_ms, 1)
                                       : MAX(window, MAX(likely, certain));
}

static void review_probe(struct room *r, int64_t ttl_ms, int64_t now) {
    if (r->probe.letters == 0 || !follow_probe(r, ttl_ms, now))
        return;
    if (ttl_ms >= 0)
        adapt_window(r, ttl_ms, now);
    /* It must cover the later letters even if no further one may be sent. */
    r->probe = (struct room_probe){.letters = MIN(r->unsettled, 1),
                                   .sent = r->sent,
                                   .sent_at = now,
                                   .ahead = r->total,
                                   .seen_at = now};
}

static int64_t credit_of(const struct room *r, int64_t ttl_ms, int64_t now) {
    const int64_t by_rate = MAX(r->burst, count_taken_in_half(r, ttl_ms, now) - r->depth);
    return r->load.lacks_consumer ? 0 : MAX(MIN(by_rate, window_of(r, ttl_ms) - r->unsettled), 0);
}

void room_note_reading(struct room *r, const struct destination_limits *limits,
                       const struct destination_load *load, int64_t now) {
    const int64_t total = total_of(r, load, now),
                  depth = load->waiting >= 0 ? load->waiting : total;
    if (r->read_at == 0)
        r->earlier.at = r->later.at = now;
    else
        note_departures(r, limits->ttl_ms, load, depth, now);
    r->load = *load;
    r->depth = depth;
    r->total = total;
    r->depth_min = MAX(MIN(r->depth_min, depth), load->messages);
    r->unsettled = MIN(r->unsettled, total);
    r->own = MIN(r->own, depth);
    review_probe(r, limits->ttl_ms, now);
    r->read_at = now;
    if (limits->ttl_ms < 0)
        return;
    review_burst(r, limits->ttl_ms, now);
    if (load->lacks_consumer) /* the next one is not to blame */
        r->resume_at = r->stalls = 0;
    r->credit = credit_of(r, limits->ttl_ms, now);
}

void room_note_send(struct room *r, size_t bytes) {
    r->sent++;
    r->sent_bytes += (int64_t)bytes;
    r->own++;
    r->unsettled++;
    r->depth++;
    r->total++;
    r->depth_min++;
    r->credit -= r->credit > 0;
    r->burst -= r->burst > 0;
    struct room_probe *p = &r->probe; /* a send follows a reading closely */
    if (p->letters == 0)
        *p = (struct room_probe){.sent_at = r->read_at, .seen_at = r->read_at};
    if (r->read_at - p->sent_at <= READING_VALID_MS) {
        p->letters++;
        p->sent = r->sent;
        p->ahead = r->total;
        p->goal = 0;
    }
}

/* -- the decision ------------------------------------------------------------------------------ */

/* In messages or in bytes. */
struct usage {
    int64_t waiting, held_letters, letters;
};

/* R1. A consumer that stops returns what it holds to the queue. An empty queue takes any letter within its limit. */
static bool fits(struct usage u, int64_t size, int64_t limit, bool is_return) {
    if (limit < 0 || is_return)
        return limit < 0 || u.waiting + size <= limit;
    const int64_t used = u.waiting + u.held_letters;
    return used == 0 || (u.letters + size <= limit / 2 && used + size <= limit - (limit + 3) / 4);
}

static void usage_add(struct usage *u, int64_t size) {
    u->waiting += size;
    u->letters += size;
}

static struct usage estimate_bytes(const struct room *r, struct usage messages, size_t next_bytes) {
    const double size = r->sent > 0 ? (double)r->sent_bytes / (double)r->sent : (double)next_bytes;
    struct usage bytes = {
        .waiting = (int64_t)(MAX(size, (double)r->load.message_bytes) * (double)r->depth + 0.5),
        .held_letters = (int64_t)(size * (double)messages.held_letters + 0.5),
        .letters = (int64_t)(size * (double)messages.letters + 0.5)};
    if (r->load.total_bytes > 0)
        bytes.waiting =
            MIN(bytes.waiting,
                r->load.total_bytes + (int64_t)(size * (double)(r->depth - r->load.messages)));
    bytes.letters = MIN(bytes.letters, bytes.waiting + bytes.held_letters);
    return bytes;
}

size_t room_count(const struct room *r, const struct destination_limits *limits,
                  const struct source_delivery *deliveries, size_t count, enum room_obstacle *ret) {
    struct usage messages = {.waiting = r->depth,
                             .held_letters = MIN(r->unsettled, r->total - r->depth),
                             .letters = r->unsettled};
    struct usage bytes = estimate_bytes(r, messages, deliveries->record.value.n);
    *ret = ROOM_ENOUGH;
    for (size_t i = 0; i < count; i++) {
        const struct source_delivery *d = &deliveries[i];
        const int64_t size = (int64_t)d->record.value.n;
        if ((limits->bytes_max >= 0 && size > limits->bytes_max) || limits->messages_max == 0)
            *ret = ROOM_NEVER_FITS;
        else if (!fits(messages, 1, limits->messages_max, d->is_return) ||
                 !fits(bytes, size, limits->bytes_max, d->is_return))
            *ret = ROOM_FULL;
        else if (can_expire(limits, d) && (int64_t)i >= r->credit)
            *ret = r->load.lacks_consumer ? ROOM_NO_CONSUMER : ROOM_WOULD_EXPIRE;
        if (*ret != ROOM_ENOUGH)
            return i;
        usage_add(&messages, 1);
        usage_add(&bytes, size);
    }
    return count;
}
