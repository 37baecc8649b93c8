/* The consumer service, with a front end that only records its deliveries. */
#include "engine_rig.h"

#include "net/time_share.h"
#include "service/consumers/consumer.h"
#include "service/service.h"

static struct rig rig;
static struct service service;
static char deliveries[2048]; /* the name of the consumer of each message */

struct client {
    struct consumer consumer;
    char name;
    uint32_t room;
    unsigned room_calls;
    uint64_t last_id;
    enum err end;
};

static struct room on_room(struct consumer *c, bool is_urgent) {
    (void)is_urgent;
    struct client *k = (struct client *)c;
    k->room_calls++;
    return (struct room){.messages = k->room, .bytes = 2};
}

static void on_deliver(struct consumer *c, const uint64_t *ids, size_t n) {
    struct client *k = (struct client *)c;
    memset(deliveries + strlen(deliveries), k->name, n);
    k->room -= (uint32_t)n;
    k->last_id = ids[n - 1];
    if (c->kind == CONSUMER_POLL)
        consumer_detach(c);
}

static void on_ended(struct consumer *c, enum err why) {
    ((struct client *)c)->end = why;
}

static void attach(struct client *k, char name, uint32_t room, struct consumer options) {
    static const struct consumer_ops ops = {
        .room = on_room, .deliver = on_deliver, .ended = on_ended};
    const struct worker_who who = {.protocol = "test", .queue = span_str("q")};
    *k = (struct client){.consumer = options, .name = name, .room = room};
    k->consumer.ops = &ops;
    CHECK(consumer_attach(service.consumers, &k->consumer, who.queue, &who) == OK);
}

static void enqueue(int n) {
    const struct message_new item = {.payload = span_str("x"), .delay_ms = -1, .ttl_ms = -1};
    struct enqueued ignored;
    while (n-- > 0)
        CHECK(engine_enqueue(rig.engine, rig.now, span_str("q"), &item, 1, &ignored) == OK);
}

/* Serves the consumers, and compares the deliveries since the last call. */
static bool serves(const char *expected) {
    consumers_serve(service.consumers);
    bool is_equal = strcmp(deliveries, expected) == 0;
    if (!is_equal)
        fprintf(stderr, "delivered: %s\n", deliveries);
    memset(deliveries, 0, sizeof deliveries);
    return is_equal;
}

static void settle(uint64_t id, enum settle_action action, enum tried tried) {
    const struct settle item = {.action = action, .tried = tried, .id = id, .delay_ms = -1};
    enum err result;
    CHECK(engine_settle(rig.engine, rig.now, span_str("q"), &item, 1, &result) == OK &&
          result == OK);
}

static void begin(void) {
    rig_begin(&rig);
    service =
        (struct service){.engine = rig.engine, .log = rig.log, .now = rig.now, .has_now = true};
    workers_init(&service.workers, rig.engine);
    service.consumers = consumers_new(&service);
}

/* Deleting the queue ends the consumers that are still attached. */
static void end(const struct client *attached) {
    CHECK(consumers_delete_queue(service.consumers, span_str("q"), span_str("test"), "") == OK);
    CHECK(attached->end == ERR_NO_QUEUE && attached->consumer.source == NULL);
    consumers_free(service.consumers);
    workers_release(&service.workers);
    rig_end(&rig);
}

static void polls_keep_their_order_and_alternate_with_streams(void) {
    struct client polls[4], g, h;
    begin();
    attach(&g, 'g', 9, (struct consumer){0});
    attach(&h, 'h', 9, (struct consumer){0});
    for (int i = 0; i < 4; i++)
        attach(&polls[i], (char)('a' + i), 1, (struct consumer){.kind = CONSUMER_POLL});
    consumer_detach(&polls[1].consumer);
    enqueue(1);
    CHECK(serves("a"));
    enqueue(4);
    CHECK(serves("gchd"));
    enqueue(4);
    CHECK(serves("gghh"));
    end(&g);
}

