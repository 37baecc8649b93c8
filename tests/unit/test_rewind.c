/* A seeded simulation of the policy members `rewind` and `dead_letter_topic`: random operations, restarts
 * and expiring leases, compared with a naive model after every step. */
#include "base/rng.h"
#include "engine/topics.h"
#include "engine_rig.h"

enum { SEEDS = 10, STEPS = 400, MESSAGES = 80, KEYS = 3, LEASE_MS = 25, LONG_LEASE_MS = 3600000 };

struct modeled {
    uint64_t id;
    unsigned key, failures, deliveries;
    enum state state; /* STATE_DEAD: it moved to the topic's subscribers */
    bool is_provisional, is_excused;
    int64_t until;
};

static struct rig rig;
static struct rng rng;
static struct modeled model[MESSAGES];
static size_t count;
static struct { unsigned provisional, rewound, forgotten, renewed, moved; } seen;

static const struct act act;
static const char *const dead_queues[] = {"dead-1", "dead-2"};
#define QUEUE span_str("orders")

/* -- the model ------------------------------------------------------------------------------- */

static bool is_unfinished(const struct modeled *m) {
    return m->state == STATE_PENDING || m->state == STATE_PROCESSING;
}

/* The next unfinished message of the same key in that direction, or NULL. */
static struct modeled *neighbor(const struct modeled *m, int direction) {
    for (ptrdiff_t i = m - model + direction; i >= 0 && i < (ptrdiff_t)count; i += direction)
        if (model[i].key == m->key && is_unfinished(&model[i]))
            return &model[i];
    return NULL;
}

static bool is_processing(const struct modeled *m) {
    return m != NULL && m->state == STATE_PROCESSING;
}

static void leave_processing(struct modeled *m, enum state state) {
    m->state = state;
    m->is_provisional = m->is_excused = false;
}

static void model_succeed(struct modeled *m) {
    if (is_processing(neighbor(m, -1))) {
        seen.provisional++;
        m->is_provisional = m->is_excused = true;
        m->until = rig.now + LEASE_MS;
        return;
    }
    do
        leave_processing(m, STATE_SUCCEEDED);
    while ((m = neighbor(m, 1)) != NULL && m->is_provisional);
}

static void model_give_back(struct modeled *m, enum state state, bool is_failure) {
    m->failures += is_failure;
    seen.moved += state == STATE_DEAD;
    leave_processing(m, state);
    while (is_processing(m = neighbor(m, 1))) {
        seen.rewound += m->is_provisional;
        leave_processing(m, STATE_PENDING);
    }
}

static struct modeled *expiring_at(int64_t at) {
    for (size_t i = 0; i < count; i++)
        if (is_processing(&model[i]) && model[i].until == at)
            return &model[i];
    return NULL;
}

static void compare(void) {
    uint64_t dead = 0;
    for (const struct modeled *m = model; m < model + count; m++) {
        struct message_view v = {0};
        enum err e = engine_message(rig.engine, QUEUE, m->id, &v);
        dead += m->state == STATE_DEAD;
        CHECK(m->state == STATE_DEAD
                  ? e == ERR_NO_MESSAGE
                  : e == OK && v.state == m->state && v.retry_count == m->failures);
    }
    for (size_t i = 0; i < 2; i++) {
        struct queue_view q;
        CHECK(engine_queue(rig.engine, span_str(dead_queues[i]), &q) == OK &&
              q.count[STATE_PENDING] == dead && q.moved_letters == (i == 0 ? dead : 0));
    }
    char text[200];
    CHECK(engine_verify(rig.engine, text, sizeof text));
}

/* -- steps ----------------------------------------------------------------------------------- */

static void enqueue(void) {
    if (count == MESSAGES)
        return;
    unsigned key = (unsigned)rng_below(&rng, KEYS);
    const struct message_new m = {.key = span_of(&"abc"[key], 1), .delay_ms = -1, .ttl_ms = -1};
    struct enqueued result;
    CHECK(engine_enqueue(rig.engine, rig.now, QUEUE, &m, 1, &result) == OK);
    model[count++] = (struct modeled){.id = result.id, .key = key};
}

static struct modeled *by_id(uint64_t id) {
    size_t i = 0;
    while (i < count - 1 && model[i].id != id)
        i++;
    return &model[i];
}

