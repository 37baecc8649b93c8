/* Messages share a few uids while they retry, die, move to a dead-letter queue, return, are edited and expire, through compaction,
 * checkpoints and crashes. The model is a list of all stored messages, which each lookup scans:
 *
 * I1 A uid names the newest stored message that has it, among those that were sent to the queue or are stored in it.
 * I2 The outcome is that of the message's last operation.
 * I3 A result is unchanged for as long as its message is stored.
 * I4 A watch is notified whenever the answer for its uid changes.
 * I5 A cancellation finds all unfinished messages among those of I1. */
#include "sim/uid_world.h"

#include "engine/store/context.h"
#include "engine/uids.h"
#include "model/uid.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define RETENTION_MS INT64_C(600000)
#define ITEMS_MAX 64
#define TICKS_MAX 10000
#define ACTIVE_STEP_SHARE 4 /* the other steps only advance checkpoints */

enum queue_kind { PLAIN, WITH_DLQ, DLQ, QUEUE_COUNT };
static const char *const QUEUES[QUEUE_COUNT] = {"plain", "with-dlq", "dlq"};

enum { UID_COUNT = 12, NO_UID = UID_COUNT };

struct item {
    uint64_t id;
    enum queue_kind home, stored_in;
    unsigned uid;
    enum state outcome;
    bool is_acknowledged;
    enum result_kind result_kind;
    size_t result_bytes;
};

struct answer {
    uint64_t id; /* 0 = not found */
    enum state outcome;
};

/* One world runs in a process. */
static struct {
    struct item items[ITEMS_MAX]; /* ascending by id */
    size_t count;
    struct uid_watch watch; /* of uid 0 in WITH_DLQ */
    struct answer watched;
    bool is_notified;
} model;

static const struct act OPERATOR = {0};

static unsigned random_below(struct world *w, unsigned n) {
    return (unsigned)rng_below(&w->rng, n);
}

/* -- content: each result is valid until the next call --------------------------------------- */

static struct span uid_text(unsigned uid) {
    static char text[16];
    (void)snprintf(text, sizeof text, "uid-%u", uid);
    return span_str(text);
}

static struct span headers_with(unsigned uid) {
    static char text[64];
    (void)snprintf(text, sizeof text, "{\"%s\":\"uid-%u\"}", uid == NO_UID ? "other" : UID_HEADER,
                   uid);
    return span_str(text);
}

static struct span filler(uint64_t id, size_t bytes) {
    static uint8_t text[LIMIT_RESULT];
    memset(text, 'a' + (int)(id % 26), bytes);
    return span_of(text, bytes);
}

/* -- the checks ------------------------------------------------------------------------------ */

static bool read_by_id(struct world *w, uint64_t id, struct message_view *ret) {
    for (enum queue_kind queue = 0; queue < QUEUE_COUNT; queue++)
        if (engine_message(w->engine, span_str(QUEUES[queue]), id, ret) == OK)
            return true;
    return false;
}

/* Retention and moves are the subject of other worlds, so the model takes them from the lookup by id. */
static void follow_engine(struct world *w) {
    size_t kept = 0;
    for (size_t k = 0; k < model.count; k++) {
        struct item item = model.items[k];
        struct message_view m;
        if (!read_by_id(w, item.id, &m))
            continue;
        item.stored_in = span_equal_str(m.queue, QUEUES[DLQ]) ? DLQ : item.home;
        if (m.state == STATE_DISCARDED)
            item.outcome = STATE_DISCARDED;
        engine_message_result(w->engine, &m);
        if (m.result.kind != item.result_kind ||
            !span_equal(m.result.text, filler(item.id, item.result_bytes)))
            world_fail(w, "I3: message %" PRIu64 " has another result", item.id);
        model.items[kept++] = item;
    }
    model.count = kept;
}

static bool has_address(const struct item *i, enum queue_kind queue, unsigned uid) {
    return i->uid == uid && (i->home == queue || i->stored_in == queue);
}