static void a_full_consumer_costs_nothing_until_it_is_woken(void) {
    struct client high, low;
    begin();
    attach(&low, 'l', 9, (struct consumer){0});
    attach(&high, 'h', 1, (struct consumer){.priority = 1});
    enqueue(2);
    CHECK(serves("hl"));
    high.room = 1;
    high.room_calls = 0;
    enqueue(1);
    CHECK(serves("l") && high.room_calls == 0);
    consumer_wake(&high.consumer);
    enqueue(1);
    CHECK(serves("h"));
    end(&low);
}

static void a_busy_consumer_resumes_when_another_takes_the_isolated_message(void) {
    struct client busy, idle;
    begin();
    attach(&busy, 'b', 2, (struct consumer){0});
    struct policy policy = policy_default();
    policy.deliveries_max = 2;
    bool is_created;
    CHECK(engine_queue_put(rig.engine, rig.now, span_str("q"), &policy, &(struct policy_texts){0},
                           &(struct act){0}, &is_created) == OK);
    enqueue(4);
    CHECK(serves("bb"));
    busy.room = 9;
    settle(busy.last_id, SETTLE_RETURN, MAY_BE_POISON);
    CHECK(serves(""));
    attach(&idle, 'i', 9, (struct consumer){0});
    CHECK(serves("ibb"));
    settle(idle.last_id, SETTLE_SUCCEED, WAS_TRIED);
    enqueue(2);
    CHECK(serves("ib"));
    end(&busy);
}

static void a_browser_sees_each_message_once_and_takes_none(void) {
    struct client browser, worker;
    begin();
    enqueue(5);
    attach(&browser, 'b', 9, (struct consumer){.mode = BROWSE_MESSAGES});
    CHECK(serves("bbbbb") && consumers_count(service.consumers, span_str("q")) == 0);
    enqueue(1);
    CHECK(serves("b") && serves(""));
    attach(&worker, 'w', 9, (struct consumer){0});
    CHECK(serves("wwwwww"));
    end(&browser);
}

/* Each reading takes a whole slice. */
static int64_t slow_clock_us(void) {
    static int64_t now_us;
    return now_us += SLICE_LONG_US;
}

static void a_time_slice_holds_back_only_the_older_backlog(void) {
    struct time_share share;
    struct client k;
    begin();
    time_share_init(&share, slow_clock_us);
    attach(&k, 'k', 0, (struct consumer){0});
    enqueue(20);
    consumers_serve_sliced(service.consumers, &share);

    k.room = 100; /* it takes two messages at a time */
    consumer_wake(&k.consumer);
    consumers_serve_sliced(service.consumers, &share);
    CHECK_EQ(strlen(deliveries), 2);
    CHECK_EQ(consumers_due_at(service.consumers, rig.now), rig.now);

    enqueue(6);
    consumers_serve_sliced(service.consumers, &share);
    CHECK_EQ(strlen(deliveries), 8);
    consumers_serve(service.consumers);
    CHECK_EQ(strlen(deliveries), 26);
    memset(deliveries, 0, sizeof deliveries);
    end(&k);
}

static void one_step_delivers_all_new_messages(void) {
    struct client k;
    begin();
    attach(&k, 'k', UINT32_MAX, (struct consumer){0});
    enqueue(2000);
    consumers_serve(service.consumers);
    CHECK_EQ(strlen(deliveries), 2000);
    memset(deliveries, 0, sizeof deliveries);
    end(&k);
}

int main(void) {
    RUN(polls_keep_their_order_and_alternate_with_streams);
    RUN(a_full_consumer_costs_nothing_until_it_is_woken);
    RUN(a_busy_consumer_resumes_when_another_takes_the_isolated_message);
    RUN(a_browser_sees_each_message_once_and_takes_none);
    RUN(a_time_slice_holds_back_only_the_older_backlog);
    RUN(one_step_delivers_all_new_messages);
    return check_done();
}
