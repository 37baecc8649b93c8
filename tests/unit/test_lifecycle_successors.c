/* What a published message must not be taken for: the retry of a message in flight, or the work of a parking lot. */
#include "sources/runner/batch.h"
#include "topology_rig.h"

static const struct act act = {.actor = {(const uint8_t *)"ann", 3}};
static struct rig rig;

static bool may_write(const struct publisher *p, struct span queue) {
    return span_equal_str(queue, p->context);
}

/* By a client that may write only to `queue`. */
static void publish_retry(const char *queue) {
    const struct message_new m = {
        .payload = s("order"), .headers = s("{\"retries\":1}"), .delay_ms = 3600000, .ttl_ms = -1};
    const struct publish p = {.queue = s(queue),
                              .messages = &m,
                              .count = 1,
                              .publisher = {.may_write = may_write, .context = queue}};
    CHECK(engine_publish(rig.engine, rig.now, &p, &(struct enqueued){0}) == OK);
}

static void tick(void) {
    while (engine_tick(rig.engine, rig.now) <= rig.now)
        rig_commit(&rig);
}

static uint32_t redrive(void) {
    const struct job_new job = {
        .kind = JOB_REDRIVE, .queue = s("work"), .act = act, .stop_if_ppm = STOP_NEVER};
    uint32_t number = 0;
    CHECK(engine_job_start(rig.engine, rig.now, &job, &number) == OK);
    tick();
    return number;
}

static struct job_counts counts_of(uint32_t number) {
    struct job_view v = {0};
    CHECK(engine_job(rig.engine, rig.now, number, &v) == OK);
    return v.counts;
}

static uint64_t successes_after_a_copy_to(const char *queue) {
    uint64_t id;
    topology_begin(&rig);
    rig_die(&rig, &(struct rig_death){.queue = "work", .payload = "order"}, 1, &id);
    const uint32_t number = redrive();
    CHECK_EQ(hold(&rig, "work"), id);
    publish_retry(queue);
    settle_with(&rig, "work", id, SETTLE_SUCCEED, NULL, NULL);
    const uint64_t succeeded = counts_of(number).succeeded;
    rig_end(&rig);
    return succeeded;
}

static void a_publisher_cannot_affect_the_job_of_a_queue_that_it_may_not_write_to(void) {
    CHECK_EQ(successes_after_a_copy_to("work"), 0);
    CHECK_EQ(successes_after_a_copy_to("foreign"), 1);
}

static void a_successor_counts_only_for_the_delivery_that_published_it(void) {
    struct policy p = policy_default();
    p.max_retries = 5;
    const struct policy_texts texts = {.extensions = s("{\"retry_rejected\":true}")};
    topology_begin(&rig);
    CHECK(engine_queue_put(rig.engine, rig.now, s("work"), &p, &texts, &act, &(bool){false}) == OK);
    publish_with(&rig, "", "work", NULL, "order");
    const uint64_t id = hold(&rig, "work");
    publish_retry("work");
    settle_with(&rig, "work", id, SETTLE_RELEASE, NULL, NULL);
    CHECK_EQ(hold(&rig, "work"), id);
    settle_with(&rig, "work", id, SETTLE_REJECT, NULL, NULL);
    CHECK_EQ(message(&rig, "work", id).state, STATE_PENDING);
    CHECK_EQ(message(&rig, "work", id).retry_count, 1);
    rig_end(&rig);
}

static void put_source(void) {
    const struct source_put put = {.name = s("work"),
                                   .definition = s("{\"url\":\"kafka://a\",\"allow\":[\"*\"]}")};
    CHECK(engine_source_put(rig.engine, rig.now, &put, &act) == OK);
}

static void collect_letter(void) {
    static const struct source_config config = {.url = "kafka://broker"};
    struct source_record r = {
        .value = s("order"), .origin = SOURCE_ORIGIN_UNKNOWN, .is_dead = true};
    r.origin.topic = s("orders");
    struct source_batch batch;
    source_batch_init(&batch, &config, engine_source_limits(rig.engine), SIZE_MAX);
    source_batch_add(&batch, &r);
    (void)source_batch_seal(&batch);
    CHECK(engine_source_store(rig.engine, rig.now, s("work"), &batch.intake) == OK);
    source_batch_release(&batch);
}

/* Its last delivery was a local one, while the queue had no source. */
static void a_letter_on_its_way_to_a_broker_has_no_successor(void) {
    uint64_t other;
    topology_begin(&rig);
    rig_die(&rig, &(struct rig_death){.queue = "busy"}, 1, &other);
    rig_replay(&rig, "busy", other);
    CHECK_EQ(hold(&rig, "busy"),
             other); /* copies are matched only while a resent message is in flight */
    put_source();
    collect_letter();
    CHECK(engine_source_remove(rig.engine, rig.now, s("work"), &act) == OK);
    rig_replay(&rig, "work", first_id(&rig, "work", STATE_DEAD));
    reject(&rig, "work");
    put_source();
    const uint32_t number = redrive();
    publish_retry("work");
    CHECK_EQ(counts_of(number).open, 1);
    rig_end(&rig);
}

static void reject_many(int count) {
    for (int i = 0; i < count; i++) {
        publish(&rig, "", "work");
        reject(&rig, "work");
    }
}

static void one_publish_to_an_archived_parking_lot_hides_no_dead_letter(void) {
    topology_begin(&rig);
    declare(&rig, "work",
            "{\"x-dead-letter-exchange\":\"\",\"x-dead-letter-routing-key\":\"dlq\"}");
    declare(
        &rig, "dlq",
        "{\"x-message-ttl\":1000,\"x-dead-letter-exchange\":\"\",\"x-dead-letter-routing-key\":\"lot\"}");
    declare(&rig, "lot", NULL);
    reject_many(300);
    rig.now += 2000;
    tick();
    CHECK_EQ(ready(&rig, "lot"), 300);
    for (int i = 0; i < 299; i++)
        settle_with(&rig, "lot", hold(&rig, "lot"), SETTLE_SUCCEED, NULL, NULL);
    CHECK(hold(&rig, "lot") != 0);
    publish(&rig, "", "lot");
    reject_many(5);
    CHECK_EQ(view(&rig, "dlq").dead_letters, 5);
    rig_end(&rig);
}

int main(void) {
    RUN(a_publisher_cannot_affect_the_job_of_a_queue_that_it_may_not_write_to);
    RUN(a_successor_counts_only_for_the_delivery_that_published_it);
    RUN(a_letter_on_its_way_to_a_broker_has_no_successor);
    RUN(one_publish_to_an_archived_parking_lot_hides_no_dead_letter);
    return check_done();
}
