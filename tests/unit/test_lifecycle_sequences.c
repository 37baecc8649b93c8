/* Every sequence of up to five operations on one message, in each topology. After each sequence, the phase must be one that the last
 * operation allows, all counts must add up, a restart must give the same state, and the timers and jobs must then run to their end.
 *
 * An operation that writes nothing, such as a refused one, ends a branch. The test follows a successor instead of its predecessor.
 * Of the sequences that differ only in ids, times, totals and history, only the first is restarted and extended.
 * With `--all`, every one is. */
#define RIG_SEGMENT_BYTES LOG_SEGMENT_BYTES_MIN

#include "engine/backlog.h"
#include "engine/store/context.h"
#include "engine/store/transition.h"
#include "source_rig.h"
#include "sources/runner/batch.h"
#include "topology_rig.h"

#include <signal.h>
#include <unistd.h>

enum {
    DEPTH = 5,
    WAIT_MS = 10000
}; /* a wait ends any lease, backoff, time to live and observation */

static const struct act act = {.actor = {(const uint8_t *)"ann", 3}};
static struct rig rig;
static uint64_t id;
static uint32_t paused_job;

/* -- the message --------------------------------------------------------------------------------- */

static const struct slot *slot(void) {
    const uint32_t i = slot_find(&rig.engine->st, id);
    return i ? slot_at(&rig.engine->st, i) : NULL;
}

/* PHASE_NONE once it is removed. */
static enum message_phase phase(void) {
    return slot() ? slot_phase(&rig.engine->st, slot()) : PHASE_NONE;
}

/* A copy, because an operation may remove the queue. */
static struct span queue(void) {
    static uint8_t name[LIMIT_QUEUE_NAME];
    const struct queue *q = queue_at(&rig.engine->st, slot()->queue);
    return span_of(memcpy(name, q->name, q->name_bytes), q->name_bytes);
}

static void tick(void) {
    for (int turns = 0; engine_tick(rig.engine, rig.now) <= rig.now; turns++) {
        assert(turns < 100);
        rig_commit(&rig);
    }
}

/* -- operations ---------------------------------------------------------------------------------- */

/* Any operation may be refused. Its effect is checked instead. */
static void attempt(enum err err) {
    (void)err;
}

static void claim(void) {
    const struct claim c = {.count = 1, .bytes_max = SIZE_MAX, .lease_ms = WAIT_MS / 2};
    attempt(engine_claim(rig.engine, rig.now, queue(), &c, &(uint64_t){0}, &(size_t){0}));
}

static void settle(enum settle_action action) {
    const struct settle item = {.action = action, .id = id, .delay_ms = -1};
    attempt(engine_settle(rig.engine, rig.now, queue(), &item, 1, &(enum err){OK}));
}

/* These three claim the message first, so that five operations reach further. */
static void acknowledge(void) {
    claim();
    settle(SETTLE_SUCCEED);
}

static void fail(void) {
    claim();
    settle(SETTLE_FAIL);
}

static void reject_delivery(void) {
    claim();
    settle(SETTLE_REJECT);
}

static void release(void) {
    settle(SETTLE_RETURN);
}

static bool may_write(const struct publisher *p, struct span name) {
    (void)p;
    (void)name;
    return true;
}

/* Publishes a copy of the message in flight, and acknowledges that. */
static void republish_to(struct span to) {
    const struct message_new m = {
        .payload = s("order"), .headers = s("{\"retries\":1}"), .ttl_ms = -1};
    const struct publish p = {
        .queue = to, .messages = &m, .count = 1, .publisher = {.may_write = may_write}};
    struct enqueued copy;
    if (slot()->state != STATE_PROCESSING || engine_publish(rig.engine, rig.now, &p, &copy) != OK)
        return;
    settle(SETTLE_SUCCEED);
    id = copy.id;
}

