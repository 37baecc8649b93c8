/* The scope of idempotency keys, also for messages that do not stay where they were accepted. */
#define RIG_CHECKPOINTS 20
#define RIG_SEGMENT_BYTES (256 * 1024)

#include "engine/publish/topic_keys.h"
#include "engine/store/append.h"
#include "engine/store/key_hashes.h"
#include "topology_rig.h"

static uint64_t enqueue_with_key(struct rig *r, const char *queue) {
    const struct message_new m = {.payload = s("once"),
                                  .idempotency_key = s("k"),
                                  .max_retries = 3,
                                  .delay_ms = -1,
                                  .ttl_ms = -1};
    struct enqueued done;
    CHECK(engine_enqueue(r->engine, r->now, s(queue), &m, 1, &done) == OK);
    return done.id;
}

static void begin(struct rig *r) {
    topology_begin(r);
    declare(r, "work", "{\"x-dead-letter-exchange\":\"\",\"x-dead-letter-routing-key\":\"other\"}");
    declare(r, "other", "{\"x-dead-letter-exchange\":\"\",\"x-dead-letter-routing-key\":\"work\"}");
}

/* Until the segment that was the oldest is gone, and what lives in it carried on. */
static void clean(struct rig *r) {
    static char text[60000];
    memset(text, 'x', sizeof text - 1);
    declare(r, "waste", "{\"x-max-length\":1}");
    uint64_t before = engine_stats(r->engine).cleaned_bytes;
    for (int i = 0; i < 100 && engine_stats(r->engine).cleaned_bytes == before; i++) {
        publish_with(r, "", "waste", NULL, text);
        rig_commit(r);
        while (engine_clean(r->engine))
            rig_commit(r);
    }
    CHECK(engine_stats(r->engine).cleaned_bytes > before);
}

static void delete_queue(struct rig *r, const char *queue) {
    const struct act act = {.actor = s("ann")};
    CHECK(engine_queue_delete(r->engine, r->now, s(queue), true, &act) == OK);
}

static void gone_with_the_queue_it_went_to(void) {
    struct rig r;
    begin(&r);
    uint64_t id = enqueue_with_key(&r, "work");
    reject(&r, "work");
    CHECK(enqueue_with_key(&r, "work") == id);
    delete_queue(&r, "other");
    CHECK(enqueue_with_key(&r, "work") != id); /* before a tick has removed it */
    rig_end(&r);
}

static void outlives_a_queue_it_came_through(void) {
    struct rig r;
    begin(&r);
    uint64_t id = enqueue_with_key(&r, "work");
    reject(&r, "work");
    clean(&r);
    topology_restart(&r); /* the first that is read of it is its image in the other queue */
    reject(&r, "other");
    CHECK(enqueue_with_key(&r, "work") == id);
    delete_queue(&r, "other");
    engine_tick(r.engine, r.now);
    CHECK(engine_queue(r.engine, s("other"), &(struct queue_view){0}) == ERR_NO_QUEUE);
    CHECK(enqueue_with_key(&r, "work") == id);
    topology_restart(&r);
    CHECK(enqueue_with_key(&r, "work") == id);
    rig_end(&r);
}

/* `to` names a queue or a topic. */
static bool is_duplicate(struct rig *r, struct publish to, const char *key) {
    const struct message_new m = {.idempotency_key = s(key), .delay_ms = -1, .ttl_ms = -1};
    struct enqueued done;
    to.messages = &m;
    to.count = 1;
    CHECK(engine_publish(r->engine, r->now, &to, &done) == OK);
    return done.duplicate;
}

static void declare_queue_and_topic(struct rig *r, const char *name) {
    declare(r, name, NULL);
    exchange(r, name, EXCHANGE_FANOUT);
    bind(r, name, name, "", NULL);
}

static void similar_keys_of_other_queues_and_topics_are_not_duplicates(void) {
    struct rig r;
    topology_begin(&r);
    unsigned duplicates = 0;
    for (char name[] = "a"; name[0] <= 'h'; name[0]++) {
        declare_queue_and_topic(&r, name);
        for (char key[] = "order-000-placed"; key[8] <= '9'; key[8]++) {
            duplicates += is_duplicate(&r, (struct publish){.queue = s(name)}, key);
            duplicates += is_duplicate(&r, (struct publish){.topic = s(name)}, key);
        }
    }
    CHECK_EQ(duplicates, 0);
    rig_end(&r);
}

/* Releases before 0.4 hashed keys differently. */
static void a_key_with_the_first_hash_is_found(void) {
    struct rig r;
    topology_begin(&r);
    declare_queue_and_topic(&r, "a");
    struct engine *e = r.engine;
    const struct record_message m = {
        .id = e->st.next_id,
        .queue = queue_by_name(&e->st, s("a"))->number,
        .created_at = r.now,
        .image = {.state = STATE_PENDING, .max_retries = 1, .updated_at = r.now},
        .idempotency_hash = legacy_key_hash(queue_by_name(&e->st, s("a"))->number, s("old")),
        .idempotency_until = r.now + 1000};
    log_frame_begin(e->log, message_bytes(&m) + topic_key_bytes());
    append_message(e, &m);
    append_key(e, &(struct record_topic_key){
                      legacy_key_hash(exchange_by_name(&e->st, s("a"))->number, s("old")), m.id,
                      r.now + 1000});
    log_frame_end(e->log);
    const struct publish targets[] = {{.queue = s("a")}, {.topic = s("a")}};
    for (size_t i = 0; i < 2; i++) {
        CHECK(is_duplicate(&r, targets[i], "old"));
        CHECK(!is_duplicate(&r, targets[i], "new"));
    }
    rig_end(&r);
}

int main(void) {
    RUN(gone_with_the_queue_it_went_to);
    RUN(outlives_a_queue_it_came_through);
    RUN(similar_keys_of_other_queues_and_topics_are_not_duplicates);
    RUN(a_key_with_the_first_hash_is_found);
    return check_done();
}
