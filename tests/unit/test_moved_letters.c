/* Letters that their queue sent on to another one: listed, acted on and consumed there. */
#define RIG_CHECKPOINTS 20
#include "topology_rig.h"

#include "engine/store/context.h"

#define TO(queue) "\"x-dead-letter-exchange\":\"\",\"x-dead-letter-routing-key\":\"" queue "\""

static const struct act ann = {.actor = {(const uint8_t *)"ann", 3}};

/* Rejected messages of "work" go to "dlq". */
static void begin(struct rig *r) {
    topology_begin(r);
    declare(r, "work", "{" TO("dlq") "}");
    declare(r, "dlq", NULL);
}

static uint64_t die(struct rig *r, const char *queue, const char *class, const char *error) {
    uint64_t id = hold(r, queue);
    settle_with(r, queue, id, SETTLE_REJECT, class, error);
    return id;
}

static uint64_t send_and_die(struct rig *r, const char *class, const char *error) {
    publish(r, "", "work");
    return die(r, "work", class, error);
}

static size_t letters(struct rig *r, const char *queue, const char *filter) {
    uint64_t ids[100];
    struct filter *f = filter ? rig_filter(r, filter) : NULL;
    size_t n =
        rig_letters(r, (struct letter_query){.queue = s(queue), .filter = f, .limit = 3}, ids, 100);
    filter_free(f);
    return n;
}

struct seen_groups {
    size_t n;
    uint64_t count, open, total;
};

static void see_group(void *ctx, const struct group_view *g) {
    struct seen_groups *seen = ctx;
    seen->n++;
    seen->count += g->count;
    seen->open += g->open;
    seen->total += g->total;
}

static struct seen_groups groups(struct rig *r, const char *queue) {
    struct seen_groups seen = {0};
    uint64_t total;
    engine_groups(r->engine, r->now, &(struct group_query){.queue = s(queue), .limit = 100},
                  see_group, &seen, &total);
    return seen;
}

static uint32_t start(struct rig *r, struct job_new job) {
    uint32_t number;
    job.act = ann;
    job.stop_if_ppm = STOP_NEVER;
    CHECK(engine_job_start(r->engine, r->now, &job, &number) == OK);
    return number;
}

static void tick(struct rig *r) {
    while (engine_tick(r->engine, r->now) <= r->now)
        rig_commit(r);
}

static struct job_view job(struct rig *r, uint32_t number) {
    struct job_view v = {0};
    CHECK(engine_job(r->engine, r->now, number, &v) == OK);
    CHECK(job_counts_hold(&v.counts));
    return v;
}

static void keeps_its_cause(void) {
    struct rig r;
    begin(&r);
    uint64_t id = send_and_die(&r, "Timeout", "no answer in 5 s");
    send_and_die(&r, "Timeout", "no answer in 6 s");
    send_and_die(&r, "Refused", "no");
    for (int round = 0; round < 2; round++) {
        struct seen_groups seen = groups(&r, "dlq");
        CHECK(seen.n == 2 && seen.count == 3 && seen.open == 0 && seen.total == 3);
        CHECK(groups(&r, "work").n == groups(&r, "dlq").n);
        CHECK(letters(&r, "dlq", NULL) == 3 && letters(&r, NULL, "error:Timeout") == 2);
        CHECK(letters(&r, "dlq", "reason:rejected -message:*5*") == 2 &&
              letters(&r, "work", NULL) == letters(&r, "dlq", NULL));
        struct message_view m = message(&r, "dlq", id);
        CHECK(m.is_letter && m.state == STATE_PENDING && m.reason == REASON_REJECTED);
        CHECK(m.died_at == r.now && m.dead_seq == 1 && m.group_key && !m.dead_expires_at);
        CHECK(span_equal_str(m.error_class, "Timeout") && span_equal_str(m.origin, "work"));
        struct queue_view v = view(&r, "dlq");
        CHECK(v.count[STATE_PENDING] == 3 && v.ready == 3 && v.count[STATE_DEAD] == 0);
        CHECK(v.moved_letters == 3 && v.groups == 2 && v.deaths == 0);
        CHECK(v.oldest_death_at == r.now && !v.soonest_expiry);
        topology_restart(&r);
    }
    rig_end(&r);
}