static void republish(void) {
    if (phase() == PHASE_RESENT)
        republish_to(queue());
    else if (slot_awaits_retry(&rig.engine->st, slot()))
        republish_to(s("work"));
}

static void park(void) {
    if (slot_is_followed(&rig.engine->st, slot()) &&
        !slot_extra(&rig.engine->st, slot())->is_outbound &&
        queue_in_use(&rig.engine->st, s("lot")))
        republish_to(s("lot"));
}

static void wait_for_timers(void) {
    rig.now += WAIT_MS;
}

static void replay(void) {
    attempt(engine_replay(rig.engine, rig.now, queue(), id, true, false, &act));
}

static void edit(void) {
    const struct edit e = {.has_payload = true, .payload = s("order"), .force = true};
    attempt(engine_edit(rig.engine, rig.now, queue(), id, &e, &act, &id));
}

static void discard(void) {
    attempt(engine_discard(rig.engine, rig.now, queue(), id, DISCARD_TEST, &act));
}

static void undiscard(void) {
    attempt(engine_undiscard(rig.engine, rig.now, queue(), id, &act));
}

static void cancel(void) {
    attempt(engine_cancel(rig.engine, rig.now, queue(), id, DISCARD_TEST, &act));
}

static bool is_letter(void) {
    return slot_is_letter(slot(), slot_letter(&rig.engine->st, slot()));
}

static uint32_t start_job(struct job_new job) {
    uint32_t number = 0;
    job.queue = queue();
    job.act = act;
    job.stop_if_ppm = STOP_NEVER;
    job.force = true;
    attempt(engine_job_start(rig.engine, rig.now, &job, &number));
    return number;
}

static void change_job(uint32_t number, enum job_state state) {
    const struct job_change change = {.has_state = true, .state = state};
    attempt(engine_job_change(rig.engine, rig.now, number, &change, &act));
}

static void redrive(void) {
    if (paused_job)
        change_job(paused_job, JOB_RUNNING);
    else if (is_letter())
        start_job((struct job_new){.kind = JOB_REDRIVE});
    paused_job = 0;
}

/* The letter remains in the job until the next redrive. */
static void select_and_pause(void) {
    if (paused_job || !is_letter())
        return;
    paused_job = start_job((struct job_new){.kind = JOB_REDRIVE});
    change_job(paused_job, JOB_PAUSED);
}

/* As an SQS move task. */
static void move(void) {
    const struct span to = span_equal_str(queue(), "work") ? s("other") : s("work");
    if (slot()->state == STATE_PENDING)
        start_job((struct job_new){
            .kind = JOB_REDRIVE, .to = to, .with_plain = true, .only_in_use = true});
}

static void purge_letter(void) {
    if (is_letter())
        start_job((struct job_new){.kind = JOB_PURGE});
}

static void purge_queue(void) {
    attempt(engine_queue_purge_some(rig.engine, rig.now, queue(), &act,
                                    &(struct purge){.scope = PURGE_ALL}));
}

static void delete_queue(void) {
    attempt(engine_queue_vacate(rig.engine, rig.now, queue(), &act));
}

static void keep_letter(void) {
    attempt(
        engine_backlog_keep_letters(rig.engine, rig.now, queue(), &(uint64_t){0}, &(bool){false}));
}

static void add_route(void) {
    const struct binding_new b = binding("late", "other", "", NULL);
    attempt(engine_bind(rig.engine, rig.now, &b));
}

static void confirm(void) {
    rig_send_all(&rig, s("work"), WAIT_MS / 2);
}

static void refuse(void) {
    struct send_round round;
    if (rig_begin_round(&rig, s("work"), &round))
        rig_end_round(&rig, s("work"), &round,
                      (struct round_letter){.outcome = ROUND_REFUSED, .text = s("no")});
}

static void remove_source(void) {
    attempt(engine_source_remove(rig.engine, rig.now, s("work"), &act));
}

