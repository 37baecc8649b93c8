/* Dead-letter targets, as the model has them. */
#include "sim/model_int.h"

/* A message with its story and that once more has to fit a segment, else it stays: from about here on
 * the engine says. */
#define BIG_BYTES 20000

static bool is_allowed(const struct model *m, int to, int from) {
    uint8_t allow = m->queues[to].texts.allow;
    return !allow || allow & 1U << from;
}

static size_t first_since_redrive(const struct model_trail *t) {
    size_t i = t->n;
    while (i > 0 && t->reasons[i - 1] != REASON_MANUAL)
        i--;
    return i;
}

/* The trail with the mark that the first move after a redrive adds. */
static struct model_trail marked_trail(const struct model *m, const struct model_message *x) {
    struct model_trail t = x->trail;
    const uint32_t serial = (uint32_t)m->queues[x->queue].serial;
    if (t.is_resent && t.n + 2 <= TRAIL_MAX && (t.n == 0 || t.serials[t.n - 1] != serial)) {
        t.serials[t.n] = serial;
        t.reasons[t.n++] = REASON_MANUAL;
    }
    return t;
}

/* It died there of that, and was not rejected since. */
static bool comes_back(const struct model_trail *t, uint64_t serial, enum reason reason) {
    for (size_t i = t->n; i > first_since_redrive(t); i--) {
        enum reason was = (enum reason)t->reasons[i - 1];
        if (was == REASON_PERMANENT || was == REASON_REJECTED)
            return false;
        if (t->serials[i - 1] == serial && was == reason)
            return true;
    }
    return false;
}

int target_of(const struct model *m, const struct model_message *x, enum reason reason) {
    const struct model_queue *q = &m->queues[x->queue];
    const struct model_trail trail = marked_trail(m, x);
    int to = q->texts.target - 1;
    if (to < 0 || !(q->policy.target_reasons & 1U << reason) || !m->queues[to].exists ||
        to == x->queue || !is_allowed(m, to, x->queue) || x->trail.n == TRAIL_MAX ||
        comes_back(&trail, m->queues[to].serial, reason))
        return -1;
    return to;
}

int target_with_room(struct run *r, const struct model_message *x, enum reason reason) {
    struct message_view v;
    int to = target_of(r->m, x, reason);
    if (to < 0)
        return to;
    /* Who of those that die in a tick comes before the target is full, the engine says, too. */
    const struct policy *p = &r->m->queues[to].policy;
    bool depends_on_order = r->tick && (p->messages_max || p->bytes_max);
    if (!depends_on_order && queue_is_full(r->m, to, 1, x->payload.bytes))
        return -1;
    if (!depends_on_order && !r->op->ended_tight &&
        x->payload.bytes + x->headers.bytes + 4000 * x->deliveries < BIG_BYTES)
        return to;
    return remember(r, r->look && engine_has(r, x, &v)) ? -1 : to;
}

void move_to(struct model *m, struct model_message *x, int queue) {
    m->queues[x->queue].ledger.moved_out++;
    m->queues[queue].ledger.moved_in++;
    x->origin = x->origin < 0 ? (int8_t)x->queue : x->origin == queue ? -1 : x->origin;
    x->queue = queue;
    x->group = 0;
    stand_in_line(m, x);
}

/* Its trail tells that it had been there before it first was where it comes from. */
static bool leads_back(const struct model_trail *t, uint64_t from, uint64_t to) {
    size_t i = first_since_redrive(t);
    while (i < t->n && t->serials[i] != from && t->serials[i] != to)
        i++;
    return i < t->n && t->serials[i] == to;
}

int model_owner_of(const struct model_message *x) {
    return x->source && x->state != STATE_SUCCEEDED ? x->source - 1 : x->queue;
}

bool model_is_in(const struct model_message *x, int queue) {
    return x->queue == queue || model_owner_of(x) == queue;
}

bool will_be_letter(const struct model *m, const struct model_message *x, enum reason reason) {
    int to = target_of(m, x, reason);
    const struct model_trail trail = marked_trail(m, x);
    return x->origin != to && !leads_back(&trail, m->queues[x->queue].serial, m->queues[to].serial);
}

void restore_settings(const struct model *m, const struct model_message *of,
                      struct model_message *x) {
    if (of->source) {
        x->ttl_ms = of->saved.ttl_ms;
        x->max_retries = of->saved.max_retries;
        x->has_own_max_retries = of->saved.has_own_max_retries;
        if (x->is_ordered && of->saved.rank && of->saved.serial == m->queues[x->queue].serial)
            x->rank = of->saved.rank;
    }
    x->source = 0;
}

void model_mark_delayed(struct run *r) {
    for (size_t i = 0; i < r->m->message_count; i++)
        r->m->messages[i].was_delayed = false;
    for (size_t i = 0; i < r->op->delayed_count; i++)
        model_find(r->m, r->op->delayed[i])->was_delayed = true;
}

