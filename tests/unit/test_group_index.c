/* The indexes of cause groups, compared with scans of all groups after random operations. */
#define RIG_CHECKPOINTS 1
#include "topology_rig.h"

#include "engine/admin/queue_views.h"

static struct rig rig;
static struct rng rng;
static unsigned twins_seen, empty_seen, foreign_seen;

static void check_queue(const struct engine_state *st, const struct queue *q) {
    uint64_t letters = 0;
    for (const struct group *g = NULL; (g = group_next_in(st, NULL, g));) {
        if (!group_is_in(st, g, q))
            continue;
        letters += queue_at(st, g->queue)->deleted_at ? g->dead.count : g->count;
        foreign_seen += g->queue != q->place && g->count > 0;
        uint64_t scanned = 0, indexed = 0;
        for (const struct group *t = NULL; (t = group_next_in(st, NULL, t));)
            if (group_is_in(st, t, q) && span_equal(t->image.title, g->image.title))
                scanned += t->number;
        for (const struct group *t = NULL;
             (t = group_next_titled(st, q, g->image.title, g->image.culprit, t));)
            indexed += t->number;
        CHECK_EQ(indexed, scanned);
        twins_seen += scanned > g->number;
    }
    CHECK_EQ(queue_letter_count(st, q), letters);
    CHECK(queue_summary_is_consistent(rig.engine, q));
    if (queue_is_seen(q)) /* caches a summary for the next step */
        CHECK_EQ(view(&rig, q->name).dead_letters, letters);
}

static void check_trees(struct engine_state *st) {
    const int64_t since = rig.now - (int64_t)rng_below(&rng, 100000);
    uint64_t empty = 0, recent = 0;
    for (uint32_t i = 1; i <= st->group_count; i++) {
        const struct group *g = group_at(st, i);
        empty += g != NULL && group_is_empty(g) && cause_is_empty(st, g->image.key) ? g->number : 0;
        recent += g != NULL && group_event_at(g) >= since ? g->number : 0;
    }
    empty_seen += empty > 0;
    int64_t seen_at = 0;
    for (const struct group *g = NULL; (g = group_next_empty(st, g));
         seen_at = g->image.last_seen) {
        CHECK(g->image.last_seen >= seen_at);
        empty -= g->number;
    }
    for (const struct group *g = NULL; (g = group_next_event(st, since, g));)
        recent -= g->number;
    CHECK(empty == 0 && recent == 0);
}

static void random_operation(void) {
    static const char *const queues[] = {"a", "b", "c", "dlq"}, *const classes[] = {
                                                                    "Timeout", "KeyError",
                                                                    "Refused", "Conflict"};
    const uint64_t index = rng_below(&rng, 4), choice = rng_below(&rng, 40);
    const char *name = queues[index];
    uint64_t id;
    if (queue_in_use(&rig.engine->st, s(name)) == NULL) {
        while (engine_tick(rig.engine, rig.now) <= rig.now)
            rig_commit(&rig);
        declare(&rig, name,
                index < 2
                    ? "{\"x-dead-letter-exchange\":\"\",\"x-dead-letter-routing-key\":\"dlq\"}"
                    : NULL);
    } else if (choice == 0) {
        CHECK(engine_queue_delete(rig.engine, rig.now, s(name), true,
                                  &(struct act){.actor = s("ann")}) == OK);
    } else if (choice == 1) {
        CHECK(engine_queue_vacate(rig.engine, rig.now, s(name), NULL) == OK);
    } else if (choice < 15 && index < 3) {
        CHECK_EQ(publish(&rig, "", name), 1);
        settle_with(&rig, name, hold(&rig, name), SETTLE_REJECT, classes[choice % 4], "failed");
    } else if ((id = hold(&rig, name)) != 0) {
        settle_with(&rig, name, id, SETTLE_SUCCEED, NULL, NULL);
    }
}

static void the_indexes_equal_scans(void) {
    rng_seed(&rng, 1);
    topology_begin(&rig);
    for (unsigned step = 1; step <= 3000; step++) {
        rig.now += (int64_t)rng_below(&rng, 3) * 1000;
        random_operation();
        rig_commit(&rig);
        if (step % 300 == 0)
            topology_restart(&rig);
        struct engine_state *st = &rig.engine->st;
        CHECK(group_index_is_consistent(st));
        for (uint32_t i = st->oldest_queue; i != 0; i = queue_at(st, i)->newer)
            if (!queue_at(st, i)->dropping)
                check_queue(st, queue_at(st, i));
        if (rng_below(&rng, 4) == 0)
            check_trees(st);
    }
    CHECK(twins_seen > 100 && empty_seen > 100 && foreign_seen > 100 && rig_checkpoint_starts > 0);
    rig_end(&rig);
}

int main(void) {
    RUN(the_indexes_equal_scans);
    return check_done();
}
