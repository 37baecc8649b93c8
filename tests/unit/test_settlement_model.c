/* A seeded simulation of deferral, dead-letter leases, amendments, key locks, key states and transactions. The engine runs
 * with compaction on a disk that loses power, and is compared with a naive model after every step. */
#define RIG_CHECKPOINTS 2
#define RIG_SEGMENT_BYTES LOG_SEGMENT_BYTES_MIN
#include "topology_rig.h"

#include "base/rng.h"
#include "engine/key_locks.h"
#include "engine/letter_leases.h"
#include "engine/lookup.h"
#include "engine/salvage.h"
#include "engine/transaction.h"
#include "model/policy/servicebus_settings.h"
#include "sim/cold_cache.h"

enum { SEEDS = 5, STEPS = 1500, MESSAGES = 24, KEYS = 3, TRIES_MAX = 3, LEASE_MS = 5000 };
enum { PLAIN, KEYED, QUEUES };
static const char *const queues[QUEUES] = {"plain", "keyed"};
static const char *const keys[KEYS] = {"a", "b", "c"};

struct model_message {
    uint64_t id; /* 0 = unused */
    int queue, key;
    enum state state;
    bool is_deferred;
    uint32_t tries, lease, version;
    int64_t until; /* 0 = no lease */
};

struct model {
    struct model_message messages[MESSAGES];
    uint32_t key_states[KEYS]; /* versions; 0 = none */
    uint64_t next_id;
};

struct world {
    struct rig rig;
    struct rng rng;
    struct model model;
    struct key_lock locks[KEYS];
    bool is_locked[KEYS];
    uint32_t version;
};

static unsigned seen_before, seen_after; /* outcomes of a power loss during a transaction */

#define EACH(m, w)                                                                                 \
    for (struct model_message *m = (w)->model.messages; m < (w)->model.messages + MESSAGES; m++)

static unsigned pick(struct world *w, unsigned n) {
    return (unsigned)(rng_u64(&w->rng) % n);
}

/* A JSON object that identifies a version, large enough to keep compaction busy. */
#define TEXT_BYTES 3000
static struct span text_of(uint32_t version, char out[static TEXT_BYTES]) {
    return span_of(out, (size_t)snprintf(out, TEXT_BYTES, "{\"v\":\"%02000u\"}", version));
}

/* -- the comparison -------------------------------------------------------------------------- */

static bool message_matches(struct world *w, const struct model_message *m) {
    struct message_view v;
    char text[TEXT_BYTES];
    return engine_message(w->rig.engine, s(queues[m->queue]), m->id, &v) == OK &&
           v.state == m->state && v.is_deferred == m->is_deferred && v.tries == m->tries &&
           v.lease_expires_at == m->until && v.sequence == m->id &&
           span_equal(v.headers, text_of(m->version, text));
}

static bool peek_matches(struct world *w, int queue, bool is_letters) {
    struct peek p = {.count = LIMIT_BATCH, .is_letters = is_letters};
    uint64_t ids[LIMIT_BATCH];
    size_t n = 0, expected = 0, found = 0;
    cold_start(w->rig.log);
    while (!engine_peek(w->rig.engine, s(queues[queue]), &p, ids, &n)) {
        CHECK(p.is_uncached);
        cold_turn(w->rig.log);
    }
    log_prefetch_stop(w->rig.log);
    EACH(m, w) {
        if (!m->id || m->queue != queue || (m->state == STATE_DEAD) != is_letters)
            continue;
        expected++;
        for (size_t i = 0; i < n; i++)
            found += ids[i] == m->id && (i == 0 || ids[i - 1] < ids[i]);
    }
    return n == expected && found == expected;
}

