/* What a tick does of jobs and dead letters, as the model has them. In which order the turns of a
 * tick did what is the engine's: what became of each letter is looked up, and the entries on the
 * audit say how far each job came; all of it is checked against what a job may do. */
#include "sim/model_int.h"

#include "base/limits.h"
#include "engine/delivery/dead_letters/policy_discard.h"

#include <stdio.h>

/* -- retention --------------------------------------------------------------------------------------- */

static int64_t retained_until(const struct model *m, const struct model_message *x) {
    int64_t keep_ms = m->queues[x->queue].policy.keep_dead_ms;
    if (!keep_ms || !x->dead_seq || !x->group || x->state == STATE_DISCARDED)
        return INT64_MAX;
    int64_t until = x->died_at + keep_ms;
    return until < x->idempotency_until ? x->idempotency_until : until;
}

/* With many groups a walk over them may be that late. */
static int64_t lateness(const struct model *m, int queue) {
    int64_t groups = 0;
    for (size_t i = 0; i < m->group_count; i++)
        groups += m->groups[i].exists && m->groups[i].queue == queue;
    return groups / 10;
}

/* -- before ------------------------------------------------------------------------------------------ */

/* Then it is known what it finds; else letters may have gone before it came to them, or match now and
 * did not when it passed them. */
static bool selects_alone(const struct run *r, const struct model_job *j) {
    const struct model *m = r->m;
    if (j->filter.by == BY_EXPIRES || j->filter.by == BY_EDITED)
        return false;
    for (size_t i = 0; i < m->job_count; i++)
        if (m->jobs[i].acts && &m->jobs[i] != j)
            return false;
    for (size_t i = 0; i < m->message_count; i++)
        if (retained_until(m, &m->messages[i]) <= r->op->now)
            return false;
    return m->dropping_messages == 0 && !j->adopts;
}

void jobs_begin_tick(struct run *r) {
    struct model *m = r->m;
    for (size_t i = 0; i < m->job_count; i++) {
        struct model_job *j = &m->jobs[i];
        j->acts = j->state == JOB_RUNNING;
        j->has_selected = false;
        j->adopts = j->adopts && !model_job_has_ended(j);
        j->last = (struct letter_place){INT64_MIN, 0};
    }
    for (size_t i = 0; i < m->job_count; i++) {
        struct model_job *j = &m->jobs[i];
        if (!j->acts || !j->selecting || j->kind == JOB_CANCEL)
            continue;
        if (selects_alone(r, j))
            j->has_selected = job_select(r, j);
        else
            j->adopts = true;
    }
}

/* -- what becomes of letters ------------------------------------------------------------------------- */

static bool is_before(struct letter_place a, struct letter_place b) {
    return a.died_at != b.died_at ? a.died_at < b.died_at : a.dead_seq < b.dead_seq;
}

/* The job has done its work on a letter that may go. */
static void goes(struct run *r, struct model_job *j, const struct model_message *x) {
    struct letter_place place = {x->died_at, x->dead_seq};
    if (!j->acts)
        object(r, "job %u took message %llu, and is %s", j->number, (unsigned long long)x->id,
               job_state_name(j->state));
    if (x->dead_seq > j->fence)
        object(r, "job %u took message %llu, which died after its fence", j->number,
               (unsigned long long)x->id);
    if (is_before(j->last, place))
        j->last = place;
}

static void leaves_group(struct run *r, const struct model_message *x) {
    if (x->group)
        r->tick->group_left[x->group - 1] = true;
}

enum fate { STAYS, WENT, DISCARDED, DISCARDED_BY_POLICY };

static enum fate find_fate(struct run *r, const struct model_message *x, uint32_t *ret_job) {
    struct message_view v;
    if (engine_letter(r->look, x->id, &v) != OK)
        return WENT;
    *ret_job = v.job;
    if (v.state != STATE_DISCARDED)
        return STAYS;
    const struct slot *s = slot_at(&r->look->st, slot_find(&r->look->st, x->id));
    return is_discarded_by_policy(r->look, s) ? DISCARDED_BY_POLICY : DISCARDED;
}

