/* The broker of the world of sources, and the application that consumes from it. */
#include "sim/source_world.h"

#define UNPROCESSED_MAX 48

unsigned record_key(const struct broker_record *r) {
    return r->tag / TOPICS % KEYS;
}

struct span topic_name(int topic) {
    static const char *const names[] = {"a", "b", "c", "dead"};
    return span_str(names[topic]);
}

int topic_index(struct world *w, struct span name) {
    for (int topic = 0; topic <= DEAD_TOPIC; topic++)
        if (span_equal(name, topic_name(topic)))
            return topic;
    world_fail(w, "a round goes to the unknown topic %.*s", (int)name.n, (const char *)name.p);
}

/* Some are large, so that the log has segments to compact. */
struct span record_payload(const struct broker_record *r) {
    static uint32_t words[1024];
    words[0] = r->tag;
    words[1] = r->edit;
    return span_of(words, r->tag % 4 == 0 ? sizeof words : 2 * sizeof *words);
}

struct broker_record record_of_payload(struct world *w, struct span payload) {
    uint32_t words[2] = {0};
    if (payload.n >= sizeof words)
        memcpy(words, payload.p, sizeof words);
    const struct broker_record r = {.tag = words[0], .edit = words[1]};
    if (r.tag == 0 || r.tag > w->sources->message_count || !span_equal(payload, record_payload(&r)))
        world_fail(w, "a letter has a payload that was never published");
    return r;
}

struct broker_record record_append(struct world *w, int topic, struct broker_record r) {
    struct broker_topic *t = &w->sources->topics[topic];
    if (t->count == BROKER_RECORDS_MAX)
        world_fail(w, "topic %d overflows", topic);
    r.serial = ++w->sources->serials;
    r.stored_end = 0;
    if (topic != DEAD_TOPIC) {
        r.topic = topic;
        r.published_at = w->now;
        r.offset = t->next_offset++;
    }
    return t->records[t->count++] = r;
}

void record_remove(struct broker_topic *t, size_t index) {
    t->count--;
    memmove(t->records + index, t->records + index + 1, (t->count - index) * sizeof *t->records);
}

/* -- the application --------------------------------------------------------------------------- */

static bool may_produce(const struct source_world *s) {
    unsigned unprocessed = 0;
    for (uint32_t tag = 1; tag <= s->message_count; tag++)
        unprocessed += !s->messages[tag].is_processed && !s->messages[tag].is_expired;
    return !s->is_healed && unprocessed < UNPROCESSED_MAX && s->message_count + 1 < LEDGER_MESSAGES;
}

static void dead_letter(struct world *w, struct broker_record r) {
    r.failed_serial = dice(w, 3) == 0 ? r.serial : 0;
    r.died_at = w->now;
    if (w->sources->hides_times)
        r.published_at = 0;
    if (dice(w, 3) == 0) /* the consumer copies no headers */
        r.mark = (struct redrive_mark){0};
    if (dice(w, 10) == 0)
        r.offset = -1;
    (void)record_append(w, DEAD_TOPIC, r);
    if (dice(w, 20) == 0) /* it fails once more after a redelivery */
        (void)record_append(w, DEAD_TOPIC, r);
}

/* A new message that fails at its first delivery. */
static void produce(struct world *w, int topic, struct redrive_mark inherited) {
    struct source_world *s = w->sources;
    if (may_produce(s))
        dead_letter(w, (struct broker_record){.tag = ++s->message_count,
                                              .serial = ++s->serials,
                                              .topic = topic,
                                              .offset = s->topics[topic].next_offset++,
                                              .published_at = w->now - s->retry_ms,
                                              .mark = inherited});
}

static void fail(struct world *w, struct broker_record r) {
    struct broker_topic *t = &w->sources->retries;
    if (t->count == BROKER_RECORDS_MAX)
        world_fail(w, "the retries overflow");
    r.died_at = w->now + w->sources->retry_ms;
    t->records[t->count++] = r;
    broker_finish_retries(w);
}

void broker_finish_retries(struct world *w) {
    for (struct broker_topic *t = &w->sources->retries;
         t->count > 0 && t->records[0].died_at <= w->now; record_remove(t, 0))
        dead_letter(w, t->records[0]);
}

void step_produce(struct world *w) {
    for (uint64_t n = 1 + dice(w, 12); n > 0; n--)
        produce(w, (int)dice(w, TOPICS), (struct redrive_mark){0});
}

void step_consume(struct world *w) {
    struct source_world *s = w->sources;
    struct broker_topic *t = &s->topics[dice(w, TOPICS)];
    for (uint64_t n = 1 + dice(w, 8); n > 0 && t->count > 0 && !t->is_stalled; n--) {
        const struct broker_record r = t->records[0];
        record_remove(t, 0);
        s->messages[r.tag].attended_step = w->report->step;
        if (!s->is_healed && dice(w, 15) == 0)
            produce(w, (int)dice(w, TOPICS), r.mark);
        bool fails = dice(w, 100) < s->failure_percent;
        bool vanishes = fails && dice(w, 8) == 0; /* its dead-lettering is broken */
        world_note(w, "message %u %s", r.tag,
                   vanishes ? "vanishes"
                   : fails  ? "fails"
                            : "is processed");
        if (!fails)
            s->messages[r.tag].is_processed = true;
        else if (!vanishes)
            fail(w, r);
    }
}

/* -- faults ------------------------------------------------------------------------------------ */

void step_broker_fault(struct world *w) {
    static const unsigned percents[] = {0, 0, 0, 10, 50, 100};
    struct source_world *s = w->sources;
    int topic = (int)dice(w, TOPICS);
    struct broker_topic *t = &s->topics[topic];
    if (t->is_missing || t->is_down || t->is_stalled) {
        t->is_missing = t->is_down = t->is_stalled = false;
        world_note(w, "topic %d is healthy", topic);
        return;
    }
    switch (dice(w, 8)) {
    case 0:
        t->count = 0;
        t->cleared_step = w->report->step;
        t->next_offset = 0;
        t->is_missing = dice(w, 2);
        world_note(w, "topic %d is %s", topic, t->is_missing ? "deleted" : "recreated");
        break;
    case 1:
        t->is_down = true;
        world_note(w, "topic %d is down", topic);
        break;
    case 2:
    case 3:
        t->is_stalled = true;
        world_note(w, "the consumer of topic %d stalls", topic);
        break;
    default:
        s->failure_percent = percents[dice(w, sizeof percents / sizeof *percents)];
        world_note(w, "the consumer fails %u%%", s->failure_percent);
    }
}
