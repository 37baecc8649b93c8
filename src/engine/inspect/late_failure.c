#include "engine/inspect/late_failure.h"

#include "base/mem.h"
#include "engine/inspect/routing/role.h"
#include "engine/store/append.h"
#include "engine/store/context.h"
#include "engine/store/read.h"
#include "engine/store/transition.h"
#include "model/dialect/attempt.h"
#include "model/metadata/told.h"
#include "model/scope.h"

#include <stdlib.h>
#include <sys/param.h>

#define ENTRIES_MIN 256
#define ENTRIES_MAX 100000
#define RECENT_MS (60 * 60 * 1000)
#define COPY_LAG_MAX_MS 500 /* behind the acknowledgement */

/* Equal letters share an entry. Their producer repeats that content, so it identifies none of them. */
struct acked_letter {
    uint64_t content, queue;
    int64_t at;
    uint32_t job, next;
    uint16_t redrive_count;
    bool is_unverified, can_fail;
};

static uint64_t hash_of(void *ctx, uint32_t i) {
    return ((struct acked_letters *)ctx)->entries[i].content;
}

static uint32_t *link_of(void *ctx, uint32_t i) {
    return &((struct acked_letters *)ctx)->entries[i].next;
}

void acked_letters_init(struct acked_letters *x) {
    *x = (struct acked_letters){.message = {.max = SIZE_MAX}};
    hash_index_init(&x->by_content, x, hash_of, link_of);
}

void acked_letters_release(struct acked_letters *x) {
    hash_index_release(&x->by_content);
    buf_release(&x->message);
    free(x->entries);
}

static void forget_if_idle(struct acked_letters *x, int64_t now) {
    if (x->count == 0 || now - x->last_ack_at <= RECENT_MS)
        return;
    acked_letters_release(x);
    acked_letters_init(x);
}

static void add(struct acked_letters *x, const struct acked_letter *letter) {
    x->last_ack_at = letter->at;
    for (uint32_t i = hash_index_first(&x->by_content, letter->content); i;
         i = x->entries[i].next) {
        struct acked_letter *known = &x->entries[i];
        if (known->content == letter->content && known->job == letter->job &&
            known->queue == letter->queue && known->is_unverified == letter->is_unverified) {
            known->can_fail = false;
            return;
        }
    }
    x->newest = x->newest % ENTRIES_MAX + 1;
    if (x->newest <= x->count) {
        hash_index_remove(&x->by_content, x->newest);
    } else if (++x->count > x->cap) {
        x->cap = MIN(2 * x->cap + ENTRIES_MIN, ENTRIES_MAX);
        x->entries = mem_grow(x->entries, (x->cap + (size_t)1) * sizeof *x->entries);
    }
    x->entries[x->newest] = *letter;
    hash_index_add(&x->by_content, x->newest);
}

/* A larger payload is not prefetched for a settlement. */
static bool is_readable(const struct slot *s) {
    return s->payload_bytes <= LIMIT_PAYLOAD_AT_ONCE;
}

static uint64_t read_content(struct engine *e, const struct slot *s, int64_t *ret_created_at) {
    struct record_message m;
    read_message(e, s, &e->acked_letters->message, &m);
    *ret_created_at = m.created_at;
    const struct message_new content = {
        .payload = m.payload, .headers = m.headers, .key = m.key, .envelope = m.envelope};
    return attempt_content(&content);
}

void late_failure_note_ack(struct engine *e, const struct slot *s, const struct record_state *ack) {
    const enum job_outcome outcome = job_outcome_of(ack);
    struct job_sending *sending = &job_by_number(&e->st, ack->image.letter.job)->sending;
    if (sending->has_parked_letters && outcome == JOB_OUTCOME_SUCCEEDED)
        sending->copies_due_at = ack->image.updated_at + COPY_LAG_MAX_MS;
    if ((outcome != JOB_OUTCOME_SUCCEEDED && outcome != JOB_OUTCOME_UNVERIFIED) || !is_readable(s))
        return;
    forget_if_idle(e->acked_letters, ack->image.updated_at);
    int64_t created_at;
    const struct acked_letter letter = {.content = read_content(e, s, &created_at),
                                        .queue = ack->queue,
                                        .at = ack->image.updated_at,
                                        .job = ack->image.letter.job,
                                        .redrive_count = ack->image.letter.redrive_count,
                                        .can_fail = true,
                                        .is_unverified = outcome == JOB_OUTCOME_UNVERIFIED};
    add(e->acked_letters, &letter);
}

static struct span vhost_of(const struct queue *q) {
    struct span vhost, name;
    scope_split(span_of(q->name, q->name_bytes), &vhost, &name);
    return vhost;
}

/* The next stage of a pipeline gets the same content, so a failure there revokes no success. It only resolves a doubt. */
static bool may_fail_in(const struct engine *e, const struct acked_letter *letter,
                        const struct queue *q) {
    const struct queue *home = queue_by_number(&e->st, letter->queue);
    return home == q || (letter->is_unverified && home && span_equal(vhost_of(home), vhost_of(q)));
}

/* `q` is where the content has failed again, or NULL for any queue. */
static struct acked_letter *find_latest(const struct engine *e, uint64_t content,
                                        int64_t created_at, int64_t now, const struct queue *q) {
    struct acked_letters *x = e->acked_letters;
    struct acked_letter *latest = NULL;
    for (uint32_t i = hash_index_first(&x->by_content, content); i; i = x->entries[i].next) {
        struct acked_letter *letter = &x->entries[i];
        if (letter->content != content || !letter->can_fail || now - letter->at > RECENT_MS)
            continue;
        const struct job *j = job_by_number(&e->st, letter->job);
        const bool is_newer_than_job = j && created_at >= j->image.created_at;
        if (is_newer_than_job && (!q || may_fail_in(e, letter, q)) &&
            (!latest || letter->at > latest->at))
            latest = letter;
    }
    return latest;
}