static struct answer expected_answer(enum queue_kind queue, unsigned uid) {
    struct answer newest = {0};
    for (const struct item *i = model.items; i < model.items + model.count; i++)
        if (has_address(i, queue, uid))
            newest = (struct answer){i->id, i->outcome};
    return newest;
}

static void check_lookup(struct world *w, enum queue_kind queue, unsigned uid) {
    const struct answer expected = expected_answer(queue, uid);
    struct uid_match match = {0};
    const enum err err = engine_uid_find(w->engine, span_str(QUEUES[queue]), uid_text(uid), &match);
    if (err != (expected.id != 0 ? OK : ERR_NO_MESSAGE) || match.id != expected.id)
        world_fail(w, "I1: uid %u of %s names %" PRIu64 " instead of %" PRIu64, uid, QUEUES[queue],
                   match.id, expected.id);
    if (err == OK && match.outcome != expected.outcome)
        world_fail(w, "I2: message %" PRIu64 " is %s instead of %s", match.id,
                   state_name(match.outcome), state_name(expected.outcome));
}

static void check_unfinished(struct world *w, enum queue_kind queue, unsigned uid) {
    struct uid_matches found;
    if (!engine_uid_find_unfinished(w->engine, span_str(QUEUES[queue]), uid_text(uid), &found))
        world_fail(w, "I5: uid %u of %s has too many messages", uid, QUEUES[queue]);
    size_t count = 0;
    for (const struct item *i = model.items; i < model.items + model.count; i++) {
        if (!has_address(i, queue, uid) || i->outcome != STATE_PENDING)
            continue;
        if (count == found.count || found.items[count].id != i->id ||
            !found.items[count].is_waiting)
            world_fail(w, "I5: a cancellation would miss message %" PRIu64, i->id);
        count++;
    }
    if (count < found.count)
        world_fail(w, "I5: a cancellation would include message %" PRIu64, found.items[count].id);
}

static void check(struct world *w) {
    follow_engine(w);
    for (enum queue_kind queue = 0; queue < QUEUE_COUNT; queue++)
        for (unsigned uid = 0; uid < UID_COUNT; uid++) {
            check_lookup(w, queue, uid);
            check_unfinished(w, queue, uid);
        }
    const struct answer now = expected_answer(WITH_DLQ, 0);
    if ((now.id != model.watched.id || now.outcome != model.watched.outcome) && !model.is_notified)
        world_fail(w, "I4: the answer changed without a notification");
    model.watched = now;
    model.is_notified = false;
}

/* -- the watch ------------------------------------------------------------------------------- */

static void on_changed(struct uid_watch *watch) {
    (void)watch;
    model.is_notified = true;
}

static void start(struct world *w, uint64_t end) {
    (void)end;
    model.watch.changed = on_changed;
    engine_uid_watch(w->engine,
                     span_str(QUEUES[w->control == CONTROL_WATCH_MISPLACED ? PLAIN : WITH_DLQ]),
                     uid_text(0), &model.watch);
}

static void stop(struct world *w) {
    engine_uid_unwatch(w->engine, &model.watch);
}

/* -- steps ----------------------------------------------------------------------------------- */

/* NULL if the random choice has another outcome. */
static struct item *pick(struct world *w, enum state outcome) {
    struct item *i = &model.items[random_below(w, ITEMS_MAX)];
    return i < model.items + model.count && i->outcome == outcome ? i : NULL;
}

static void add_item(struct world *w, uint64_t id, enum queue_kind home, unsigned uid) {
    world_note(w, "added %" PRIu64 " with uid %u to %s", id, uid, QUEUES[home]);
    model.items[model.count++] =
        (struct item){.id = id, .home = home, .uid = uid, .outcome = STATE_PENDING};
}