static void collect(struct span mark) {
    static const struct source_config config = {.url = "kafka://broker"};
    struct source_record r = {.value = s("order"),
                              .origin = SOURCE_ORIGIN_UNKNOWN,
                              .is_dead = true,
                              .redrive_mark = mark};
    r.origin.topic = s("orders");
    struct source_batch batch;
    source_batch_init(&batch, &config, engine_source_limits(rig.engine), SIZE_MAX);
    source_batch_add(&batch, &r);
    (void)source_batch_seal(&batch);
    batch.intake.is_log = true;
    attempt(engine_source_store(rig.engine, rig.now, s("work"), &batch.intake));
    source_batch_release(&batch);
}

static void return_from_broker(void) {
    struct message_view m;
    if (!slot_extra(&rig.engine->st, slot())->is_outbound ||
        engine_letter(rig.engine, id, &m) != OK)
        return;
    struct buf mark = {.max = SIZE_MAX};
    redrive_mark_write((struct redrive_mark){id, (uint16_t)m.redrive_count, m.created_at}, &mark);
    collect(buf_span(&mark));
    buf_release(&mark);
}

/* Sets of phases. */
enum {
    GONE = 1 << PHASE_NONE,
    LIVE = 1 << PHASE_LIVE,
    IN_DLQ = 1 << PHASE_IN_DLQ,
    UNROUTED = 1 << PHASE_UNROUTED,
    RESENT = 1 << PHASE_RESENT,
    UNSENT = 1 << PHASE_UNSENT,
    OBSERVED = 1 << PHASE_OBSERVED,
    KEPT = 1 << PHASE_KEPT,
    DEAD = 1 << PHASE_DEAD,
    SUCCEEDED = 1 << PHASE_SUCCEEDED,
    DISCARDED = 1 << PHASE_DISCARDED,
    LETTER = DEAD | IN_DLQ,
    CLAIMABLE = LIVE | RESENT | IN_DLQ,
    FAILED = LETTER | UNROUTED | LIVE | RESENT, /* the last two in a delay */
    SENT = RESENT | UNSENT,
};

/* clang-format off */
#define MAY(from, to) {from, to, false}
#define MUST(from, to) {from, to, true}
/* clang-format on */

/* An operation changes the phase only as one of its rules says. */
static const struct operation {
    const char *name;
    void (*run)(void);
    struct rule_of_phases {
        unsigned from, to;
        bool is_certain;
    } rules[4];
} OPERATIONS[] = {
    /* clang-format off */
    {"claim",        claim,              {{0}}},
    {"acknowledge",  acknowledge,        {MAY(CLAIMABLE, SUCCEEDED)}},
    {"fail",         fail,               {MAY(CLAIMABLE, FAILED)}},
    {"reject",       reject_delivery,    {MAY(CLAIMABLE, FAILED)}},
    {"release",      release,            {{0}}},
    {"republish",    republish,          {MAY(RESENT, LIVE), MAY(IN_DLQ, RESENT | LIVE)}},
    {"park",         park,               {MAY(RESENT, LETTER)}},
    {"wait",         wait_for_timers,    {MAY(CLAIMABLE | UNROUTED, FAILED), MAY(LIVE | IN_DLQ, GONE), MUST(OBSERVED, KEPT)}},
    {"replay",       replay,             {MAY(DEAD | KEPT | OBSERVED | IN_DLQ, SENT)}},
    {"edit",         edit,               {MAY(DEAD | KEPT | OBSERVED | IN_DLQ, SENT)}},
    {"discard",      discard,            {MUST(DEAD, DISCARDED), MAY(IN_DLQ, DISCARDED)}},
    {"undiscard",    undiscard,          {MUST(DISCARDED, LETTER)}},
    {"cancel",       cancel,             {MAY(UNROUTED, DISCARDED), MAY(CLAIMABLE, DISCARDED)}},
    {"redrive",      redrive,            {MAY(LETTER, SENT)}},
    {"select",       select_and_pause,   {{0}}},
    {"move",         move,               {MAY(CLAIMABLE, SENT | IN_DLQ)}},
    {"purge letter", purge_letter,       {MAY(LETTER, GONE)}},
    {"purge queue",  purge_queue,        {MAY(CLAIMABLE | UNROUTED | DEAD | OBSERVED, GONE)}},
    {"delete queue", delete_queue,       {MUST(RESENT, DEAD), MAY(UNROUTED | UNSENT, DEAD), MAY(LIVE | IN_DLQ | SUCCEEDED | DISCARDED | OBSERVED | KEPT, GONE)}},
    {"keep letter",  keep_letter,        {MAY(IN_DLQ, DEAD)}},
    {"add route",    add_route,          {MAY(UNROUTED, FAILED)}},
    {"confirm",      confirm,            {MAY(UNSENT, OBSERVED)}},
    {"refuse",       refuse,             {MAY(UNSENT, DEAD)}},
    {"remove source", remove_source,     {MAY(UNSENT, DEAD)}},
    {"return",       return_from_broker, {MAY(UNSENT | OBSERVED, DEAD)}},
    /* clang-format on */
};
enum { OPERATION_COUNT = sizeof OPERATIONS / sizeof *OPERATIONS };

