#include "engine/redrive/sources/targets.h"

#include "base/mem.h"
#include "engine/redrive/sources/outbound.h"
#include "engine/redrive/sources/return_time.h"
#include "engine/send_targets.h"
#include "engine/store/envelopes.h"
#include "engine/store/read.h"
#include "model/dialect/attempt.h"
#include "model/dialect/table.h"
#include "model/dialect/task_limit.h"
#include "model/metadata/envelope.h"
#include "model/metadata/metadata.h"

#include <stdlib.h>
#include <sys/param.h>

#define EXAMINED_MAX 1000  /* letters of one destination that are all read */
#define EXAMINED_STRIDE 16 /* among the later ones */

static struct send_target *find_or_add(struct send_targets *all, struct span topic,
                                       struct span consumer) {
    uint64_t hash = hash64(consumer, hash64(topic, 0));
    for (struct hash_link *link = hash_table_first(&all->by_name, hash); link;
         link = hash_table_next(link)) {
        struct send_target *t = (struct send_target *)link;
        if (span_equal(t->topic, topic) && span_equal(t->consumer, consumer))
            return t;
    }
    struct send_target *t = mem_alloc(sizeof *t);
    struct span texts[] = {topic, consumer};
    t->texts = spans_keep(texts, 2);
    t->original_offset = -1;
    t->topic = texts[0];
    t->consumer = texts[1];
    hash_table_add(&all->by_name, &t->link, hash);
    *(all->last ? &all->last->next : &all->first) = t;
    return all->last = t;
}

static void examine(struct engine *e, struct send_targets *all, const struct slot *s,
                    struct send_target *t) {
    struct record_message m;
    struct source_origin origin;
    struct envelope v;
    read_message_but(e, s, DEADLINE_PAYLOAD_MAX, &e->provenance, &m);
    if (!source_origin_unpack(m.provenance, &origin))
        return;
    if (m.parent_id == 0)
        death_times_add(&all->death_times, e, s, &origin, m.created_at);
    t->last_died_at = MAX(t->last_died_at, m.created_at);
    if (t->example_count == TARGET_EXAMPLES_MAX)
        return;
    t->is_return |= source_origin_returns_to(&origin, t->topic);
    struct attempt_history history = attempt_history_read(metadata_unpack(m.envelope).headers);
    history.has_unknown_retries |=
        m.payload.p != NULL && task_limit_is_set(TASK_RETRY_COUNT, (struct span){0}, m.payload);
    const bool has_mapped_count = span_equal_str(origin.dialect, "custom") && origin.attempts > 1;
    t->retry_ms = MAX(t->retry_ms, history.retry_ms);
    t->has_unknown_retries |= (history.has_unknown_retries || has_mapped_count) &&
                              !dialect_is_proof_final(origin.dialect);
    if (origin.partition >= 0 && origin.offset > t->original_offset &&
        span_equal(origin.topic, t->topic)) {
        t->original_partition = origin.partition;
        t->original_offset = origin.offset;
    }
    uint64_t signature =
        (origin.attempts > 1 || history.has_unknown_retries) +
        hash64(origin.dialect, hash64(origin.read_from, message_has_deadline(e, &m)));
    if (envelope_unpack(m.envelope, &v) == OK && v.key_count > 0)
        signature = hash64(v.keys[0], signature);
    for (size_t i = 0; i < t->example_count; i++)
        if (t->examples[i].signature == signature)
            return;
    t->examples = mem_grow(t->examples, (t->example_count + 1) * sizeof *t->examples);
    t->examples[t->example_count++] = (struct target_example){s->id, signature};
}

struct send_target *send_targets_add(struct engine *e, struct send_targets *all,
                                     const struct slot *s, const struct outbound_route *route) {
    struct send_target *t = find_or_add(all, route->topic, route->consumer);
    t->is_return |= route->is_return;
    if (++t->letters <= EXAMINED_MAX || t->letters % EXAMINED_STRIDE == 0)
        examine(e, all, s, t);
    return t;
}

const char *engine_send_target(struct engine *e, uint64_t id, struct span topic,
                               bool has_new_payload, struct send_targets *targets) {
    uint32_t i = slot_find(&e->st, id);
    if (!i)
        return NULL;
    const struct slot *s = slot_at(&e->st, i);
    const struct outbound_route route = outbound_route(e, s, topic, has_new_payload);
    if (route.is_outbound && !route.refusal)
        (void)send_targets_add(e, targets, s, &route);
    return route.refusal;
}

void send_targets_release(struct send_targets *targets) {
    for (struct send_target *t; (t = targets->first);) {
        targets->first = t->next;
        free(t->examples);
        free(t->texts);
        free(t);
    }
    hash_table_release(&targets->by_name);
    *targets = (struct send_targets){0};
}