static bool matches(struct world *w) {
    EACH(m, w) {
        if (m->id && !message_matches(w, m))
            return false;
    }
    for (int k = 0; k < KEYS; k++) {
        struct span state;
        char text[TEXT_BYTES];
        uint32_t version = w->model.key_states[k];
        bool exists = engine_key_state(w->rig.engine, s(queues[KEYED]), s(keys[k]), &state);
        if (exists != (version != 0) || (exists && !span_equal(state, text_of(version, text))))
            return false;
    }
    return peek_matches(w, PLAIN, false) && peek_matches(w, PLAIN, true) &&
           peek_matches(w, KEYED, false) && peek_matches(w, KEYED, true);
}

/* -- the model ------------------------------------------------------------------------------- */

static void model_fail(struct model_message *m) {
    m->until = 0;
    if (m->state == STATE_DEAD)
        return;
    m->state = m->tries >= TRIES_MAX ? STATE_DEAD : STATE_PENDING;
    m->is_deferred &= m->state != STATE_DEAD;
}

static void model_settle(struct world *w, struct model_message *m, enum settle_action action) {
    bool is_letter = m->state == STATE_DEAD;
    m->until = action == SETTLE_EXTEND ? w->rig.now + LEASE_MS : 0;
    if (action == SETTLE_SUCCEED) {
        m->id = 0;
    } else if (action == SETTLE_FAIL) {
        model_fail(m);
    } else if (action == SETTLE_REJECT) {
        m->state = STATE_DEAD;
        m->is_deferred = false;
    } else if (action != SETTLE_EXTEND) {
        m->is_deferred |= action == SETTLE_DEFER;
        m->tries -= action == SETTLE_RETURN && !is_letter;
        m->state = is_letter ? STATE_DEAD : STATE_PENDING;
    }
}

/* `key` -1: any. */
static struct model_message *model_first(struct world *w, int queue, int key, enum state state) {
    struct model_message *first = NULL;
    EACH(m, w) {
        bool is_free = !m->is_deferred && (state != STATE_DEAD || !m->until);
        if (m->id && m->queue == queue && (key < 0 || m->key == key) && m->state == state &&
            is_free && (!first || m->id < first->id))
            first = m;
    }
    return first;
}

static void model_lease(struct world *w, struct model_message *m, int64_t until) {
    m->lease = engine_claim_info(w->rig.engine, m->id).lease;
    m->until = until;
    m->tries += m->state != STATE_DEAD;
    m->state = m->state == STATE_DEAD ? STATE_DEAD : STATE_PROCESSING;
}

/* -- steps ----------------------------------------------------------------------------------- */

static struct model_message *any(struct world *w) {
    return &w->model.messages[pick(w, MESSAGES)];
}

static void step_claim(struct world *w, bool is_letter) {
    int queue = (int)pick(w, QUEUES), key = queue == KEYED && !is_letter ? (int)pick(w, KEYS) : -1;
    if (key >= 0 && !w->is_locked[key])
        return;
    struct model_message *m;
    while ((m = model_first(w, queue, key, is_letter ? STATE_DEAD : STATE_PENDING)) && !is_letter &&
           m->tries >= TRIES_MAX)
        m->state = STATE_DEAD;
    const struct claim claim = {.count = 1, .lock = key >= 0 ? &w->locks[key] : NULL};
    uint64_t id = 0;
    size_t n = 0;
    enum err e;
    cold_start(w->rig.log);
    do
        e = (is_letter ? engine_claim_letters : engine_claim)(w->rig.engine, w->rig.now,
                                                              s(queues[queue]), &claim, &id, &n);
    while (cold_repeats(w->rig.log, e));
    CHECK_EQ(e, OK);
    CHECK_EQ(id, m ? m->id : 0);
    if (m)
        model_lease(w, m, claim.lock ? claim.lock->until : w->rig.now + LEASE_MS);
}

static void step_claim_deferred(struct world *w) {
    struct model_message *m = any(w);
    uint64_t id;
    enum err e;
    cold_start(w->rig.log);
    do
        e = engine_claim_deferred(w->rig.engine, w->rig.now, s(queues[m->queue]),
                                  &(struct claim){.count = 1}, m->state == STATE_DEAD, &m->id, &id);
    while (cold_repeats(w->rig.log, e));
    CHECK_EQ(e, m->id && m->is_deferred && !m->until ? OK : ERR_NO_MESSAGE);
    if (e == OK)
        model_lease(w, m, w->rig.now + LEASE_MS);
}