static bool allows(const struct operation *op, enum message_phase from, enum message_phase to) {
    bool may_stay = true;
    for (const struct rule_of_phases *r = op->rules; r->from; r++) {
        if (r->from & 1U << from && r->to & 1U << to)
            return true;
        may_stay &= !(r->from & 1U << from && r->is_certain);
    }
    return may_stay && from == to;
}

/* -- topologies: the message starts in `work` ---------------------------------------------------- */

#define TO(queue) "\"x-dead-letter-exchange\":\"\",\"x-dead-letter-routing-key\":\"" queue "\""
#define TO_EXCHANGE(name) "\"x-dead-letter-exchange\":\"" name "\""
#define TTL "\"x-message-ttl\":1000"
#define AT_LEAST_ONCE                                                                              \
    "\"x-queue-type\":\"quorum\",\"x-dead-letter-strategy\":\"at-least-once\",\"x-overflow\":\"reject-publish\""

/* The exchange `both` leads to `next` and `other`, and `late` to `other` once its route is added. */
static const struct topology_row {
    const char *name, *work, *next; /* the arguments of these two queues */
    enum { START_LIVE, START_COLLECTED, START_BEFORE_RETRY } start;
} TOPOLOGIES[] = {
    {"no target", "{" TTL "}", "{}", START_LIVE},
    {"no route", "{" TO_EXCHANGE("late") "}", "{}", START_LIVE},
    {"waiting for a route", "{" TO_EXCHANGE("late") "," AT_LEAST_ONCE "}", "{}", START_LIVE},
    {"a DLQ without a route", "{" TO("next") "}", "{" TTL "," TO_EXCHANGE("late") "}", START_LIVE},
    {"a DLQ that waits for a route", "{" TO("next") "}",
     "{" TTL "," TO_EXCHANGE("late") "," AT_LEAST_ONCE "}", START_LIVE},
    {"a retry delay", "{" TO("next") "}", "{" TTL "," TO("work") "}", START_LIVE},
    {"two DLQs", "{" TO_EXCHANGE("both") "}", "{" TTL "}", START_LIVE},
    {"a source", NULL, "{}", START_COLLECTED},
    {"a listener", "{" TO("next") "}", "{" TTL "," TO("other") "}", START_BEFORE_RETRY},
    {"a delay before parking", "{" TO("next") "}", "{" TTL "," TO("work") "}", START_BEFORE_RETRY},
};

