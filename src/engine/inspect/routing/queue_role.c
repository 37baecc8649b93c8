/* The role of a queue, for callers outside the engine. */
#include "engine/inspect/routing/role.h"
#include "engine/queues.h"
#include "engine/store/context.h"
#include "engine/topology.h"

struct role_verdict engine_queue_role(const struct engine *e, struct span queue) {
    const struct queue *q = queue_by_name(&e->st, queue);
    const struct role_verdict missing = {.role = QUEUE_ROLE_WORK, .reason = "the default"};
    return q ? queue_role_of(&e->st, q) : missing;
}

static int64_t later(int64_t a, int64_t b) {
    return a > b ? a : b;
}

int64_t engine_queue_unattended(const struct engine *e, int64_t now, const struct queue_view *q) {
    int64_t since =
        later(later(q->claimed_at, q->created_at), later(e->first_tick_at, q->oldest_ready_at));
    bool is_attended = q->waiting > 0 || q->count[STATE_PROCESSING] > 0;
    if (q->ready == 0 || is_attended || q->paused_at || now - since <= LIMIT_WORKER_SEEN_MS)
        return 0;
    return role_needs_workers(engine_queue_role(e, q->name)) ? since : 0;
}