/* A claim takes the head of a key, and may continue with the following messages. */
static size_t claim(void) {
    const struct claim c = {.count = 1 + rng_below(&rng, 8),
                            .bytes_max = SIZE_MAX,
                            .lease_ms = LONG_LEASE_MS,
                            .is_one_per_key = rng_below(&rng, 5) == 0};
    bool has_ready = false;
    for (size_t i = 0; i < count; i++)
        has_ready |= model[i].state == STATE_PENDING && neighbor(&model[i], -1) == NULL;
    uint64_t ids[8];
    size_t n;
    CHECK(engine_claim(rig.engine, rig.now, QUEUE, &c, ids, &n) == OK && (n > 0) == has_ready);
    for (size_t i = 0; i < n; i++) {
        struct modeled *m = by_id(ids[i]);
        const struct modeled *before = neighbor(m, -1);
        CHECK(m->state == STATE_PENDING);
        CHECK(before == NULL || (!c.is_one_per_key && i > 0 && before->id == ids[i - 1]));
        m->state = STATE_PROCESSING;
        m->deliveries++;
        m->until = rig.now + LONG_LEASE_MS;
    }
    return n;
}

/* Returns true if the engine had to accept it. */
static bool settle(const struct modeled *m, struct settle item) {
    item.id = m->id;
    item.lease = m->deliveries;
    enum err result;
    bool is_valid = is_processing(m) && !m->is_provisional;
    CHECK(engine_settle(rig.engine, rig.now, QUEUE, &item, 1, &result) == OK &&
          (result == OK) == is_valid);
    return is_valid;
}

static void settle_any(void) {
    struct modeled *m = count > 0 ? &model[rng_below(&rng, count)] : NULL;
    for (int tries = 0; m != NULL && !is_processing(m) && tries < 20; tries++)
        m = &model[rng_below(&rng, count)];
    if (m == NULL || m->deliveries == 0)
        return;
    uint64_t choice = rng_below(&rng, 12);
    if (choice < 8 &&
        settle(m, (struct settle){.action = SETTLE_SUCCEED, .is_late = choice == 0})) {
        model_succeed(m);
    } else if (choice == 8 && settle(m, (struct settle){.action = SETTLE_RELEASE})) {
        model_give_back(m, STATE_PENDING, false);
    } else if (choice == 9 && !expiring_at(rig.now + 3) &&
               settle(m, (struct settle){.action = SETTLE_EXTEND, .lease_ms = 3})) {
        m->until = rig.now + 3;
        m->is_excused = false;
    } else if (choice > 9 &&
               settle(m, (struct settle){.action = SETTLE_FAIL, .permanent = choice == 11})) {
        model_give_back(m, choice == 11 ? STATE_DEAD : STATE_PENDING, true);
    }
}

static void restart(void) {
    rig_restart(&rig);
    for (size_t i = 0; i < count; i++) {
        seen.forgotten += model[i].is_provisional;
        model[i].is_provisional = false;
    }
}

/* One event per millisecond, so that no two leases expire together. */
static void step(void) {
    struct modeled *expired = expiring_at(++rig.now);
    uint64_t choice = rng_below(&rng, 100);
    (void)engine_tick(rig.engine, rig.now);
    if (expired != NULL && expired->is_provisional) {
        seen.renewed++;
        model_succeed(expired);
    } else if (expired != NULL) {
        model_give_back(expired, STATE_PENDING, !expired->is_excused);
    } else if (choice < 30) {
        enqueue();
    } else if (choice < 50) {
        (void)claim();
    } else if (choice < 99) {
        settle_any();
    } else {
        restart();
    }
    rig_commit(&rig);
    compare();
}

static void begin(void) {
    rig_begin(&rig);
    count = 0;
    while (engine_begin(rig.engine, rig.now))
        continue;
    struct policy policy = policy_default();
    policy.order = ORDER_BATCH;
    policy.max_retries = LIMIT_POLICY_RETRIES;
    policy.lease_ms = LEASE_MS;
    policy.backoff.base_ms = 0;
    const struct policy_texts texts = {
        .extensions = span_str("{\"dead_letter_topic\":\"amq.fanout\",\"rewind\":true}")};
    bool existed;
    CHECK(engine_queue_put(rig.engine, rig.now, QUEUE, &policy, &texts, &act, &existed) == OK);
    for (size_t i = 0; i < 2; i++) {
        const struct subscription s = {
            .topic = span_str("amq.fanout"), .queue = span_str(dead_queues[i]), .key_count = 1};
        CHECK(engine_subscribe(rig.engine, rig.now, &s, &act, &existed) == OK);
    }
}

static void every_message_completes(void) {
    do {
        for (struct modeled *m = model; m < model + count; m++)
            if (is_processing(m) && settle(m, (struct settle){.action = SETTLE_SUCCEED}))
                model_succeed(m);
    } while (claim() > 0);
    compare();
    for (size_t i = 0; i < count; i++)
        CHECK(!is_unfinished(&model[i]));
}

static void the_engine_follows_the_model(void) {
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        rng_seed(&rng, seed);
        begin();
        for (int i = 0; i < STEPS; i++)
            step();
        every_message_completes();
        rig_end(&rig);
    }
    CHECK(seen.provisional && seen.rewound && seen.forgotten && seen.renewed && seen.moved);
}

int main(void) {
    RUN(the_engine_follows_the_model);
    return check_done();
}