/* Whoever claims it has it alone; given back, it is a letter again. */
static void is_consumed_like_any_message(void) {
    struct rig r;
    begin(&r);
    uint64_t id = send_and_die(&r, "Timeout", "late"), copy;
    CHECK(hold(&r, "dlq") == id);
    for (int round = 0; round < 2; round++) {
        CHECK(letters(&r, "dlq", NULL) == 0 && view(&r, "dlq").moved_letters == 0);
        struct seen_groups seen = groups(&r, "dlq");
        CHECK(seen.n == 1 && seen.count == 0 && seen.open == 1);
        CHECK(engine_replay(r.engine, r.now, s("dlq"), id, true, false, &ann) == ERR_WRONG_STATE);
        CHECK(engine_discard(r.engine, r.now, s("dlq"), id, DISCARD_TEST, &ann) == ERR_WRONG_STATE);
        CHECK(engine_edit(r.engine, r.now, s("dlq"), id, &(struct edit){0}, &ann, &copy) ==
              ERR_WRONG_STATE);
        uint32_t number = start(&r, (struct job_new){.kind = JOB_REDRIVE, .queue = s("dlq")});
        tick(&r);
        CHECK(job(&r, number).counts.selected == 0);
        rig_restart(&r);
    }
    settle_with(&r, "dlq", id, SETTLE_RETURN, NULL, NULL);
    CHECK(letters(&r, "dlq", "error:Timeout") == 1 && view(&r, "dlq").moved_letters == 1);
    CHECK(hold(&r, "dlq") == id);
    settle_with(&r, "dlq", id, SETTLE_SUCCEED, NULL, NULL);
    CHECK(groups(&r, "dlq").n == 0 && view(&r, "dlq").ledger.succeeded == 1);
    topology_restart(&r);
    rig_end(&r);
}

/* What a job wants to send may still be claimed; what it sent may not. */
static void goes_one_way(void) {
    struct rig r;
    begin(&r);
    uint64_t ids[3];
    for (int i = 0; i < 3; i++)
        ids[i] = send_and_die(&r, "Timeout", "late");
    uint32_t number =
        start(&r, (struct job_new){.kind = JOB_REDRIVE, .queue = s("dlq"), .rate_milli = 1000});
    CHECK(job(&r, number).counts.remaining == 3);
    tick(&r);
    CHECK(job(&r, number).counts.open == 1 && ready(&r, "work") == 1);
    CHECK(hold(&r, "dlq") == ids[1]);
    rig_restart(&r);
    struct job_view v = job(&r, number);
    CHECK(v.counts.remaining == 1 && v.counts.skipped[SKIP_TAKEN] == 1);
    tick(&r);
    r.now += 5000;
    tick(&r);
    v = job(&r, number);
    CHECK(v.counts.remaining == 0 && v.counts.open == 2 && v.sent == 2);
    CHECK(hold(&r, "dlq") == 0 && ready(&r, "work") == 2);
    /* Given back, it is in no job, and the next may have it. */
    settle_with(&r, "dlq", ids[1], SETTLE_RETURN, NULL, NULL);
    CHECK(letters(&r, "dlq", NULL) == 1);
    for (int i = 0; i < 2; i++)
        settle_with(&r, "work", hold(&r, "work"), SETTLE_SUCCEED, NULL, NULL);
    tick(&r);
    CHECK(job(&r, number).state == JOB_DONE && job(&r, number).counts.succeeded == 2);
    rig_end(&r);
}

