/* The room of a destination, against a simulated queue with live traffic and a prefetching consumer. */
#include "check.h"

#include "sources/room.h"

#include <sys/param.h>

enum { STEP_MS = 100, STATISTICS_MS = 5000, QUEUE_MAX = 20000, ROUND = 64, LETTER_BYTES = 100 };
enum { START_MS = 1000000 };

struct scenario {
    int64_t ttl_ms, messages_max, bytes_max;
    double consumed_per_s, live_per_s;
    double letter_work; /* as a multiple of a live message's; 0: the same */
    int64_t prefetch, backlog, letters;
    int64_t resumes_at;  /* the consumer hangs until then */
    int64_t restarts_at; /* then it returns the messages that it holds; 0: never */
    bool has_counter, is_return;
    int64_t
        lag_ms; /* if set, the broker shows only a late depth, which includes the prefetched messages */
};

struct message {
    int64_t arrived_at;
    bool is_letter;
};

struct ring {
    struct message items[QUEUE_MAX];
    int64_t head, count;
};

static void push(struct ring *r, struct message m) {
    r->items[(r->head + r->count++) % QUEUE_MAX] = m;
}

static struct message pop(struct ring *r) {
    const struct message m = r->items[r->head];
    r->head = (r->head + 1) % QUEUE_MAX;
    r->count--;
    return m;
}

struct queue {
    struct scenario s;
    int64_t now;
    struct ring ready, held;
    int64_t settled, reported_settled, reported_total, totals[1024];
    double work, arrivals;
    int64_t sent, lost, max_depth;
    struct room room;
};

static bool must_drop(const struct queue *q) {
    const struct scenario *s = &q->s;
    return (s->messages_max >= 0 && q->ready.count > s->messages_max) ||
           (s->bytes_max >= 0 && q->ready.count * LETTER_BYTES > s->bytes_max) ||
           (s->ttl_ms >= 0 && q->ready.count > 0 &&
            q->now - q->ready.items[q->ready.head].arrived_at >= s->ttl_ms);
}

static void drop_and_deliver(struct queue *q) {
    for (; must_drop(q); q->lost++)
        (void)pop(&q->ready);
    while (q->ready.count > 0 && q->held.count < q->s.prefetch)
        push(&q->held, pop(&q->ready));
    q->max_depth = MAX(q->max_depth, q->ready.count);
}

static void arrive(struct queue *q, bool is_letter) {
    push(&q->ready, (struct message){q->now, is_letter});
    drop_and_deliver(q);
}

static void requeue(struct queue *q) {
    while (q->ready.count > 0)
        push(&q->held, pop(&q->ready));
    while (q->held.count > 0)
        push(&q->ready, pop(&q->held));
}

static double next_work(const struct queue *q) {
    return q->held.items[q->held.head].is_letter && q->s.letter_work > 0 ? q->s.letter_work : 1;
}

static void pass_step(struct queue *q) {
    const struct scenario *s = &q->s;
    q->now += STEP_MS;
    if (q->now == START_MS + s->restarts_at)
        requeue(q);
    drop_and_deliver(q);
    for (q->arrivals += s->live_per_s * STEP_MS / 1000; q->arrivals >= 1; q->arrivals--)
        arrive(q, false);
    if (q->now >= START_MS + s->resumes_at)
        q->work += s->consumed_per_s * STEP_MS / 1000;
    while (q->held.count > 0 && q->work >= next_work(q)) {
        q->work -= next_work(q);
        q->settled++;
        (void)pop(&q->held);
        drop_and_deliver(q);
    }
    q->work = q->held.count > 0 ? q->work : 0;
    q->totals[q->now / STEP_MS % 1024] = q->ready.count + q->held.count;
    if (q->now % STATISTICS_MS == 0) {
        q->reported_settled = q->settled;
        q->reported_total = q->ready.count + q->held.count;
    }
}

static struct destination_load read_load(const struct queue *q) {
    const struct scenario *s = &q->s;
    struct destination_load load = {
        .messages = q->ready.count, .waiting = -1, .prefetch = -1, .settled = -1};
    if (s->lag_ms > 0) {
        load.messages = q->totals[(q->now - s->lag_ms + STEP_MS) / STEP_MS % 1024];
        load.lag_ms = s->lag_ms;
        load.includes_delivered = true;
    } else if (s->has_counter) {
        load = (struct destination_load){.messages = q->reported_total,
                                         .waiting = q->ready.count,
                                         .prefetch = s->prefetch,
                                         .lag_ms = 2 * STATISTICS_MS,
                                         .settled = q->reported_settled};
    }
    return load;
}