static void enqueue(struct world *w) {
    if (model.count == ITEMS_MAX)
        return;
    const enum queue_kind queue = random_below(w, 2) ? PLAIN : WITH_DLQ;
    const unsigned uid = random_below(w, UID_COUNT + 1);
    const struct message_new m = {.payload = filler(0, random_below(w, 8000)),
                                  .headers = headers_with(uid),
                                  .max_retries = UINT8_MAX,
                                  .delay_ms = -1,
                                  .ttl_ms = -1};
    struct enqueued done;
    world_expect_ok(w, "enqueue",
                    engine_enqueue(w->engine, w->now, span_str(QUEUES[queue]), &m, 1, &done));
    add_item(w, done.id, queue, uid);
}

/* NULL if the queue delivers nothing. */
static struct item *claim(struct world *w, enum queue_kind queue) {
    const struct claim one = {.count = 1, .bytes_max = SIZE_MAX};
    uint64_t id;
    size_t n;
    world_expect_ok(w, "claim",
                    engine_claim(w->engine, w->now, span_str(QUEUES[queue]), &one, &id, &n));
    for (struct item *i = model.items; n > 0 && i < model.items + model.count; i++)
        if (i->id == id)
            return i;
    return NULL;
}

static void settle(struct world *w, const struct item *i, struct settle item) {
    item.id = i->id;
    item.delay_ms = -1;
    enum err result;
    world_note(w, "settling %" PRIu64 " with action %d", i->id, item.action);
    world_expect_ok(
        w, "settle",
        engine_settle(w->engine, w->now, span_str(QUEUES[i->stored_in]), &item, 1, &result));
    world_expect_ok(w, "settle", result);
}

static bool is_superseded_in(const struct item *i, enum queue_kind queue) {
    const uint64_t newest = i->uid != NO_UID ? expected_answer(queue, i->uid).id : i->id;
    for (const struct item *k = i + 1; k < model.items + model.count; k++)
        if (k->id == newest)
            return !k->is_acknowledged;
    return false;
}

/* In the dead-letter queue, a success does not change the producer's outcome. */
static void succeed(struct world *w) {
    struct item *i = claim(w, random_below(w, QUEUE_COUNT));
    if (i == NULL)
        return;
    i->outcome = i->stored_in == DLQ ? STATE_DEAD : STATE_SUCCEEDED;
    i->result_kind = random_below(w, RESULT_TOO_LARGE + 1);
    if (i->result_kind == RESULT_STORED)
        i->result_bytes = random_below(w, 4) ? random_below(w, 100) : LIMIT_RESULT;
    struct settle success = {.action = SETTLE_SUCCEED};
    if (w->control != CONTROL_RESULT_OMITTED)
        success.result = (struct job_result){i->result_kind, filler(i->id, i->result_bytes)};
    settle(w, i, success);
    i->is_acknowledged = true;
    if (i->result_kind == RESULT_NONE &&
        (is_superseded_in(i, i->home) || is_superseded_in(i, i->stored_in)))
        i->result_kind = RESULT_SUPERSEDED;
}

static void fail(struct world *w) {
    struct item *i = claim(w, random_below(w, 2) ? PLAIN : WITH_DLQ);
    if (i == NULL)
        return;
    const bool is_permanent = random_below(w, 2);
    settle(w, i,
           (struct settle){
               .action = SETTLE_FAIL, .permanent = is_permanent, .error = span_str("down")});
    if (is_permanent)
        i->outcome = STATE_DEAD;
}

static void cancel(struct world *w) {
    struct item *i = pick(w, STATE_PENDING);
    if (i == NULL)
        return;
    world_note(w, "cancelling %" PRIu64, i->id);
    world_expect_ok(w, "cancel",
                    engine_cancel(w->engine, w->now, span_str(QUEUES[i->stored_in]), i->id,
                                  DISCARD_TEST, &OPERATOR));
    i->outcome = STATE_DISCARDED;
}

/* A letter that a consumer has acknowledged cannot be sent again. */
static struct item *pick_letter(struct world *w) {
    struct item *i = pick(w, STATE_DEAD);
    return i != NULL && !i->is_acknowledged ? i : NULL;
}

