/* Whose turn it is, as the model has it. Nothing is kept but each message's place among those of its key, and how
 * many there were in a fair queue. */
#include "sim/model_int.h"

static bool is_unfinished(const struct model_message *x) {
    return x->state == STATE_PENDING || x->state == STATE_PROCESSING;
}

/* It counts among those of its key: unfinished, or, where the queue parks, dead with nothing sent in
 * its place. */
static bool counts(const struct model *m, const struct model_message *x) {
    bool parks = m->queues[x->queue].policy.order == ORDER_PARK;
    return x->is_ordered &&
           (is_unfinished(x) || (x->state == STATE_DEAD && parks && !x->edited_to));
}

static bool has_its_key(const struct model_message *x, const struct model_message *other) {
    return other->key.tag == x->key.tag && other->queue == x->queue &&
           is_same_key(other->key, x->key);
}

/* Without a key there is only what stands in one's own place. */
bool is_same_line(struct key a, uint64_t a_rank, struct key b, uint64_t b_rank) {
    return a.tag == b.tag && is_same_key(a, b) && (a.bytes > 0 || a_rank == b_rank);
}

bool model_is_of_its_key(const struct model *m, const struct model_message *x,
                         const struct model_message *other) {
    return other->queue == x->queue && is_same_line(other->key, other->rank, x->key, x->rank) &&
           counts(m, other);
}

bool model_is_superseded_in_line(const struct model *m, const struct model_message *x) {
    if (m->queues[x->queue].policy.order != ORDER_PARK || !x->is_ordered || x->edited_to)
        return false;
    for (size_t i = 0; i < m->message_count; i++) {
        const struct model_message *other = &m->messages[i];
        if (other->id > x->id && other->rank == x->rank && model_is_of_its_key(m, x, other))
            return true;
    }
    return false;
}

/* A letter in another queue that still parks its key in this one. */
static bool holds_key(const struct model *m, int queue, const struct model_message *x) {
    const struct model_queue *q = &m->queues[queue];
    return x->source == queue + 1 && x->saved.rank && x->saved.serial == q->serial &&
           q->policy.order == ORDER_PARK && !x->edited_to &&
           (is_unfinished(x) || x->state == STATE_DEAD);
}

static uint64_t rank_in(int queue, const struct model_message *x) {
    return x->queue == queue ? x->rank : x->saved.rank;
}

static const struct model_message *head_of_key(const struct model *m, int queue,
                                               const struct model_message *x) {
    const struct model_message *head = x;
    for (size_t i = 0; i < m->message_count; i++) {
        const struct model_message *other = &m->messages[i];
        uint64_t rank = rank_in(queue, other), head_rank = rank_in(queue, head);
        /* A copy has the rank of its original, and follows it. */
        bool is_before = rank != head_rank ? rank < head_rank : other->id < head->id;
        if (is_before && is_same_line(other->key, rank, x->key, rank_in(queue, x)) &&
            (other->queue == queue ? counts(m, other) : holds_key(m, queue, other)))
            head = other;
    }
    return head;
}

static bool is_parked_by_hand(const struct model *m, const struct model_message *x) {
    for (unsigned i = 0; i < MODEL_SHARED_KEYS; i++)
        if (m->queues[x->queue].parked[i].at && is_same_key(shared_key(i), x->key))
            return true;
    return false;
}

enum standing model_standing(const struct model *m, const struct model_message *x) {
    if (x->state != STATE_PENDING)
        return GOES;
    bool in_batches = m->queues[x->queue].policy.order == ORDER_BATCH;
    if (in_batches && x->waiting)
        return GOES; /* when its time has come, that is */
    if (is_parked_by_hand(m, x))
        return PARKED;
    if (!x->is_ordered)
        return GOES;
    const struct model_message *head = head_of_key(m, x->queue, x);
    if (head->state == STATE_DEAD || head->queue != x->queue)
        return PARKED;
    if (head != x)
        return HELD;
    bool is_in_work = false, is_exclusive = !in_batches;
    for (size_t i = 0; i < m->message_count; i++) {
        const struct model_message *other = &m->messages[i];
        if (!model_is_of_its_key(m, x, other))
            continue;
        is_in_work |= other->state == STATE_PROCESSING;
        is_exclusive |= other->redrive_count > 0 && !other->dead_seq;
    }
    return is_exclusive && is_in_work ? HELD : GOES;
}

enum state model_state(const struct model *m, const struct model_message *x) {
    return model_standing(m, x) == PARKED ? STATE_PARKED : x->state;
}