/* Returns the number of letters that were sent. */
static size_t send_round(struct queue *q) {
    const struct scenario *s = &q->s;
    static struct source_delivery deliveries[ROUND];
    const size_t count = (size_t)MIN(s->letters - q->sent, ROUND);
    for (size_t i = 0; i < count; i++) {
        deliveries[i].record.value.n = LETTER_BYTES;
        deliveries[i].is_return = s->is_return;
    }
    const struct destination_limits limits = {s->messages_max, s->bytes_max, s->ttl_ms, false};
    const struct destination_load load = read_load(q);
    if (room_needs_reading(&q->room, &limits, deliveries, count, q->now))
        room_note_reading(&q->room, &limits, &load, q->now);
    enum room_obstacle obstacle;
    const size_t admitted = room_count(&q->room, &limits, deliveries, count, &obstacle);
    CHECK((obstacle == ROOM_ENOUGH) == (admitted == count));
    for (size_t i = 0; i < admitted; i++, q->sent++) {
        arrive(q, true);
        room_note_send(&q->room, LETTER_BYTES);
    }
    return admitted;
}

struct result {
    int64_t sent, lost, max_depth;
};

static struct result run(struct scenario s, int64_t seconds) {
    static struct queue q;
    q = (struct queue){.s = s, .now = START_MS};
    for (int64_t i = 0; i < s.backlog; i++)
        arrive(&q, false);
    q.reported_total = s.backlog;
    while (q.now < START_MS + 1000 * seconds) {
        for (int i = 0; i < 10 && q.sent < s.letters && send_round(&q) > 0; i++)
            continue;
        pass_step(&q);
    }
    return (struct result){q.sent, q.lost, q.max_depth};
}

static struct scenario with_ttl(int64_t ttl_ms, double consumed_per_s, int64_t letters) {
    return (struct scenario){.ttl_ms = ttl_ms,
                             .messages_max = -1,
                             .bytes_max = -1,
                             .consumed_per_s = consumed_per_s,
                             .prefetch = 1,
                             .letters = letters,
                             .has_counter = true};
}

static void nothing_expires_and_the_consumer_sets_the_pace(void) {
    static const int64_t ttls_ms[] = {5000, 60000, 3600000}, prefetches[] = {1, 250};
    static const double rates[] = {1, 10, 200}, live_shares[] = {0, 0.6};
    for (unsigned n = 0; n < 3 * 3 * 2 * 2 * 2; n++) {
        const double rate = rates[n / 3 % 3], share = live_shares[n / 9 % 2];
        struct scenario s = with_ttl(ttls_ms[n % 3], rate, 500 + (int64_t)(rate * 30));
        s.live_per_s = rate * share;
        s.prefetch = prefetches[n / 18 % 2];
        s.has_counter = n / 36 == 0;
        const int64_t consumer_s = (int64_t)((double)s.letters / (rate - s.live_per_s));
        const struct result r = run(s, s.has_counter ? consumer_s + 200 : 2 * consumer_s + 700);
        CHECK_EQ(r.lost, 0);
        CHECK_EQ(r.sent, s.letters);
    }
}

static void a_brief_wait_does_not_keep_the_window_small(void) {
    for (int live_per_10_s = 5; live_per_10_s <= 25; live_per_10_s++) {
        struct scenario s = with_ttl(5000, 4, 100);
        s.live_per_s = live_per_10_s / 10.0;
        s.backlog = 3;
        const struct result r = run(s, 150);
        CHECK(r.lost == 0 && r.sent == 100);
    }
}

static void a_steady_backlog_admits_letters_only_below_half_of_the_time_to_live(void) {
    struct scenario s = with_ttl(60000, 10, 1000);
    s.live_per_s = 10;
    s.backlog = 100;
    struct result r = run(s, 600);
    CHECK(r.lost == 0 && r.sent > 100 && r.max_depth <= 300);
    s.backlog = 400;
    r = run(s, 600);
    CHECK(r.lost == 0 && r.sent == 1);
}

static void a_hung_consumer_costs_few_letters_and_the_rest_follow_its_recovery(void) {
    for (int has_counter = 0; has_counter <= 1; has_counter++) {
        struct scenario s = with_ttl(5000, 10, 200);
        s.has_counter = has_counter;
        s.resumes_at = 3600000;
        CHECK(run(s, 3600).lost <= 10);
        const struct result r = run(s, has_counter ? 3660 : 7200);
        CHECK(r.sent == 200 && r.lost <= 10);
    }
}