static void step_operator(struct world *w) {
    struct model_message *m = any(w);
    const struct act act = {.actor = s("ann")};
    struct span queue = s(queues[m->queue]);
    if (m->id && m->state == STATE_PENDING) {
        CHECK(engine_hurry(w->rig.engine, w->rig.now, queue, m->id, &act) == OK);
        m->is_deferred = false;
    } else if (m->id && m->state == STATE_DEAD) {
        enum err e = engine_replay(w->rig.engine, w->rig.now, queue, m->id, true, false, &act);
        CHECK_EQ(e, m->until ? ERR_WRONG_STATE : OK);
        if (e == OK)
            *m = (struct model_message){m->id, m->queue, m->key, .version = m->version};
    }
}

struct plan {
    char texts[MESSAGES][TEXT_BYTES];
    struct message_new messages[MESSAGES];
    struct amendment amendments[MESSAGES];
    struct publish publishes[MESSAGES];
    struct queue_settle settles[MESSAGES];
    char state_text[TEXT_BYTES];
    struct key_state_change state;
    struct transaction transaction;
    bool is_refused;
};

static void plan_send(struct world *w, struct plan *p, struct model_message *m) {
    size_t i = (size_t)(m - w->model.messages);
    *m = (struct model_message){w->model.next_id++, (int)pick(w, QUEUES), (int)pick(w, KEYS),
                                .version = ++w->version};
    p->messages[i] = (struct message_new){.headers = text_of(m->version, p->texts[i]),
                                          .key = s(keys[m->key]),
                                          .delay_ms = -1,
                                          .ttl_ms = -1};
    p->publishes[p->transaction.publish_count++] =
        (struct publish){.queue = s(queues[m->queue]), .messages = &p->messages[i], .count = 1};
}

static void plan_settle(struct world *w, struct plan *p, struct model_message *m) {
    static const enum settle_action actions[] = {SETTLE_SUCCEED, SETTLE_FAIL,   SETTLE_RETURN,
                                                 SETTLE_EXTEND,  SETTLE_REJECT, SETTLE_DEFER};
    size_t i = (size_t)(m - w->model.messages);
    struct settle item = {.action = actions[pick(w, sizeof actions / sizeof *actions)],
                          .tried = WAS_BUFFERED,
                          .id = m->id,
                          .lease = m->lease,
                          .delay_ms = -1};
    if (item.action != SETTLE_EXTEND && pick(w, 3) == 0) {
        m->version = ++w->version;
        p->amendments[i] = (struct amendment){.headers = text_of(m->version, p->texts[i])};
        item.amendment = &p->amendments[i];
    }
    p->is_refused |= !m->until || (m->state == STATE_DEAD && item.action == SETTLE_REJECT);
    p->settles[p->transaction.settle_count++] = (struct queue_settle){s(queues[m->queue]), item};
    model_settle(w, m, item.action);
}

static void step_transaction(struct world *w) {
    static struct plan p;
    p.transaction = (struct transaction){.publishes = p.publishes, .settles = p.settles};
    p.is_refused = false;
    const struct model before = w->model;
    EACH(m, w) {
        if (!m->id && pick(w, 4) == 0)
            plan_send(w, &p, m);
        else if (m->id && m->lease && p.transaction.settle_count < 3 &&
                 pick(w, m->until ? 2 : 60) == 0)
            plan_settle(w, &p, m);
    }
    if (pick(w, 4) == 0) {
        unsigned key = pick(w, KEYS);
        w->model.key_states[key] = ++w->version;
        p.state = (struct key_state_change){.queue = s(queues[KEYED]),
                                            .key = s(keys[key]),
                                            .state = text_of(w->version, p.state_text)};
        p.transaction.states = &p.state;
        p.transaction.state_count = 1;
    }
    uint64_t frames = log_stats(w->rig.log).frames;
    enum err e = engine_commit(w->rig.engine, w->rig.now, &p.transaction);
    CHECK(p.is_refused ? e == ERR_STALE_LEASE || e == ERR_REFUSED : e == OK);
    CHECK(log_stats(w->rig.log).frames - frames <= (e == OK));
    if (e != OK)
        w->model = before;
}