/* Back to the queue that it came to first, or to a named one; or it stays, when that is gone. */
static void goes_home(void) {
    struct rig r;
    begin(&r);
    declare(&r, "other", "{" TO("dlq") "}");
    declare(&r, "third", NULL);
    uint64_t id = send_and_die(&r, "Timeout", "late");
    publish(&r, "", "other");
    uint64_t lost = die(&r, "other", NULL, NULL);
    uint32_t number = start(&r, (struct job_new){.kind = JOB_REDRIVE, .queue = s("dlq")});
    tick(&r);
    CHECK(job(&r, number).counts.open == 2 && !job(&r, number).warnings.has_no_worker);
    CHECK(first_id(&r, "work", STATE_PENDING) == id &&
          first_id(&r, "other", STATE_PENDING) == lost);
    struct message_view m = message(&r, "work", id);
    CHECK(!m.is_letter && !m.origin.n && m.redrive_count == 1 && letters(&r, NULL, NULL) == 0);
    topology_restart(&r);
    /* It dies again: a letter again. */
    CHECK(die(&r, "work", "Timeout", "late again") == id && die(&r, "other", NULL, NULL) == lost);
    CHECK(letters(&r, "dlq", "redrives:1") == 2 && job(&r, number).counts.died_again == 2);
    CHECK(engine_queue_delete(r.engine, r.now, s("other"), true, &ann) == OK);
    tick(&r);
    number = start(&r, (struct job_new){.kind = JOB_REDRIVE, .queue = s("dlq")});
    tick(&r);
    struct job_view v = job(&r, number);
    CHECK(v.counts.open == 1 && v.counts.skipped[SKIP_HOMELESS] == 1 && v.state == JOB_RUNNING);
    CHECK(engine_replay(r.engine, r.now, s("dlq"), lost, false, false, &ann) == ERR_NO_HOME);
    CHECK(letters(&r, "dlq", NULL) == 1);
    start(&r, (struct job_new){.kind = JOB_REDRIVE, .queue = s("dlq"), .to = s("third")});
    tick(&r);
    CHECK(ready(&r, "third") == 1 && ready(&r, "dlq") == 0 && letters(&r, NULL, NULL) == 0);
    topology_restart(&r);
    rig_end(&r);
}

static void one_at_a_time(void) {
    struct rig r;
    begin(&r);
    uint64_t replayed = send_and_die(&r, "A", "a"), edited = send_and_die(&r, "B", "b"),
             discarded = send_and_die(&r, "C", "c"), copy;
    CHECK(engine_replay(r.engine, r.now, s("dlq"), replayed, false, true, &ann) == OK);
    CHECK(hold(&r, "work") == replayed);
    CHECK(message(&r, "work", replayed).redrive_count == 1);
    const struct edit edit = {.has_payload = true, .payload = s("better")};
    CHECK(engine_edit(r.engine, r.now, s("dlq"), edited, &edit, &ann, &copy) == OK);
    CHECK(hold(&r, "work") == copy && span_equal_str(message(&r, "work", copy).payload, "better"));
    CHECK(letters(&r, "dlq", "edited:yes") == 1);
    CHECK(engine_discard(r.engine, r.now, s("dlq"), discarded, DISCARD_TEST, &ann) == OK);
    CHECK(letters(&r, "dlq", NULL) == 1 && view(&r, "dlq").ledger.discarded == 1);
    topology_restart(&r);
    CHECK(engine_undiscard(r.engine, r.now, s("dlq"), discarded, &ann) == OK);
    struct message_view m = message(&r, "dlq", discarded);
    CHECK(m.state == STATE_PENDING && m.is_letter && letters(&r, "dlq", "error:C") == 1);
    topology_restart(&r);
    start(&r, (struct job_new){.kind = JOB_DISCARD, .queue = s("dlq"), .why = DISCARD_TEST});
    tick(&r);
    CHECK(ready(&r, "dlq") == 0 && view(&r, "dlq").count[STATE_DISCARDED] == 2);
    send_and_die(&r, "D", "d");
    start(&r, (struct job_new){.kind = JOB_PURGE, .queue = s("dlq")});
    tick(&r);
    CHECK(ready(&r, "dlq") == 0 && groups(&r, "dlq").n == 0);
    topology_restart(&r);
    rig_end(&r);
}

/* A message that waits for its next try, and comes back for it, is no letter on the way. */
static void detours_make_no_letters(void) {
    struct rig r;
    topology_begin(&r);
    declare(&r, "first", "{\"x-message-ttl\":5," TO("work") "}");
    declare(&r, "work", "{" TO("wait") "}");
    declare(&r, "wait", "{\"x-message-ttl\":10," TO("work") "}");
    publish(&r, "", "first");
    r.now += 5;
    tick(&r);
    for (int i = 0; i < 20; i++) { /* longer than its trail */
        CHECK(letters(&r, NULL, NULL) == 0);
        die(&r, "work", "Timeout", "late");
        CHECK(ready(&r, "wait") == 1 && letters(&r, NULL, NULL) == 0);
        r.now += 10;
        tick(&r);
        CHECK(ready(&r, "work") == 1);
    }
    topology_restart(&r);
    rig_end(&r);
}