/* The one of that kind that adopts: its letters are not known. */
static struct model_job *adopting(struct model *m, enum job_kind kind) {
    for (size_t i = 0; i < m->job_count; i++)
        if (m->jobs[i].adopts && (!kind || m->jobs[i].kind == kind))
            return &m->jobs[i];
    return NULL;
}

/* Taken by retention or a purge. When it was due for both, either may have been. */
static void went(struct run *r, struct model_message *x, bool is_due) {
    struct ledger *l = &r->m->queues[x->queue].ledger;
    struct model_job *j = job_of(r->m, x), *purge = adopting(r->m, JOB_PURGE);
    if (j && j->kind == JOB_PURGE && j->acts)
        purge = j;
    else if (j)
        purge = NULL;
    if (purge && is_due)
        r->tick->purged_due[x->queue]++;
    else if (purge && !purge->adopts)
        goes(r, purge, x);
    else if (!purge && is_due)
        l->expired++;
    else if (!purge)
        object(r, "dead letter %llu went before its retention was over", (unsigned long long)x->id);
    l->discarded++;
    struct job_counts *c = job_leave(r->m, x);
    if (c)
        c->discarded++;
    leaves_group(r, x);
}

static void discard_by_policy(struct run *r, struct model_message *x) {
    struct model_queue *q = &r->m->queues[x->queue];
    if (!retention_is_over(r, x) || x->id >= q->cut_next_id)
        object(r, "no shortened retention has ended for letter %llu", (unsigned long long)x->id);
    q->ledger.expired++;
    discard(
        r->m, x, r->op->now,
        (struct model_line){.event = EVENT_DISCARDED, .why = DISCARD_OTHER, .is_by_policy = true});
}

static void must_stay(struct run *r, const struct model_message *x) {
    int64_t until = retained_until(r->m, x);
    if (until != INT64_MAX && !r->op->full && until + lateness(r->m, x->queue) <= r->op->now)
        object(r, "dead letter %llu is kept longer than its retention", (unsigned long long)x->id);
}

/* True when the message is gone. */
static bool letter_goes(struct run *r, struct model_message *x) {
    struct model *m = r->m;
    bool is_due = retained_until(m, x) <= r->op->now;
    struct model_job *j = job_of(m, x);
    if (!model_is_letter(x) || (!is_due && !j && !adopting(m, 0)))
        return false;
    uint32_t number = 0;
    enum fate fate = (enum fate)remember(r, r->look ? find_fate(r, x, &number) : 0);
    number = (uint32_t)remember(r, number);
    if (fate == WENT) {
        went(r, x, is_due);
        return true;
    }
    if (fate == DISCARDED_BY_POLICY) {
        discard_by_policy(r, x);
        return false;
    }
    if (fate == STAYS) {
        must_stay(r, x);
        return false;
    }
    struct model_job *other = model_job(m, number);
    if (!j && other && other->adopts)
        j = other;
    if (!j) {
        object(r, "message %llu was discarded, and is in no job", (unsigned long long)x->id);
        return false;
    }
    x->job = j->number;
    goes(r, j, x);
    discard(
        m, x, r->op->now,
        (struct model_line){
            .event = EVENT_DISCARDED, .job = j->number, .why = j->why, .reason = j->who.reason});
    return false;
}

bool retention_is_over(const struct run *r, const struct model_message *x) {
    return r->tick && retained_until(r->m, x) <= r->op->now;
}

bool returned_letter_expires(struct run *r, struct model_message *x) {
    if (!retention_is_over(r, x))
        return false;
    uint32_t job;
    const enum fate fate = (enum fate)remember(r, r->look ? find_fate(r, x, &job) : STAYS);
    if (fate == DISCARDED_BY_POLICY)
        discard_by_policy(r, x);
    else if (fate == WENT)
        went(r, x, true);
    return fate == WENT;
}