static void ignore_wake(struct key_lock *lock) {
    (void)lock;
}

static void settle_key(struct world *w, int key, enum settle_action action) {
    EACH(m, w) {
        if (m->id && m->queue == KEYED && m->key == key && m->state == STATE_PROCESSING &&
            !m->is_deferred)
            model_settle(w, m, action);
    }
}

static void step_lock(struct world *w) {
    int key = (int)pick(w, KEYS);
    struct key_lock *lock = &w->locks[key];
    if (!w->is_locked[key]) {
        lock->wake = ignore_wake;
        enum err e =
            engine_key_lock(w->rig.engine, w->rig.now, s(queues[KEYED]), s(keys[key]), lock);
        CHECK_EQ(e, model_first(w, KEYED, key, STATE_PROCESSING) ? ERR_IN_USE : OK);
        w->is_locked[key] = e == OK;
    } else if (pick(w, 3) > 0) {
        CHECK(engine_key_renew(w->rig.engine, w->rig.now, lock) == OK);
        settle_key(w, key, SETTLE_EXTEND);
    } else {
        const struct settle outcome = {.action = pick(w, 2) ? SETTLE_FAIL : SETTLE_RETURN,
                                       .tried = WAS_BUFFERED,
                                       .delay_ms = -1};
        engine_key_unlock(w->rig.engine, w->rig.now, lock, &outcome);
        settle_key(w, key, outcome.action);
        w->is_locked[key] = false;
    }
}

static void step_key_state(struct world *w) {
    unsigned key = pick(w, KEYS);
    char text[TEXT_BYTES];
    uint32_t version = w->model.key_states[key] = pick(w, 4) ? ++w->version : 0;
    struct span state = text_of(version, text);
    CHECK(engine_key_state_put(w->rig.engine, w->rig.now, s(queues[KEYED]), s(keys[key]),
                               version ? &state : NULL) == OK);
}

static void step_time(struct world *w) {
    w->rig.now += pick(w, LEASE_MS / 2);
    while (engine_tick(w->rig.engine, w->rig.now) <= w->rig.now)
        rig_commit(&w->rig);
    EACH(m, w) {
        if (m->id && m->until && m->until <= w->rig.now)
            model_fail(m);
    }
    for (int key = 0; key < KEYS; key++) {
        if (!w->is_locked[key] || engine_key_is_held(w->rig.engine, w->rig.now, &w->locks[key]))
            continue;
        engine_key_unlock(w->rig.engine, w->rig.now, &w->locks[key], NULL);
        w->is_locked[key] = false;
    }
}

static void forget_letter_leases(struct model *model) {
    for (int i = 0; i < MESSAGES; i++)
        if (model->messages[i].state == STATE_DEAD)
            model->messages[i].until = model->messages[i].lease = 0;
}

/* The power fails while a transaction is written. */
static void step_power_loss(struct world *w) {
    struct rig *r = &w->rig;
    struct model before = w->model;
    step_transaction(w);
    crash_io_die_in(r->disk, 1 + pick(w, 3));
    if (log_batch_take(r->log) && log_batch_write(r->log) == OK)
        log_batch_done(r->log);
    rig_close(r);
    crash_io_restart(r->disk, true);
    rig_open(r);
    memset(w->is_locked, 0, sizeof w->is_locked);
    forget_letter_leases(&w->model);
    forget_letter_leases(&before);
    bool is_done = matches(w);
    seen_after += is_done;
    seen_before += !is_done;
    if (!is_done)
        w->model = before;
}