bool model_parks(const struct model *m, int queue, const struct model_message *x) {
    bool blocks =
        x->queue == queue ? x->state == STATE_DEAD && counts(m, x) : holds_key(m, queue, x);
    return blocks && head_of_key(m, queue, x) == x;
}

void stand_in_line(const struct model *m, struct model_message *x) {
    enum order order = m->queues[x->queue].policy.order;
    x->is_ordered = order == ORDER_BATCH || (order != ORDER_NONE && x->key.bytes > 0);
    x->rank = x->id;
}

void join_crowd(struct run *r, struct model_message *x) {
    const struct policy *p = &r->m->queues[x->queue].policy;
    x->crowd = CROWD_NONE;
    if (!p->is_fair || p->order != ORDER_NONE || x->key.bytes == 0)
        return;
    size_t others = 0;
    for (size_t i = 0; i < r->m->message_count; i++) {
        const struct model_message *other = &r->m->messages[i];
        others += other != x && other->crowd && is_unfinished(other) && has_its_key(x, other);
    }
    x->crowd = others < LIMIT_FEW_OF_KEY    ? CROWD_FEW
               : others < LIMIT_MANY_OF_KEY ? CROWD_MANY
                                            : CROWD_MOST;
    if (r->tick) /* how many of them were finished before, the engine says */
        x->crowd = (enum crowd)remember(
            r, r->look ? look_inside(r->look, x->id, 0, EVENT_NONE).crowd : CROWD_NONE);
}

/* -- the next of a queue ------------------------------------------------------------------------------ */

static bool is_ready(const struct model *m, const struct model_message *x) {
    return x->state == STATE_PENDING && !x->waiting && model_standing(m, x) == GOES;
}

/* Messages of crowded keys go behind the others. Retries that have had their share go last. */
enum turn { AT_ONCE, OF_MANY, OF_MOST, TRIED_ENOUGH, TURNS };

static enum turn turn_of(const struct model_message *x, bool fresh_first) {
    if (x->crowd >= CROWD_MANY)
        return x->crowd == CROWD_MANY ? OF_MANY : OF_MOST;
    return fresh_first && x->retry_count > 0 ? TRIED_ENOUGH : AT_ONCE;
}

static bool goes_before(const struct model_message *a, const struct model_message *b,
                        bool fresh_first) {
    enum turn a_turn = turn_of(a, fresh_first), b_turn = turn_of(b, fresh_first);
    return a_turn != b_turn ? a_turn < b_turn
                            : a->priority > b->priority; /* else by id, as they stand */
}

/* Of the first ones of those that go behind others the nearest that has waited for a second. */
static struct model_message *first_behind(struct model_message *const first[static TURNS],
                                          int64_t now) {
    struct model_message *best = NULL;
    for (enum turn t = OF_MANY; t < TURNS; t++) {
        struct model_message *x = first[t];
        if (t == TRIED_ENOUGH || !x || x->updated_at + 1000 > now)
            continue;
        if (!best || x->priority > best->priority ||
            (x->priority == best->priority && x->id < best->id))
            best = x;
    }
    return best;
}

/* One in ten is one that goes behind others. */
struct model_message *model_first_ready(struct model *m, int queue, int64_t now) {
    struct model_message *best = NULL, *first[TURNS] = {0};
    bool fresh_first = model_budget_is_spent(m, queue, now);
    for (size_t i = 0; i < m->message_count; i++) {
        struct model_message *x = &m->messages[i];
        if (x->queue != queue || !is_ready(m, x))
            continue;
        if (!best || goes_before(x, best, fresh_first))
            best = x;
        struct model_message **of_turn = &first[turn_of(x, fresh_first)];
        if (!*of_turn || goes_before(x, *of_turn, fresh_first))
            *of_turn = x;
    }
    struct model_message *behind = m->queues[queue].passed >= 9 ? first_behind(first, now) : NULL;
    return behind ? behind : best;
}

bool model_went_behind(const struct model *m, const struct model_message *x) {
    enum turn turn = turn_of(x, false);
    for (size_t i = 0; i < m->message_count && turn > AT_ONCE; i++) {
        const struct model_message *other = &m->messages[i];
        if (other->queue == x->queue && is_ready(m, other) && turn_of(other, false) < turn)
            return true;
    }
    return false;
}

size_t count_ready(const struct model *m, int queue) {
    size_t n = 0;
    for (size_t i = 0; i < m->message_count; i++)
        n += m->messages[i].queue == queue && is_ready(m, &m->messages[i]);
    return n;
}
