#include "base/clock.h"
#include "base/hash.h"
#include "base/mem.h"
#include "cli/guard/guard.h"
#include "cli/shared/sources.h"
#include "cli/text.h"
#include "sources/kafka/trial_topic.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/random.h>
#include <unistd.h>

enum { GROUP_RETRY_US = 500000, SKIP_WAIT_S = 60 };

struct isolation {
    struct guard *guard;
    struct kafka_position at; /* of the real group */
    struct kafka_records records;
    int64_t ids[TRIAL_RECORDS_MAX]; /* of the records, in the journal */
    struct trial trial;
    struct trial_topic topic;
};

static bool save_journal(struct guard *g) {
    const char *error = journal_save(&g->journal);
    return error == NULL || source_fail(&g->context, "cannot write the journal: %s", error);
}

static int64_t record_id(const struct guard *g, const rd_kafka_message_t *m) {
    const int64_t numbers[] = {m->partition, m->offset, rd_kafka_message_timestamp(m, NULL)};
    const struct span parts[] = {span_str(g->group), span_str(g->topic),
                                 span_of(numbers, sizeof numbers), span_of(m->key, m->key_len),
                                 span_of(m->payload, m->len)};
    uint64_t hash = 0;
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++)
        hash = hash64(parts[i], hash);
    return (int64_t)(hash >> 1);
}

static void load_trial(struct isolation *s) {
    const struct journal_state *saved = &s->guard->journal.state;
    bool is_head = true;
    s->trial.count = s->records.count;
    for (size_t i = 0; i < s->records.count; i++) {
        const rd_kafka_message_t *m = s->records.items[i];
        struct trial_record *r = &s->trial.records[i];
        s->ids[i] = record_id(s->guard, m);
        r->key_hash = m->key != NULL ? hash64(span_of(m->key, m->key_len), 0) | 1 : 0;
        for (size_t k = 0; k < saved->cleared_count; k++)
            r->is_cleared |= saved->cleared[k] == s->ids[i];
        if (is_head && s->ids[i] == saved->suspect)
            s->trial.rounds = (unsigned)saved->rounds;
        is_head &= r->is_cleared;
    }
    trial_start(&s->trial);
}

static int64_t head_offset(const struct isolation *s) {
    size_t head = s->trial.head;
    return head < s->records.count ? s->records.items[head]->offset
                                   : s->records.items[head - 1]->offset + 1;
}

static enum kafka_move move_group(struct isolation *s, int64_t offset) {
    enum kafka_move result = kafka_group_move(&s->guard->client, s->at, offset);
    if (result == KAFKA_MOVED)
        s->at.offset = offset;
    return result;
}

/* Commits even an unchanged offset, which detects another instance that has joined the real group. */
static bool checkpoint(struct isolation *s) {
    struct journal_state *state = &s->guard->journal.state;
    state->suspect = s->trial.head < s->trial.count ? s->ids[s->trial.head] : 0;
    state->rounds = s->trial.rounds;
    state->cleared_count = 0;
    for (size_t i = 0; i < s->trial.count; i++) {
        if (s->trial.records[i].is_cleared && s->records.items[i]->offset >= s->at.offset)
            state->cleared[state->cleared_count++] = s->ids[i];
    }
    return save_journal(s->guard) && move_group(s, head_offset(s)) == KAFKA_MOVED;
}

static bool await_empty_group(struct isolation *s) {
    struct guard *g = s->guard;
    int64_t deadline_ms = clock_awake_ms() + g->trial_timeout_s * 1000;
    for (bool is_first = true;; is_first = false) {
        enum kafka_move result = move_group(s, s->records.items[0]->offset);
        if (result != KAFKA_GROUP_ACTIVE || source_is_stopping(&g->context) ||
            clock_awake_ms() > deadline_ms)
            return result == KAFKA_MOVED;
        if (is_first)
            cli_note(g->cli, "waiting until the group %s has no members", g->group);
        (void)usleep(GROUP_RETRY_US);
    }
}