bool late_failure_is_possible(const struct engine *e, int64_t now) {
    return e->acked_letters->count > 0 && now - e->acked_letters->last_ack_at <= RECENT_MS;
}

struct recent_ack late_failure_find(const struct engine *e, int64_t now, uint64_t content) {
    const struct acked_letter *letter = find_latest(e, content, now, now, NULL);
    if (!letter)
        return (struct recent_ack){0};
    return (struct recent_ack){.queue = queue_by_number(&e->st, letter->queue),
                               .job = job_by_number(&e->st, letter->job)};
}

struct late_failure late_failure_attribute(struct engine *e, const struct slot *s,
                                           const struct slot *marked, struct record_state *death) {
    struct acked_letters *x = e->acked_letters;
    const int64_t now = death->image.updated_at;
    forget_if_idle(x, now);
    if (x->count == 0 || slot_phase(&e->st, s) != PHASE_LIVE || !is_readable(s))
        return (struct late_failure){0};
    int64_t created_at;
    const uint64_t content = read_content(e, s, &created_at);
    struct acked_letter *latest =
        find_latest(e, content, created_at, now, queue_at(&e->st, s->queue));
    if (!latest && marked && marked->state == STATE_SUCCEEDED && is_readable(marked))
        latest = find_latest(e, read_content(e, marked, &created_at), now, now,
                             queue_at(&e->st, s->queue));
    if (!latest)
        return (struct late_failure){0};
    latest->can_fail = false;
    change_count_late_failure(death, latest->job);
    const struct job *j = job_by_number(&e->st, latest->job);
    const size_t bytes = job_bytes(&j->image);
    const bool corrects_job =
        latest->is_unverified && j->image.counts.unverified > 0 && bytes <= LATE_FAILURE_BYTES_MAX;
    return (struct late_failure){.redrive_count = latest->redrive_count,
                                 .job = corrects_job ? j : NULL,
                                 .bytes = corrects_job ? bytes : 0};
}

/* The death's record revokes a success, and cannot say that this was unverified. */
void late_failure_append(struct engine *e, const struct late_failure *late) {
    if (!late->job)
        return;
    struct record_job r = late->job->image;
    r.counts.unverified--;
    append_job(e, &r);
}

uint16_t late_failure_revoke(struct engine *e, int64_t now, uint64_t content,
                             const struct queue *q) {
    struct acked_letter *latest = find_latest(e, content, now, now, q);
    if (!latest)
        return 0;
    latest->can_fail = false;
    struct job *j = job_by_number(&e->st, latest->job);
    struct record_job r = j->image;
    if (job_bytes(&r) > LATE_FAILURE_BYTES_MAX) {
        job_add_suspect(&e->st, j, "a new dead letter has the content of a sent letter");
        return latest->redrive_count;
    }
    job_image_count_late_failure(&r, latest->is_unverified);
    append_job(e, &r);
    job_wake(&e->st, j);
    return latest->redrive_count;
}

/* -- the wait for such failures ---------------------------------------------------------------- */

static void await_retry(struct engine *e, int64_t now, const struct queue *to,
                        const struct message_new *m, const struct record_message *r) {
    const struct attempt_marks marks = attempt_marks_read(m);
    const struct acked_letter *letter = find_latest(e, marks.content, now, now, NULL);
    if (!letter || marks.retries == 0)
        return;
    struct job *j = job_by_number(&e->st, letter->job);
    const struct queue *home = queue_by_number(&e->st, letter->queue);
    if (j->sending.has_parked_letters && !job_has_ended(j) && home &&
        route_returns(e, to, r, home)) {
        j->sending.late_retries.max = SIZE_MAX;
        buf_add(&j->sending.late_retries, &r->id, sizeof r->id);
        j->sending.copies_due_at = now + COPY_LAG_MAX_MS;
    }
}

/* An application that parks its letters counts its retries, so this is a new message: its producer repeats the content. */
static void forget_repeated(struct engine *e, int64_t now, const struct queue *to,
                            const struct message_new *m) {
    struct acked_letter *letter = find_latest(e, attempt_content(m), now, now, to);
    if (letter && !letter->is_unverified && now - letter->at >= COPY_LAG_MAX_MS &&
        job_by_number(&e->st, letter->job)->sending.has_parked_letters)
        letter->can_fail = false;
}

void late_failure_note_publish(struct engine *e, int64_t now, const struct queue *to,
                               const struct message_new *m, const struct record_message *r) {
    if (!e->st.topology.has_had_error_queues || !late_failure_is_possible(e, now))
        return;
    if (attempt_may_be_retry(m))
        await_retry(e, now, to, m, r);
    else if (r->image.next_at <= now && !told_is_failure(m->headers))
        forget_repeated(e, now, to, m);
}

static bool is_unfinished(const struct engine *e, uint64_t id) {
    const uint32_t i = slot_find(&e->st, id);
    const enum message_phase phase = i ? slot_phase(&e->st, slot_at(&e->st, i)) : PHASE_NONE;
    return phase == PHASE_LIVE || phase == PHASE_RESENT;
}

void late_failure_review(const struct engine *e, struct job_sending *sending, int64_t now) {
    struct buf *ids = &sending->late_retries;
    if (ids->n > 0)
        sending->copies_due_at = now + COPY_LAG_MAX_MS;
    else if (now >= sending->copies_due_at)
        sending->copies_due_at = 0;
    for (uint64_t id; ids->n > 0; ids->n -= sizeof id) {
        memcpy(&id, ids->p + ids->n - sizeof id, sizeof id);
        if (is_unfinished(e, id))
            break;
    }
}