/* The message was parked and redriven, and has just failed again. Its job awaits the application's own retry. */
static void fail_after_parking(void) {
    policy(&rig, "errors", "^lot$", 0, "{\"error-queue\":true}");
    declare(&rig, "lot", NULL);
    claim();
    republish_to(s("lot"));
    redrive();
    tick();
    struct queue *listened;
    CHECK(engine_watch(rig.engine, rig.now, s("next"), &listened) == OK);
    reject_delivery();
    engine_unwatch(rig.engine, listened);
    CHECK(slot_job_part(rig.engine, slot()) == JOB_PART_OPEN);
}

static void build(const struct topology_row *t) {
    topology_begin(&rig);
    declare(&rig, "next", t->next);
    declare(&rig, "other", NULL);
    exchange(&rig, "late", EXCHANGE_FANOUT);
    exchange(&rig, "both", EXCHANGE_FANOUT);
    bind(&rig, "both", "next", "", NULL);
    bind(&rig, "both", "other", "", NULL);
    id = rig.engine->st.next_id;
    paused_job = 0;
    if (t->start == START_COLLECTED) {
        const struct source_put put = {
            .name = s("work"), .definition = s("{\"url\":\"kafka://a\",\"allow\":[\"*\"]}")};
        CHECK(engine_source_put(rig.engine, rig.now, &put, &act) == OK);
        engine_source_set_coverage(rig.engine, s("work"), COVERAGE_CURRENT);
        collect((struct span){0});
    } else {
        declare(&rig, "work", t->work);
        publish_with(&rig, "", "work", NULL, "order");
    }
    if (t->start == START_BEFORE_RETRY)
        fail_after_parking();
    assert(slot());
}

/* -- the search ---------------------------------------------------------------------------------- */

static const struct topology_row *topology;
static struct sequence {
    const struct operation *steps[DEPTH];
    unsigned length;
} sequence, open_sequences[1 << 15]; /* the current one, and those to extend, shortest first */
static uint64_t seen_states[1 << 13];
static unsigned open_count, seen_count, sequence_count, phases_seen;
static bool extends_all;

static void print_sequence(int signal_number) {
    (void)signal_number;
    dprintf(STDOUT_FILENO, "# with %s:", topology->name);
    for (unsigned i = 0; i < sequence.length; i++)
        dprintf(STDOUT_FILENO, " %s;", sequence.steps[i]->name);
    dprintf(STDOUT_FILENO, "\n");
}

static void run(const struct operation *op) {
    op->run();
    tick();
}

static void run_sequence(void) {
    build(topology);
    for (unsigned i = 0; i < sequence.length; i++)
        run(sequence.steps[i]);
}

static bool check_queue(void *ctx, const struct queue_view *q) {
    (void)ctx;
    CHECK(queue_view_holds(q));
    return true;
}

static void check_state(void) {
    const struct engine_state *st = &rig.engine->st;
    CHECK(engine_queues(rig.engine, (struct span){0}, check_queue, NULL) == OK);
    for (uint32_t i = 1; i <= st->slot_count; i++) {
        const struct slot *m = slot_at(st, i);
        const unsigned is_in = m->id ? 1U << slot_phase(st, m) : GONE;
        CHECK(is_in & LETTER || !slot_is_letter(m, slot_letter(st, m)));
        CHECK(is_in & LETTER || slot_job_part(rig.engine, m) != JOB_PART_REMAINING);
        CHECK(!(is_in & (DEAD | SUCCEEDED | DISCARDED)) ||
              slot_job_part(rig.engine, m) != JOB_PART_OPEN);
    }
}

static void check_restart_and_end(void) {
    const enum message_phase before = phase();
    rig_restart(&rig);
    CHECK_EQ(phase(), before);
    while (engine_begin(rig.engine, rig.now))
        continue;
    if (paused_job)
        change_job(paused_job, JOB_RUNNING);
    rig.now += WAIT_MS;
    tick();
    check_state();
    for (uint32_t i = 0; i < rig.engine->st.job_count; i++) {
        const struct record_job *j = &rig.engine->st.jobs[i]->image;
        CHECK(j->counts.remaining == 0 || j->state == JOB_STOPPED || j->state == JOB_CANCELLED);
    }
    rig_end(&rig);
}

