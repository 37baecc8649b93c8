/* The life of the world of sources, and the comparison of its ledger with the broker and the engine. */
#include "sim/source_world.h"

#include "base/mem.h"
#include "engine/topology.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

bool source_expect(struct world *w, const char *operation, enum err result) {
    w->report->operations++;
    if (result != OK && result != ERR_DISK_FULL)
        world_fail(w, "%s: %s", operation, err_text(result));
    return result == OK;
}

size_t source_list(struct world *w, int state, const uint64_t **ret_ids) {
    static uint64_t ids[LETTERS_HELD_MAX];
    size_t count;
    engine_list(w->engine, SOURCE_NAME, &(struct list){.state = state, .limit = LETTERS_HELD_MAX},
                ids, &count);
    if (count == LETTERS_HELD_MAX)
        world_fail(w, "the letters multiply");
    *ret_ids = ids;
    return count;
}

static void find_messages(struct world *w) {
    struct source_world *s = w->sources;
    for (uint32_t tag = 1; tag <= s->message_count; tag++)
        s->messages[tag].is_in_broker = s->messages[tag].is_held = false;
    for (const struct broker_topic *t = s->topics; t <= s->topics + DEAD_TOPIC; t++)
        for (size_t i = 0; i < t->count; i++)
            s->messages[t->records[i].tag].is_in_broker = true;
    for (size_t i = 0; i < s->retries.count; i++)
        s->messages[s->retries.records[i].tag].is_in_broker = true;
    const uint64_t *ids;
    for (size_t i = source_list(w, -1, &ids); i-- > 0;) {
        struct message_view m;
        if (engine_letter(w->engine, ids[i], &m) != OK || m.state == STATE_PENDING)
            world_fail(w, "P1: letter %" PRIu64 " is unreadable or waits for a worker", ids[i]);
        s->messages[record_of_payload(w, m.payload).tag].is_held = true;
    }
}

unsigned source_check_ledger(struct world *w) {
    struct source_world *s = w->sources;
    world_verify(w); /* includes the conservation equation, and the counts of jobs */
    find_messages(w);
    unsigned unprocessed = 0;
    for (uint32_t tag = 1; tag <= s->message_count; tag++) {
        struct ledger_message *m = &s->messages[tag];
        m->is_expired = !m->is_processed && !m->is_in_broker && !m->is_held;
        if (m->is_expired && (m->sent_at == 0 || w->now < m->sent_at + KEEP_SENT_SECONDS * 1000))
            world_fail(w, "P1: message %u is lost", tag);
        unprocessed += !m->is_processed && !m->is_expired;
    }
    return unprocessed;
}

/* Confirmations that the log may have lost allow a repeat. */
static void survive(struct world *w, uint64_t end) {
    struct source_world *s = w->sources;
    for (struct ledger_letter *l = s->letters; l < s->letters + LEDGER_LETTERS; l++)
        if (l->confirmed_end > end)
            l->confirmed_end = l->confirmed_count = 0;
    for (struct ledger_job *j = s->jobs; j < s->jobs + LEDGER_JOBS; j++)
        memset(j->outcomes_end, 0, sizeof j->outcomes_end);
    runner_forget_lost_passes(w, end);
    runner_follow_samples(w, false);
    (void)source_check_ledger(w);
    engine_came_back(w->engine, w->now, 0);
    log_look_for_room(w->log);
    while (engine_begin(w->engine, w->now))
        world_commit_safely(w);
}

/* Smaller seeds reproduce recorded faults. */
static void choose_retries(const struct world *w, struct source_world *s) {
    const uint64_t bits = hash64(span_of(&w->seed, sizeof w->seed), 0);
    const bool is_control = w->control == CONTROL_RETRY_IGNORED;
    if (!is_control && (w->seed < 20000 || bits % 4 == 0))
        return;
    s->hides_times = !is_control && bits % 4 == 1;
    s->retry_ms = (int64_t)(bits / 4 % (RETRY_MAX_MS + 1));
}

static void begin(struct world *w) {
    w->sources = mem_alloc(sizeof *w->sources);
    choose_retries(w, w->sources);
    world_commit_safely(w);
    log_look_for_room(w->log);
    world_commit_safely(w);
    char extensions[48];
    snprintf(extensions, sizeof extensions, "{\"keep_sent_seconds\":%d}",
             w->control == CONTROL_COPY_FORGOTTEN ? 0 : KEEP_SENT_SECONDS);
    struct policy policy = policy_default();
    policy.keep_succeeded_max = 0;
    const struct policy_texts texts = {.extensions = span_str(extensions)};
    bool is_new;
    if (engine_queue_put(w->engine, w->now, SOURCE_NAME, &policy, &texts, &(struct act){0},
                         &is_new) != OK)
        world_fail(w, "the queue was not created");
    source_world_add_source(w);
    world_commit_safely(w);
}

static void release(struct world *w) {
    runner_abandon(w);
    free(w->sources);
}

const struct world_kind world_of_sources = {
    .name = "sources",
    .begin = begin,
    .release = release,
    .certain = runner_acknowledge,
    .before_crash = runner_abandon,
    .survive = survive,
    .step = source_world_step,
    .settle_all = source_world_heal,
};