static void step(struct world *w) {
    unsigned n = pick(w, 100);
    if (n < 38)
        step_claim(w, n < 8);
    else if (n < 50)
        step_claim_deferred(w);
    else if (n < 70)
        step_transaction(w);
    else if (n < 82)
        step_lock(w);
    else if (n < 90)
        step_operator(w);
    else if (n < 93)
        step_key_state(w);
    else if (n < 98)
        step_time(w);
    else
        step_power_loss(w);
    rig_commit(&w->rig);
    (void)engine_clean(w->rig.engine);
    rig_commit(&w->rig);
    while (log_between_batches(w->rig.log))
        continue;
}

/* -- salvage of the undamaged log -------------------------------------------------------------- */

static bool salvage_read(void *ctx, uint64_t position, struct buf *out, struct log_record *ret) {
    struct log *log = ctx;
    *ret = (struct log_record){.position = position, .bytes = log_record_size(log, position)};
    ret->type = log_record_read(log, position, ret->bytes, out, &ret->meta, &ret->data);
    return true;
}

static bool salvage_flush(void *ctx) {
    (void)ctx;
    return true;
}

static enum err salvage_take(void *ctx, const struct log_record *r) {
    return salvage_record(ctx, r);
}

static void check_salvage(struct rig *r) {
    struct salvage *v = salvage_new(
        &(struct salvage_io){.ctx = r->log, .read = salvage_read, .flush = salvage_flush});
    const struct log_config config = {.io = &crash_io_table, .io_ctx = r->disk};
    struct log_findings findings;
    struct log_trouble error;
    CHECK(log_check(&config, &(struct log_reader){v, salvage_take}, &findings, &error) == OK);
    struct rig copy;
    rig_begin(&copy);
    CHECK(salvage_write(v, copy.engine, r->now));
    rig_restart(&copy);
    CHECK(engine_checksum(copy.engine) == engine_checksum(r->engine));
    rig_end(&copy);
    salvage_free(v);
}

/* -- runs ------------------------------------------------------------------------------------ */

static void create_queue(struct rig *r, int queue) {
    struct servicebus_settings settings = servicebus_settings_default();
    settings.lock_ms = LEASE_MS;
    settings.max_delivery_count = TRIES_MAX;
    settings.requires_session = queue == KEYED;
    struct policy policy = servicebus_policy_default();
    policy.keep_succeeded_max = 2;
    struct buf text;
    buf_init(&text, SIZE_MAX);
    servicebus_settings_write(&settings, &policy, (struct span){0}, &text);
    const struct span protocols = buf_span(&text);
    static const struct policy_texts no_texts;
    const struct queue_config config = {
        .policy = &policy, .texts = &no_texts, .protocols = &protocols};
    bool created;
    CHECK(engine_queue_configure(r->engine, r->now, s(queues[queue]), &config, &(struct act){0},
                                 &created) == OK);
    buf_release(&text);
}

static void run_seed(uint64_t seed) {
    static struct world w;
    w = (struct world){.model.next_id = 1};
    rng_seed(&w.rng, seed);
    rig_begin(&w.rig);
    crash_io_reseed(w.rig.disk, seed);
    create_queue(&w.rig, PLAIN);
    create_queue(&w.rig, KEYED);
    rig_commit(&w.rig);
    for (int i = 0; i < STEPS && !check_failed_in_case; i++) {
        char error[200] = "";
        step(&w);
        CHECK(matches(&w));
        CHECK(engine_verify(w.rig.engine, error, sizeof error));
        if (check_failed_in_case)
            printf("# seed %llu, step %d %s\n", (unsigned long long)seed, i, error);
    }
    CHECK(log_oldest(w.rig.log) > 1);
    rig_restart(&w.rig);
    check_salvage(&w.rig);
    rig_end(&w.rig);
}

static void the_engine_follows_the_model(void) {
    for (uint64_t seed = 1; seed <= SEEDS && !check_failed_in_case; seed++)
        run_seed(seed);
    CHECK(seen_before > 0 && seen_after > 0 && rig_checkpoint_starts > 0);
}

int main(void) {
    RUN(the_engine_follows_the_model);
    return check_done();
}