static bool await_outcome(struct isolation *s) {
    struct guard *g = s->guard;
    int64_t deadline_ms = clock_awake_ms() + g->trial_timeout_s * 1000;
    for (;;) {
        /* The offset is read after the exit, so it includes the consumer's last commit. */
        bool has_exited = child_wait(&g->child, GUARD_POLL_MS);
        size_t committed;
        if (!trial_topic_committed(&s->topic, s->trial.offer_count, &committed))
            return false;
        if (source_is_stopping(&g->context)) /* the same signal may have ended the consumer */
            return source_fail(&g->context, "interrupted");
        if (has_exited && g->child.has_crashed)
            trial_report(&s->trial, TRIAL_CRASHED, committed);
        else if (committed == s->trial.offer_count)
            trial_report(&s->trial, TRIAL_COMMITTED, committed);
        else if (has_exited || clock_awake_ms() > deadline_ms)
            trial_report(&s->trial, TRIAL_TIMED_OUT, committed);
        else
            continue;
        return true;
    }
}

static bool offer(struct isolation *s) {
    static const char *const labels[] = {
        [TRIAL_SEARCH] = "batch", [TRIAL_CONTROL] = "control", [TRIAL_RETEST] = "suspect"};
    struct guard *g = s->guard;
    const struct trial *t = &s->trial;
    cli_note(g->cli, "offering %s: offset %" PRId64 ", count %zu", labels[t->phase],
             s->records.items[t->offer[0]]->offset, t->offer_count);
    bool needs_start = child_wait(&g->child, 0);
    if ((needs_start && !trial_topic_next_group(&s->topic)) ||
        !trial_topic_append(&s->topic, &s->records, t->offer, t->offer_count))
        return false;
    int error =
        needs_start ? child_start(&g->child, g->command, s->topic.name, s->topic.group_name) : 0;
    if (error != 0)
        return source_fail(&g->context, "cannot start %s: %s", g->command[0], strerror(error));
    return await_outcome(s);
}

static void put_error(struct json_writer *w, const struct child *child) {
    enum { DETAIL_BYTES = 16384 };
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    body_put_text(w, "error_class", child->status);
    if (!error_output_exception(&child->output, &text))
        error_output_last_line(&child->output, true, &text);
    json_name(w, "error");
    json_put_string(w, buf_span(&text));
    buf_clear(&text);
    error_output_detail(&child->output, DETAIL_BYTES, &text);
    json_name(w, "detail");
    json_put_string(w, buf_span(&text));
    buf_release(&text);
}

static bool request_skip(struct guard *g, struct kafka_position at) {
    struct remote *r = g->cli->remote;
    struct json_writer w;
    remote_begin_source(r, g->source);
    buf_add_str(&r->path, "/skip");
    json_writer_init(&w, &r->body);
    json_begin(&w, '{');
    body_put_text(&w, "group", g->group);
    body_put_text(&w, "topic", at.topic);
    body_put_number(&w, "partition", at.partition);
    json_name(&w, "offsets");
    json_begin(&w, '[');
    json_put_i64(&w, at.offset);
    json_end(&w, ']');
    put_error(&w, &g->child);
    json_end(&w, '}');
    remote_run(r, "POST", SKIP_WAIT_S);
    return remote_check(r, "skip") < 0 ||
           source_fail(&g->context, "Nixie did not confirm the dead letter");
}

static bool check_verdict_limit(struct guard *g) {
    return journal_recent_verdicts(&g->journal.state, clock_now_ms()) < (size_t)g->verdicts_max ||
           source_fail(&g->context, "--max-per-hour is reached");
}

static bool store_poison(struct isolation *s) {
    struct guard *g = s->guard;
    struct journal_state *state = &g->journal.state;
    if (!check_verdict_limit(g))
        return false;
    state->verdicts_ms[state->verdict_count++] = clock_now_ms();
    if (!save_journal(g) || !request_skip(g, s->at))
        return false;
    cli_error(g->cli, "partition %d, offset %" PRId64 ": stored as a dead letter (%s)",
              s->at.partition, s->at.offset, g->child.status);
    s->at.offset++;
    trial_report_stored(&s->trial);
    return true;
}