int model_way_of(const struct model *m, int via, const struct model_message *x) {
    if (via != x->queue || (x->state == STATE_DEAD && !x->was_moved))
        return via;
    const int home = x->was_delayed ? model_owner_of(x) : x->origin;
    return m->queues[home].exists ? home : -1;
}

void send_to(struct model *m, struct model_message *x, int queue) {
    size_t group = model_primary(m, m->groups[x->group - 1].key);
    move_to(m, x, queue);
    restore_settings(m, x, x);
    if (m->groups[group].queue == queue && m->groups[group].failed_in == queue)
        x->group = group + 1;
}

void supersede(struct model_message *x, uint64_t copy) {
    x->edited_to = copy;
    x->was_moved |= x->state == STATE_PENDING;
    x->state = STATE_DEAD;
    x->is_alone = x->is_retry = false;
    x->next_at = 0;
}

void dead_letter(struct run *r, struct model_message *x, int to, enum reason reason) {
    struct model *m = r->m;
    int from = x->queue;
    size_t group = x->group;
    uint64_t dead_seq = x->dead_seq;
    x->trail = marked_trail(m, x);
    x->trail.is_resent = false;
    x->trail.serials[x->trail.n] = (uint32_t)m->queues[from].serial;
    x->trail.reasons[x->trail.n++] = (uint8_t)reason;
    int owner = model_owner_of(x);
    if (owner == from) {
        x->saved.serial = m->queues[from].serial;
        x->saved.rank = x->is_ordered ? x->rank : 0;
        x->saved.ttl_ms = x->ttl_ms;
        x->saved.max_retries = x->max_retries;
        x->saved.has_own_max_retries = x->has_own_max_retries;
    }
    x->source = 0;
    move_to(m, x, to);
    if (r->tick)
        x->group = group; /* until its death has its turn */
    x->state = STATE_PENDING;
    x->retry_count = 0;
    x->max_retries = m->queues[to].policy.max_retries;
    x->has_own_max_retries = false;
    x->ttl_ms = x->expires_at = 0;
    x->deliveries_before = x->deliveries;
    x->exempt_deliveries = 0;
    x->dead_seq = 0;
    if (x->origin >= 0 && !leads_back(&x->trail, m->queues[from].serial, m->queues[to].serial)) {
        x->dead_seq = dead_seq;
        x->source = owner + 1;
        if (owner == to)
            x->saved.rank = 0;
        letter_lies_in(r, x, to);
    }
    join_crowd(r, x);
    touch(x, r->op->now);
    tell(m, x, r->op->now,
         (struct model_line){
             .event = EVENT_DEAD_LETTERED, .moved_from = (int8_t)from, .moved_to = (int8_t)to});
}

static bool is_worked_on(const struct model *m, int queue) {
    bool is = m->queues[queue].ledger.succeeded + m->queues[queue].failures > 0;
    for (size_t i = 0; i < m->message_count; i++)
        is |= m->messages[i].queue == queue && m->messages[i].state == STATE_PROCESSING;
    return is;
}

bool end_delay(struct run *r, struct model_message *x, int to) {
    struct model *m = r->m;
    int from = x->queue;
    if (is_worked_on(m, from) ||
        !remember(r, r->look && look_inside(r->look, x->id, 0, EVENT_NONE).died_at != r->op->now))
        return false;
    x->trail = marked_trail(m, x);
    x->trail.serials[x->trail.n] = (uint32_t)m->queues[from].serial;
    x->trail.reasons[x->trail.n++] = REASON_EXPIRED;
    x->source = 0;
    move_to(m, x, to);
    x->waiting = x->is_retry = x->is_alone = false;
    x->retry_count = 0;
    x->max_retries = m->queues[to].policy.max_retries;
    x->has_own_max_retries = false;
    x->ttl_ms = x->expires_at = x->next_at = 0;
    x->deliveries_before = x->deliveries;
    x->exempt_deliveries = 0;
    join_crowd(r, x);
    touch(x, r->op->now);
    tell(m, x, r->op->now,
         (struct model_line){
             .event = EVENT_DEAD_LETTERED, .moved_from = (int8_t)from, .moved_to = (int8_t)to});
    return true;
}

/* Targets must not lead back, and the target has a say. */
enum err target_check(const struct model *m, int queue, const struct queue_texts *texts) {
    if (!texts->target ||
        (m->queues[queue].exists && m->queues[queue].texts.target == texts->target))
        return OK;
    for (int at = texts->target - 1; at >= 0;) {
        if (at == queue)
            return ERR_TARGET_CYCLE;
        at = m->queues[at].exists ? m->queues[at].texts.target - 1 : -1;
    }
    int to = texts->target - 1;
    return m->queues[to].exists && !is_allowed(m, to, queue) ? ERR_TARGET_REFUSED : OK;
}