void letters_go(struct run *r) {
    struct model *m = r->m;
    for (size_t i = 0; i < m->message_count;)
        if (letter_goes(r, &m->messages[i]))
            model_remove(m, i);
        else
            i++;
}

void count_expired_before_purge(struct run *r) {
    struct model *m = r->m;
    for (int q = 0; q < MODEL_QUEUES; q++) {
        struct queue_view v;
        uint64_t *expired = &m->queues[q].ledger.expired;
        if (!r->tick->purged_due[q])
            continue;
        bool looks = r->look && engine_queue(r->look, model_queue_name(q), &v) == OK;
        uint64_t more = remember(r, looks ? v.ledger.expired - *expired : 0);
        if (more > r->tick->purged_due[q])
            object(r, "queue %d: more letters expired than were due", q);
        *expired += more;
    }
}

/* -- after: what the jobs came to -------------------------------------------------------------------- */

/* Letters of deleted queues are not seen any more; they count as discarded once they are gone. */
static void count_dropped(struct run *r) {
    struct model *m = r->m;
    static uint64_t remaining[MODEL_JOBS];
    for (size_t i = 0; i < m->job_count; i++)
        remaining[i] = 0;
    for (size_t i = 0; i < m->message_count; i++) {
        const struct model_message *x = &m->messages[i];
        if (x->part == JOB_PART_REMAINING)
            remaining[x->job - 1]++;
    }
    for (size_t i = 0; i < m->job_count; i++) {
        struct job_counts *c = &m->jobs[i].counts;
        if (model_job_has_ended(&m->jobs[i]))
            remaining[i] = c->remaining;
        if (m->jobs[i].adopts || c->remaining == remaining[i])
            continue;
        if (r->op->full) { /* some may still be there */
            struct job_view v = {0};
            if (r->look && !job_view_of(r->look, r->op->now, m->jobs[i].number, &v))
                object(r, "there is no job %u", m->jobs[i].number);
            uint64_t still_remaining = remember(r, v.counts.remaining);
            if (still_remaining < remaining[i] || still_remaining > c->remaining)
                object(r, "the counts of job %u are wrong", m->jobs[i].number);
            remaining[i] = still_remaining;
        }
        c->discarded += c->remaining - remaining[i];
        c->remaining = remaining[i];
    }
}

static void adopt_letters(struct run *r, const struct model_job *j) {
    for (size_t i = 0; i < r->m->message_count; i++) {
        struct model_message *x = &r->m->messages[i];
        struct message_view v = {0};
        if (!model_is_letter(x))
            continue;
        if (r->look && !engine_has(r, x, &v))
            object(r, "message %llu is gone", (unsigned long long)x->id);
        uint64_t part = remember(r, v.job == j->number ? 1 + (uint64_t)v.job_part : 0);
        if (part) {
            x->job = j->number;
            x->part = (enum job_part)(part - 1);
        }
    }
}

/* It selected beside others, so that what it found could not be told: its counts have to add up. */
static void adopt(struct run *r, struct model_job *j) {
    struct job_view v = {0};
    if (r->look && !job_view_of(r->look, r->op->now, j->number, &v))
        object(r, "there is no job %u", j->number);
    if (!job_counts_hold(&v.counts))
        object(r, "the counts of job %u do not add up", j->number);
    struct job_counts *c = &j->counts;
    c->selected = remember(r, v.counts.selected);
    c->discarded = remember(r, v.counts.discarded);
    c->remaining = remember(r, v.counts.remaining);
    for (size_t i = 0; i < sizeof c->skipped / sizeof *c->skipped; i++)
        c->skipped[i] = remember(r, v.counts.skipped[i]);
    adopt_letters(r, j);
    bool selects = remember(r, v.is_selecting);
    if (selects)
        return;
    j->adopts = false;
    if (!j->selecting)
        return;
    j->has_selected = true;
    j->selecting = false;
}

/* -- after: the audit tells of it -------------------------------------------------------------------- */

enum news { SELECTED, DONE, NO_NEWS };
#define NEWS_MOST 256