static bool run_trial(struct isolation *s) {
    static const char *const reasons[] = {
        [TRIAL_OUTAGE] =
            "other records crash the consumer too, which suggests an outage or a bad release",
        [TRIAL_NO_CONTROL] =
            "there are too few later records with other keys to rule out an outage",
        [TRIAL_NO_VERDICT] = "the consumer neither committed nor crashed",
    };
    load_trial(s);
    while (checkpoint(s)) {
        s->guard->has_progress |= s->trial.phase == TRIAL_DONE;
        if (trial_is_over(&s->trial))
            return s->trial.phase == TRIAL_DONE ||
                   source_fail(&s->guard->context, "%s", reasons[s->trial.phase]);
        if (!(s->trial.phase == TRIAL_POISON ? store_poison(s) : offer(s)))
            break;
    }
    return false;
}

static bool delete_trial_topic(struct guard *g) {
    if (g->journal.state.trial == 0)
        return true;
    /* Runs during shutdown too, and leaves the trial's error text alone. */
    static const atomic_bool never = false;
    struct source_context context = g->context;
    context.stopping = &never;
    struct trial_topic topic;
    bool ok =
        trial_topic_open(&topic, &context, g->journal.state.trial) && trial_topic_delete(&topic);
    if (!ok)
        cli_error(g->cli, "%s: %s", topic.name, context.error);
    trial_topic_close(&topic);
    return ok;
}

/* Always a new topic, because a process that outlived a killed guard may still read the old one. */
static bool create_trial_topic(struct isolation *s) {
    struct guard *g = s->guard;
    if (!delete_trial_topic(g))
        return source_fail(&g->context, "the previous trial topic still exists");
    uint64_t bits;
    if (getrandom(&bits, sizeof bits, 0) != sizeof bits)
        return source_fail(&g->context, "cannot get a random name for the trial topic");
    g->journal.state.trial = (int64_t)(bits >> 1 | 1);
    g->journal.state.partition = s->at.partition;
    if (!save_journal(g) || !trial_topic_open(&s->topic, &g->context, g->journal.state.trial))
        return false;
    cli_note(g->cli, "partition %d, offset %" PRId64 ": starting a trial in %s", s->at.partition,
             s->at.offset, s->topic.name);
    return trial_topic_create(&s->topic, g->topic);
}

/* Without a valid offset, only the consumer's auto.offset.reset says which records it would read. */
static bool read_pending_records(struct isolation *s) {
    struct guard *g = s->guard;
    int64_t low, high;
    if (!kafka_group_offset(&g->client, s->at, &s->at.offset) ||
        !kafka_client_watermarks(&g->client, s->at.topic, s->at.partition, &low, &high))
        return false;
    if (s->at.offset < low && low < high && !g->starts_at_beginning)
        return source_fail(&g->context,
                           "the group has no valid offset, and --from-beginning is not set");
    return kafka_records_read(&g->client, s->at, TRIAL_RECORDS_MAX, &s->records);
}

bool guard_isolate(struct guard *g, int32_t partition) {
    struct isolation *s = mem_alloc(sizeof *s);
    s->guard = g;
    s->at = (struct kafka_position){.topic = g->topic, .partition = partition};
    bool ok = read_pending_records(s);
    if (ok && s->records.count > 0)
        ok =
            check_verdict_limit(g) && await_empty_group(s) && create_trial_topic(s) && run_trial(s);
    child_stop(&g->child, g->grace_s * 1000);
    trial_topic_close(&s->topic);
    kafka_records_release(&s->records);
    free(s);

    struct journal_state *state = &g->journal.state;
    bool is_deleted = delete_trial_topic(g);
    if (source_is_stopping(&g->context))
        return ok; /* the next guard resumes the trial */
    if (is_deleted)
        state->trial = 0;
    state->rounds = 0;
    state->cleared_count = 0;
    return save_journal(g) && ok;
}