static uint64_t number_of(struct rig *r, const char *queue) {
    return queue_by_name(&r->engine->st, s(queue))->number;
}

static void set_extensions(struct rig *r, const char *queue, const char *extensions) {
    const struct policy policy = policy_default();
    const struct policy_texts texts = {.extensions = s(extensions)};
    bool is_new;
    CHECK(engine_queue_put(r->engine, r->now, s(queue), &policy, &texts, &ann, &is_new) == OK);
}

/* Fills the trail: the message goes from "work" to "dlq" and is redriven, the last time to `next`. */
static void redrive_repeatedly(struct rig *r, const char *next) {
    publish(r, "", "work");
    for (int left = TRAIL_MAX + 2; left >= 0; left--) {
        die(r, "work", "Timeout", "late");
        start(r, (struct job_new){.kind = JOB_REDRIVE,
                                  .force = true,
                                  .queue = s("work"),
                                  .to = s(left > 0 ? NULL : next)});
        tick(r);
    }
    CHECK(ready(r, next) == 1);
}

static void full_trail_records_a_detour(void) {
    struct rig r;
    begin(&r);
    declare(&r, "next", "{" TO("wait") "}");
    declare(&r, "other", NULL);
    declare(&r, "wait", "{\"x-message-ttl\":10,\"x-dead-letter-exchange\":\"events\"}");
    exchange(&r, "events", EXCHANGE_FANOUT);
    bind(&r, "events", "next", "", NULL);
    bind(&r, "events", "other", "", NULL);
    redrive_repeatedly(&r, "next");
    die(&r, "next", "Timeout", "late");
    r.now += 10;
    tick(&r);
    CHECK(ready(&r, "next") == 1 && ready(&r, "other") == 1);
    const struct span trail = message(&r, "next", first_id(&r, "next", STATE_PENDING)).trail;
    CHECK_EQ(trail.n, TRAIL_MAX * TRAIL_ENTRY_BYTES);
    CHECK(trail_queue(trail, TRAIL_MAX - 2) == number_of(&r, "next") &&
          trail_queue(trail, TRAIL_MAX - 1) == number_of(&r, "wait"));
    topology_restart(&r);
    rig_end(&r);
}

/* The redrive permits one more round, and no more. */
static void full_trail_ends_a_cycle_after_a_redrive(void) {
    struct rig r;
    begin(&r);
    declare(&r, "ping", "{\"x-message-ttl\":10," TO("pong") "}");
    declare(&r, "pong", "{\"x-message-ttl\":10," TO("ping") "}");
    redrive_repeatedly(&r, "ping");
    for (int round = 0; round < 3; round++) {
        r.now += 10;
        tick(&r);
        CHECK(ready(&r, "pong") == 1);
        r.now += 10;
        tick(&r);
        CHECK(dead(&r, "pong") == 1 && ready(&r, "ping") == 0);
        start(&r, (struct job_new){
                      .kind = JOB_REDRIVE, .force = true, .queue = s("pong"), .to = s("ping")});
        tick(&r);
    }
    rig_end(&r);
}

static void full_trail_is_forwarded(void) {
    struct rig r;
    begin(&r);
    declare(&r, "sink", NULL);
    declare(&r, "relay", NULL);
    redrive_repeatedly(&r, "relay");
    set_extensions(&r, "relay", "{\"forward_to\":\"sink\"}");
    tick(&r);
    CHECK(ready(&r, "sink") == 1 && dead(&r, "relay") == 0);
    rig_end(&r);
}