struct news_list {
    size_t n;
    struct {
        uint64_t job;
        enum news news;
    } items[NEWS_MOST];
};

static bool has_text(struct span text, const char *part) {
    struct span s = span_str(part);
    for (size_t i = 0; i + s.n <= text.n; i++)
        if (span_equal(span_of(text.p + i, s.n), s))
            return true;
    return false;
}

static void add_news(void *ctx, const struct audit_entry *entry) {
    struct news_list *list = ctx;
    enum news news = NO_NEWS;
    if (entry->action == AUDIT_JOB_DONE)
        news = DONE;
    else if (entry->action == AUDIT_JOB_CHANGED && has_text(entry->result, " selected"))
        news = SELECTED;
    list->items[list->n].job = entry->target;
    list->items[list->n++].news = news;
}

static void read_news(struct run *r, struct news_list *list) {
    struct engine_stats stats = engine_stats(r->look);
    uint64_t newest = stats.audit_entries ? stats.audit_first + stats.audit_entries - 1 : 0, next;
    if (newest == r->m->audit_count)
        return;
    if (newest < r->m->audit_count || newest - r->m->audit_count > NEWS_MOST) {
        object(r, "the audit has %llu entries, should have %llu or a few more",
               (unsigned long long)newest, (unsigned long long)r->m->audit_count);
        return;
    }
    struct audit_query query = {.after = r->m->audit_count, .limit = NEWS_MOST};
    do {
        engine_audit(r->look, &query, add_news, list, &next);
        query.after = next;
    } while (next);
}

static void hear(struct run *r, struct model_job *j, enum news news) {
    const bool may_end = j->state == JOB_RUNNING && !j->selecting && j->counts.remaining == 0;
    if (!(news == SELECTED ? j->has_selected : news == DONE && may_end))
        object(r, "job %u: the audit tells what may not be (%d)", j->number, (int)news);
    audit_job(r, j, news == DONE ? AUDIT_JOB_DONE : AUDIT_JOB_CHANGED,
              (struct who){.actor = j->who.actor});
    if (news == SELECTED) {
        j->has_selected = false;
        return;
    }
    j->changed_at = r->op->now;
    j->state = JOB_DONE;
    j->ended_at = r->op->now;
}

static void hear_news(struct run *r) {
    struct news_list list = {0};
    if (r->look)
        read_news(r, &list);
    uint64_t n = remember(r, list.n);
    for (size_t i = 0; i < n; i++) {
        uint32_t number = (uint32_t)remember(r, list.items[i].job);
        enum news news = (enum news)remember(r, list.items[i].news);
        struct model_job *j = model_job(r->m, number);
        if (j)
            hear(r, j, news);
        else
            object(r, "the audit speaks of job %u, which is not there", number);
    }
}

/* -- after: what has to be ------------------------------------------------------------------------------ */

/* None that still remains came before one that went. */
static void check_order(struct run *r) {
    for (size_t i = 0; i < r->m->message_count; i++) {
        const struct model_message *x = &r->m->messages[i];
        const struct model_job *j = job_of(r->m, x);
        if (j && !j->adopts && is_before((struct letter_place){x->died_at, x->dead_seq}, j->last))
            object(r, "job %u passed over message %llu", j->number, (unsigned long long)x->id);
    }
}

void jobs_end_tick(struct run *r) {
    struct model *m = r->m;
    for (size_t i = 0; i < m->job_count; i++)
        if (m->jobs[i].adopts)
            adopt(r, &m->jobs[i]);
    count_dropped(r);
    cancels_end_tick(r);
    hear_news(r);
    for (size_t i = 0; i < m->job_count; i++) {
        struct model_job *j = &m->jobs[i];
        if (j->has_selected)
            object(r, "job %u: the audit does not tell that it selected", j->number);
        /* A clock that was set back makes it wait, too. */
        bool waits = r->op->full || r->op->now < m->latest;
        if (j->state == JOB_RUNNING && !waits)
            object(r, "job %u has not ended", j->number);
    }
    check_order(r);
}