static void slow_letters_do_not_follow_the_rate_of_live_messages(void) {
    static const int64_t ttls_ms[] = {20000, 60000, 600000}, prefetches[] = {1, 10, 250};
    for (unsigned n = 0; n < 3 * 3; n++) {
        struct scenario s = with_ttl(ttls_ms[n % 3], 500, 2000);
        s.prefetch = prefetches[n / 3];
        s.live_per_s = 15;
        s.letter_work = 300;
        const struct result r = run(s, 2500);
        CHECK(r.lost == 0 && r.sent == s.letters);
    }
}

static void a_prefetching_consumer_can_restart_at_any_time(void) {
    for (int64_t seconds = 1; seconds < 200; seconds += 7) {
        struct scenario s = with_ttl(30000, 1.5, 150);
        s.live_per_s = 0.5;
        s.prefetch = 250;
        s.restarts_at = 1000 * seconds;
        struct result r = run(s, 400);
        CHECK(r.lost == 0 && r.sent == s.letters);
        s.ttl_ms = -1;
        s.messages_max = 40;
        r = run(s, 400);
        CHECK(r.lost == 0 && r.sent == s.letters);
    }
}

static void a_long_time_to_live_does_not_delay_a_job(void) {
    CHECK_EQ(run(with_ttl(86400000, 1, 500), 1).sent, 500);
}

static void a_late_depth_is_not_taken_for_an_empty_queue(void) {
    struct scenario s = with_ttl(1200000, 0, 5000);
    s.has_counter = false;
    s.lag_ms = 60000;
    CHECK_EQ(run(s, 1100).sent, 10);
    s.consumed_per_s = 2;
    const struct result r = run(s, 3000);
    CHECK(r.sent == 5000 && r.lost == 0);
}

static void letters_leave_half_of_a_length_limit_to_live_messages(void) {
    for (int is_by_bytes = 0; is_by_bytes <= 1; is_by_bytes++) {
        struct scenario s = {.ttl_ms = -1,
                             .messages_max = -1,
                             .bytes_max = -1,
                             .consumed_per_s = 2,
                             .live_per_s = 1,
                             .prefetch = 1,
                             .backlog = 40,
                             .letters = 60};
        *(is_by_bytes ? &s.bytes_max : &s.messages_max) = is_by_bytes ? 50 * LETTER_BYTES : 50;
        CHECK_EQ(run(s, 2).sent, 0);
        s.backlog = 30;
        CHECK_EQ(run(s, 1).sent > 0, true);
        s.backlog = 0;
        const struct result r = run(s, 100);
        CHECK(r.sent == 60 && r.lost == 0 && r.max_depth <= 26);
    }
}

static void returned_letters_fill_a_limit_and_ignore_the_time_to_live(void) {
    for (int is_by_bytes = 0; is_by_bytes <= 1; is_by_bytes++) {
        struct scenario s = {.ttl_ms = 60000,
                             .messages_max = is_by_bytes ? -1 : 150,
                             .bytes_max = is_by_bytes ? 150 * LETTER_BYTES : -1,
                             .backlog = 20,
                             .letters = 200,
                             .is_return = true};
        const struct result r = run(s, 1);
        CHECK(r.sent == 130 && r.lost == 0);
    }
}

static void a_letter_above_the_limit_never_fits(void) {
    const struct destination_limits limits = {-1, 1000, -1, false};
    struct source_delivery d = {.record.value.n = 1000};
    enum room_obstacle obstacle;
    CHECK_EQ(room_count(&(struct room){0}, &limits, &d, 1, &obstacle), 1);
    d.record.value.n++;
    CHECK(room_count(&(struct room){0}, &limits, &d, 1, &obstacle) == 0 &&
          obstacle == ROOM_NEVER_FITS);
}

int main(void) {
    RUN(nothing_expires_and_the_consumer_sets_the_pace);
    RUN(a_brief_wait_does_not_keep_the_window_small);
    RUN(a_steady_backlog_admits_letters_only_below_half_of_the_time_to_live);
    RUN(a_hung_consumer_costs_few_letters_and_the_rest_follow_its_recovery);
    RUN(slow_letters_do_not_follow_the_rate_of_live_messages);
    RUN(a_prefetching_consumer_can_restart_at_any_time);
    RUN(a_long_time_to_live_does_not_delay_a_job);
    RUN(a_late_depth_is_not_taken_for_an_empty_queue);
    RUN(letters_leave_half_of_a_length_limit_to_live_messages);
    RUN(returned_letters_fill_a_limit_and_ignore_the_time_to_live);
    RUN(a_letter_above_the_limit_never_fits);
    return check_done();
}