/* The message passes more queues than its trail can name. */
static void full_trail_keeps_masks(void) {
    enum { QUEUES = TRAIL_MAX + 6 };
    struct rig r;
    char names[QUEUES + 1][8], arguments[128];
    topology_begin(&r);
    for (int i = QUEUES; i >= 0; i--) {
        snprintf(names[i], sizeof names[i], "q%d", i);
        snprintf(arguments, sizeof arguments, "{" TO("q%d") "}", i + 1);
        declare(&r, names[i], arguments);
    }
    set_extensions(&r, "q1", "{\"mask\":[\"payload.card\"]}");
    set_extensions(&r, "q3", "{\"mask\":[\"payload.name\"]}");
    const uint64_t masked = number_of(&r, "q1"), deleted = number_of(&r, "q3");
    publish(&r, "", "q0");
    for (int i = 0; i < QUEUES; i++) {
        die(&r, names[i], "Timeout", "late");
        if (i == 5)
            CHECK(engine_queue_delete(r.engine, r.now, s("q3"), true, &ann) == OK);
        tick(&r);
    }
    const struct span trail =
        message(&r, names[QUEUES], first_id(&r, names[QUEUES], STATE_PENDING)).trail;
    CHECK(trail_includes(trail, masked) && trail_includes(trail, deleted));
    CHECK(!trail_includes(trail, number_of(&r, "q2")));
    CHECK_EQ(trail_queue(trail, TRAIL_MAX - 1), number_of(&r, names[QUEUES - 1]));
    rig_end(&r);
}

/* A queue whose time to live leads to a parking lot is a dead-letter queue. */
static void waits_before_the_last_queue(void) {
    struct rig r;
    topology_begin(&r);
    declare(&r, "work", "{" TO("week") "}");
    declare(&r, "week", "{\"x-message-ttl\":10," TO("archive") "}");
    declare(&r, "archive", NULL);
    publish(&r, "", "work");
    die(&r, "work", "Timeout", "late");
    CHECK(letters(&r, "work", "error:Timeout reason:rejected") == 1);
    r.now += 10;
    tick(&r);
    CHECK(ready(&r, "archive") == 1 &&
          letters(&r, "archive", "error:Timeout reason:rejected") == 1);
    topology_restart(&r);
    rig_end(&r);
}

/* Each queue that it went to has a copy with its cause, but only the first has the letter. */
static void copies_are_one_letter(void) {
    struct rig r;
    topology_begin(&r);
    exchange(&r, "graves", EXCHANGE_FANOUT);
    declare(&r, "work", "{\"x-dead-letter-exchange\":\"graves\"}");
    declare(&r, "ops", NULL);
    declare(&r, "audit", NULL);
    bind(&r, "graves", "ops", "", NULL);
    bind(&r, "graves", "audit", "", NULL);
    publish(&r, "", "work");
    uint64_t id = die(&r, "work", "Timeout", "late");
    for (int round = 0; round < 2; round++) {
        CHECK(letters(&r, "ops", "error:Timeout") == 1 && letters(&r, NULL, "error:Timeout") == 1);
        CHECK(groups(&r, "ops").total == 1 && groups(&r, NULL).total == 1);
        uint64_t copy = first_id(&r, "audit", STATE_PENDING);
        struct message_view m = message(&r, "audit", copy);
        CHECK(copy != id && m.death.at == r.now && !m.is_letter && m.has_error);
        CHECK(span_equal_str(m.error, "late") && span_equal_str(m.origin, "work"));
        topology_restart(&r);
    }
    start(&r, (struct job_new){.kind = JOB_DISCARD, .queue = s("audit"), .why = DISCARD_TEST});
    start(&r, (struct job_new){.kind = JOB_REDRIVE, .queue = s("ops")});
    tick(&r);
    CHECK(hold(&r, "work") == id && letters(&r, NULL, NULL) == 0);
    rig_end(&r);
}

/* What was sent to a dead-letter queue itself goes on with a redrive that takes it, too, in steps and across
 * a restart; what a worker has then, or comes later, stays. */