static uint64_t hash_message(const struct engine_state *st, const struct slot *m) {
    const struct message_image image = slot_image(st, m);
    const struct letter *l = slot_letter(st, m);
    const uint64_t fields[] = {m->id == id,
                               queue_at(st, m->queue)->number,
                               image_phase(&image),
                               image.state,
                               image.reason,
                               image.retry_count,
                               image.is_retry,
                               image.is_unroutable,
                               image.expires_at != 0,
                               m->aside,
                               image.letter.group != 0,
                               image.letter.edited_to != 0,
                               image.letter.redrive_count != 0,
                               image.letter.died_at != 0,
                               image.letter.job_part,
                               l && l->is_spare};
    return hash64(span_of(fields, sizeof fields), 0);
}

/* True if an earlier sequence has led to an equivalent state. */
static bool is_repetition(void) {
    const struct engine_state *st = &rig.engine->st;
    const uint64_t settings[] = {paused_job != 0, st->topology.binding_count, st->sources.count};
    uint64_t hash = hash64(span_of(settings, sizeof settings), 0);
    for (uint32_t i = 1; i <= st->queue_count; i++) {
        const struct queue *q = queue_at(st, i);
        hash += q && !q->deleted_at ? hash64(span_of(q->name, q->name_bytes), 0) : 0;
    }
    for (uint32_t i = 1; i <= st->slot_count; i++)
        hash += slot_at(st, i)->id ? hash_message(st, slot_at(st, i)) : 0;
    for (size_t i = 0; i < seen_count; i++)
        if (seen_states[i] == hash)
            return true;
    assert(seen_count < sizeof seen_states / sizeof *seen_states);
    seen_states[seen_count++] = hash;
    return false;
}

static void end_sequence(void) {
    sequence_count++;
    check_state();
    if (!extends_all && is_repetition()) {
        rig_end(&rig);
        return;
    }
    assert(open_count < sizeof open_sequences / sizeof *open_sequences);
    if (sequence.length < DEPTH && slot())
        open_sequences[open_count++] = sequence;
    check_restart_and_end();
}

/* Tries each operation after `prefix`. The rig is reused until one of them changes it. */
static void extend(struct sequence prefix) {
    bool is_built = false;
    for (size_t i = 0; i < OPERATION_COUNT && !check_failed_in_case; i++) {
        const struct operation *op = &OPERATIONS[i];
        sequence = prefix;
        if (!is_built)
            run_sequence();
        const enum message_phase before = phase();
        const uint64_t end = log_end(rig.log);
        const int64_t now = rig.now;
        const bool was_waiting = slot()->aside;
        sequence.steps[sequence.length++] = op;
        run(op);
        CHECK(allows(op, before, phase()));
        phases_seen |= 1U << phase();
        is_built = log_end(rig.log) == end && slot()->aside == was_waiting;
        if (is_built)
            rig.now = now;
        else
            end_sequence();
        if (check_failed_in_case)
            print_sequence(0);
    }
    if (is_built)
        rig_end(&rig);
}

static void every_sequence_conserves_the_message(void) {
    signal(SIGABRT, print_sequence);
    for (size_t i = 0; i < sizeof TOPOLOGIES / sizeof *TOPOLOGIES; i++) {
        topology = &TOPOLOGIES[i];
        open_count = seen_count = sequence_count = 0;
        extend((struct sequence){0});
        for (size_t next = 0; next < open_count; next++)
            extend(open_sequences[next]);
        printf("# %s: %u sequences\n", topology->name, sequence_count);
    }
    CHECK_EQ(phases_seen, (1U << MESSAGE_PHASE_COUNT) - 1);
}

int main(int argc, char **argv) {
    extends_all = argc > 1 && strcmp(argv[1], "--all") == 0;
    RUN(every_sequence_conserves_the_message);
    return check_done();
}