static void replay(struct world *w) {
    struct item *i = pick_letter(w);
    if (i == NULL)
        return;
    world_note(w, "replaying %" PRIu64, i->id);
    world_expect_ok(w, "replay",
                    engine_replay(w->engine, w->now, span_str(QUEUES[i->stored_in]), i->id, true,
                                  false, &OPERATOR));
    i->outcome = STATE_PENDING;
}

static void edit(struct world *w) {
    const struct item *i = pick_letter(w);
    if (i == NULL || model.count == ITEMS_MAX)
        return;
    const bool has_headers = random_below(w, 2);
    const unsigned uid = has_headers ? random_below(w, UID_COUNT + 1) : i->uid;
    const struct edit change = {.has_payload = true,
                                .payload = span_str("edited"),
                                .has_headers = has_headers,
                                .headers = headers_with(uid),
                                .force = true};
    uint64_t id;
    world_note(w, "editing %" PRIu64, i->id);
    world_expect_ok(w, "edit",
                    engine_edit(w->engine, w->now, span_str(QUEUES[i->stored_in]), i->id, &change,
                                &OPERATOR, &id));
    add_item(w, id, i->home, uid);
    if (w->control == CONTROL_UID_DROPPED)
        uids_remove(&w->engine->st, id);
}

static void run_timers(struct world *w) {
    for (int ticks = 0; engine_tick(w->engine, w->now) <= w->now; ticks++) {
        if (ticks == TICKS_MAX)
            world_fail(w, "the timers never come to rest");
        world_commit_safely(w);
    }
}

/* Discarded messages stay for a day, and would otherwise fill the model. */
static void pass_time(struct world *w) {
    w->now += random_below(w, 40) ? random_below(w, RETENTION_MS / 5) : LIMIT_UNDISCARD_MS;
    run_timers(w);
}

static void crash(struct world *w) {
    world_crash(w, random_below(w, 2));
}

/* -- the world ------------------------------------------------------------------------------- */

static void step(struct world *w) {
    static const struct weighted_step steps[] = {
        {60, enqueue}, {40, succeed},   {40, fail},        {10, cancel},      {30, replay},
        {20, edit},    {10, pass_time}, {20, world_clean}, {4, world_verify}, {2, crash}};
    const struct weighted_step *chosen =
        world_choose_step(w, steps, sizeof steps / sizeof *steps, ACTIVE_STEP_SHARE);
    if (chosen == NULL)
        return;
    chosen->run(w);
    if (!world_commit(w))
        world_fail(w, "the disk is full");
    check(w);
}

static void begin(struct world *w) {
    world_commit_safely(w);
    log_look_for_room(w->log);
    world_commit_safely(w);
    for (enum queue_kind queue = QUEUE_COUNT; queue-- > 0;) { /* the target first */
        struct policy policy = policy_default();
        policy.keep_dead_ms = policy.keep_succeeded_ms = RETENTION_MS;
        const struct policy_texts texts = {.target =
                                               span_str(queue == WITH_DLQ ? QUEUES[DLQ] : "")};
        bool is_new;
        world_expect_ok(w, "create",
                        engine_queue_put(w->engine, w->now, span_str(QUEUES[queue]), &policy,
                                         &texts, &OPERATOR, &is_new));
    }
    world_commit_safely(w);
    start(w, 0);
}

/* The index must end empty. */
static void drain(struct world *w) {
    for (int round = 0; model.count > 0; round++) {
        if (round == TICKS_MAX)
            world_fail(w, "message %" PRIu64 " stays", model.items->id);
        succeed(w);
        w->now += LIMIT_UNDISCARD_MS;
        run_timers(w);
        world_commit_safely(w);
        check(w);
    }
    if (w->engine->st.uids.by_id.count > 0 || w->engine->st.uids.by_address.count > 0)
        world_fail(w, "I1: the index has entries without a message");
    stop(w);
}

static void end(struct world *w) {
    (void)w;
}

const struct world_kind world_of_uids = {
    .name = "uids",
    .begin = begin,
    .release = end,
    .before_crash = stop,
    .survive = start,
    .step = step,
    .settle_all = drain,
};