static void takes_what_was_sent_there(void) {
    enum { SENT = 1000 }; /* more than one frame takes */
    struct rig r;
    begin(&r);
    declare(&r, "other", "{" TO("dlq") "}");
    for (int i = 0; i < SENT; i++)
        publish(&r, "", "dlq");
    uint64_t letter = send_and_die(&r, "Timeout", "late");
    CHECK(hold(&r, "dlq") != 0);
    const struct job_new move = {
        .kind = JOB_REDRIVE, .queue = s("dlq"), .to = s("other"), .with_plain = true};
    uint32_t number = start(&r, move);
    CHECK(job(&r, number).is_selecting);
    publish(&r, "", "dlq");
    for (int i = 0; i < 3; i++) {
        topology_restart(&r);
        (void)engine_tick(r.engine, r.now);
    }
    tick(&r);
    struct job_view v = job(&r, number);
    CHECK(v.counts.selected == SENT && v.sent == SENT && v.counts.open == SENT);
    CHECK(ready(&r, "other") == SENT && ready(&r, "dlq") == 2 && letters(&r, "dlq", NULL) == 0);
    CHECK(span_equal_str(message(&r, "other", letter).origin, "work"));
    /* Dead in the other queue, they have an origin. */
    uint64_t id = die(&r, "other", "Timeout", "late");
    CHECK(letters(&r, "dlq", NULL) == 1 && span_equal_str(message(&r, "dlq", id).origin, "other"));
    topology_restart(&r);
    rig_end(&r);
}

/* Without another queue it stays, whether a job that was cancelled has made a letter of it or not. */
static void stays_without_an_origin(void) {
    struct rig r;
    begin(&r);
    declare(&r, "other", NULL);
    publish(&r, "", "dlq");
    send_and_die(&r, "Timeout", "late");
    struct job_new move = {
        .kind = JOB_REDRIVE, .queue = s("dlq"), .home = true, .with_plain = true};
    uint32_t number = start(&r, move);
    tick(&r);
    struct job_view v = job(&r, number);
    CHECK(v.counts.selected == 2 && v.sent == 1 && v.counts.skipped[SKIP_NO_ORIGIN] == 1);
    CHECK(ready(&r, "dlq") == 1 && letters(&r, "dlq", NULL) == 0);
    number = start(&r, (struct job_new){.kind = JOB_REDRIVE,
                                        .queue = s("dlq"),
                                        .to = s("other"),
                                        .with_plain = true,
                                        .sample = 1});
    const struct job_change cancel = {.has_state = true, .state = JOB_CANCELLED};
    CHECK(engine_job_change(r.engine, r.now, number, &cancel, &ann) == OK);
    CHECK(ready(&r, "dlq") == 1 && letters(&r, "dlq", "reason:manual") == 1);
    topology_restart(&r);
    number = start(&r, move);
    tick(&r);
    v = job(&r, number);
    CHECK(v.counts.selected == 1 && v.sent == 0 && v.counts.skipped[SKIP_NO_ORIGIN] == 1);
    CHECK(ready(&r, "dlq") == 1);
    rig_end(&r);
}

/* One that died there as well and waits for a route is no letter before it has one. */
static void waits_for_a_route(void) {
    struct rig r;
    topology_begin(&r);
    declare(&r, "work", "{" TO("dlq") "}");
    declare(&r, "dlq", "{" TO("late") ",\"x-dead-letter-strategy\":\"at-least-once\"}");
    uint64_t id = send_and_die(&r, "Timeout", "late"), copy;
    CHECK(letters(&r, "dlq", NULL) == 1 && die(&r, "dlq", NULL, NULL) == id);
    CHECK(message(&r, "dlq", id).is_unroutable && letters(&r, NULL, NULL) == 0);
    CHECK(engine_edit(r.engine, r.now, s("dlq"), id, &(struct edit){0}, &ann, &copy) ==
          ERR_WRONG_STATE);
    topology_restart(&r);
    declare(&r, "late", NULL);
    tick(&r);
    CHECK(letters(&r, "late", "error:Timeout reason:rejected") == 1 && hold(&r, "late") == id);
    rig_end(&r);
}

int main(void) {
    RUN(keeps_its_cause);
    RUN(is_consumed_like_any_message);
    RUN(goes_one_way);
    RUN(goes_home);
    RUN(one_at_a_time);
    RUN(detours_make_no_letters);
    RUN(full_trail_records_a_detour);
    RUN(full_trail_ends_a_cycle_after_a_redrive);
    RUN(full_trail_is_forwarded);
    RUN(full_trail_keeps_masks);
    RUN(waits_before_the_last_queue);
    RUN(copies_are_one_letter);
    RUN(takes_what_was_sent_there);
    RUN(stays_without_an_origin);
    RUN(waits_for_a_route);
    return check_done();
}
