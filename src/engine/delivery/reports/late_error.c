#include "engine/delivery/reports/late_error.h"

#include "base/clock.h"
#include "engine/delivery/reports/match.h"
#include "engine/delivery/retrying.h"
#include "engine/inspect/causes/group_by.h"
#include "engine/inspect/causes/group_rules.h"
#include "engine/inspect/causes/group_versions.h"
#include "engine/inspect/causes/groups.h"
#include "engine/inspect/masking.h"
#include "engine/store/append.h"
#include "engine/store/copies.h"
#include "engine/store/letter_source.h"
#include "engine/store/objective_notes.h"
#include "engine/store/read.h"
#include "engine/store/source_records.h"
#include "engine/store/story.h"
#include "engine/store/transition.h"

#include <string.h>
#include <sys/param.h>

/* The old and the new group, in the owner and in the dead-letter queue, and the small records. */
#define MOVE_ROOM (4 * log_record_bytes(GROUP_ROOM, 0) + 2 * LOG_STATE_ROOM)

/* -- the history ------------------------------------------------------------------------------- */

/* The line that ends an attempt. */
struct attempt_end {
    uint64_t position; /* 0 if the history has none */
    int64_t at, next_at;
    bool has_error;     /* of its own */
    bool becomes_error; /* no later error stands for the message */
};

static int rank_as_end(const struct record_event *line) {
    return event_is_failure(line)          ? 3
           : line->event == EVENT_RELEASED ? 2
                                           : line->event == EVENT_EXPIRED;
}

static struct attempt_end find_end(struct engine *e, const struct slot *s, uint32_t attempt) {
    const struct extra *x = slot_extra(&e->st, s);
    struct attempt_end end = {.at = (int64_t)s->updated_at, .becomes_error = true};
    uint64_t rejection = 0; /* a hash of its texts, if a rejection may have copied them */
    /* A class alone is the receiver's reason for a rejection. In a letter that was never delivered here, it is a task's name. */
    bool has_only_class = false, was_delivered = false;
    int rank = 0;
    struct record_event line;
    size_t bytes;
    for (uint64_t position = x->history; position != 0; position = line.previous) {
        read_event(e, position, &e->story, &line, &bytes);
        const uint64_t texts = hash64(line.error, hash64(line.error_class, 0));
        if (line.attempt > attempt && position == x->error)
            end.becomes_error = attempt == last_attempt(e, s) && !event_has_error(&line);
        if (line.attempt < attempt && event_is_failure(&line)) {
            end.has_error &= texts != rejection;
            break;
        }
        was_delivered |= line.attempt == attempt && line.event == EVENT_CLAIMED;
        if (line.attempt != attempt || rank_as_end(&line) <= rank)
            continue;
        rank = rank_as_end(&line);
        end = (struct attempt_end){position, line.at, line.next_at, event_has_error(&line),
                                   end.becomes_error};
        const bool may_be_copy = x->reason == REASON_REJECTED && line.detail.n == 0;
        rejection = may_be_copy ? texts : 0;
        has_only_class = line.error_class.n > 0 && line.error.n == 0;
    }
    end.has_error |= has_only_class && was_delivered && x->reason == REASON_REJECTED &&
                     attempt == last_attempt(e, s);
    return end;
}

/* -- the cause --------------------------------------------------------------------------------- */

struct move {
    int64_t now, died_at;
    uint64_t dead_seq, old_key;
    const struct queue *home; /* the owner, whose group has the totals of the cause */
    uint32_t home_group;      /* the number of the new one */
    bool is_counted;          /* the death is in the totals of the old cause */
    struct span old_version, version;
    uint8_t storage[LIMIT_WORKER];
};

/* 0 if the cause has no letters. */
static int64_t oldest_death(const struct engine_state *st, uint64_t key) {
    int64_t oldest = TIME_NEVER;
    for (const struct group *g = NULL; (g = cause_next_in(st, key, NULL, g));)
        oldest = MIN(oldest, group_oldest_death(st, g));
    return oldest != TIME_NEVER ? oldest : 0;
}

/* Open letters are in neither set, so any of them counts. */
static bool may_have_letter_since(const struct engine_state *st, uint64_t key, int64_t at) {
    for (const struct group *g = NULL; (g = cause_next_in(st, key, NULL, g));) {
        const uint32_t lasts[] = {letters_last(st, &g->dead), letters_last(st, &g->moved)};
        for (size_t k = 0; k < 2; k++)
            if (g->open > 0 || (lasts[k] != 0 && letter_at(st, lasts[k])->died_at >= at))
                return true;
    }
    return false;
}

/* Takes the letter's death back from the old group in `q` if it `is_counted` there, and removes a group that is left without deaths. */
static void leave_cause(struct engine *e, const struct move *m, const struct queue *q,
                        bool is_counted) {
    const struct group *g = group_by_key(&e->st, m->old_key, q->place);
    if (g == NULL)
        return;
    struct record_group image = g->image;
    if (is_counted)
        group_uncount_death(&image, m->died_at, group_version_find(&image, m->old_version));
    const bool is_empty = cause_is_empty(&e->st, m->old_key);
    if (image.total == 0 && (q == m->home ? is_empty : group_is_empty(g)) &&
        !group_must_stay(&e->st, g)) {
        append_record(e, &(struct any_record){RECORD_GROUP_GONE, .number = g->number});
        return;
    }
    if (image.announce_at > m->now && image.regressed_at != 0 &&
        !may_have_letter_since(&e->st, m->old_key, image.regressed_at)) {
        if (!is_empty &&
            image.state == GROUP_OPEN) /* with older letters, a person had resolved it */
            image.state = GROUP_RESOLVED;
        image.announce_at = image.regressed_at = image.quiet_ms = 0;
    } else if (image.announce_at > m->now) { /* the remaining letters get their own grace period */
        image.announce_at =
            MAX(image.announce_at, oldest_death(&e->st, m->old_key) + PLACEHOLDER_GRACE_MS);
    }
    append_group(e, &image);
}

static void join_cause(struct engine *e, const struct move *m, struct group_choice *c) {
    struct record_group *r = &c->image;
    if (m->is_counted)
        group_count_death(r, m->died_at, c->version);
    r->first_seen = r->first_seen != 0 ? MIN(r->first_seen, m->died_at) : m->died_at;
    r->last_seen = MAX(r->last_seen, m->died_at);
    c->is_written = true;
    group_append(e, c);
}

/* A death is no regression if the cause has seen a later one, or was resolved afterwards: by a person, or by losing its last letter.
 * That may have been this letter, if it failed again after a redrive. */
static bool is_old_death(const struct engine_state *st, const struct move *m,
                         const struct record_group *r) {
    for (const struct group *g = NULL; (g = cause_next_in(st, r->key, NULL, g));)
        if (m->dead_seq < g->emptied_seq)
            return true;
    return r->key == m->old_key || m->died_at < r->last_seen ||
           (r->state == GROUP_RESOLVED && m->died_at < r->state_at);
}

/* Sets m->home_group. With `group_by`, that may be the old cause: its versions still change. */
static void join_home(struct engine *e, const struct slot *s, const struct record_event *error,
                      struct move *m) {
    struct failure_facts facts = {
        .queue = group_owner(&e->st, group_at(&e->st, slot_letter(&e->st, s)->group)),
        .reason = (enum reason)slot_extra(&e->st, s)->reason,
        .fingerprint = error->fingerprint,
        .error_class = error->error_class,
        .error = error->error,
        .detail = error->detail};
    facts = mask_cause(e, s, error_group_by(e, s, facts));
    struct group_choice c;
    group_choose_for(e, m->now, m->home, &facts, (struct group_subject){.slot = s}, m->version,
                     true, &c);
    m->is_counted |= c.image.key == m->old_key; /* no total changes, except those of versions */
    const struct group *g = group_by_number(&e->st, c.group);
    if (g != NULL && is_old_death(&e->st, m, &g->image)) {
        c.image.state = g->image.state;
        c.image.state_at = g->image.state_at;
        c.image.acknowledged_ms = g->image.acknowledged_ms;
        c.image.regressed_at = g->image.regressed_at;
        c.image.quiet_ms = g->image.quiet_ms;
        c.image.announce_at = g->image.announce_at;
    }
    const struct group *old = cause_primary(&e->st, m->old_key);
    if (c.image.rules.is_muted && old != NULL && !old->image.rules.is_muted)
        queue_at(&e->st, m->home->place)->muted_deaths++;
    join_cause(e, m, &c);
    m->home_group = c.group;
}

/* A new dead_seq puts the letter outside every plan made so far, none of which showed it with this error. That is impossible while
 * something else refers to the number. */
static bool can_renumber(const struct engine *e, const struct slot *s, const struct move *m) {
    const struct source_entry *source =
        source_definition(e, span_of(m->home->name, m->home->name_bytes));
    return slot_letter(&e->st, s)->job_part == JOB_PART_NONE && !failure_is_shared(&e->st, s) &&
           !slot_has_deferred_move(&e->st, s) &&
           !(source != NULL && json_get(source->definition, "live") != NULL);
}

static void move_copy(struct engine *e, const struct slot *s, const struct move *m) {
    const struct queue *q = queue_at(&e->st, s->queue);
    const struct group *home = group_by_number(&e->st, m->home_group);
    struct group_choice c = {.group = home->number,
                             .version = group_version_find(&home->image, m->version),
                             .image = home->image};
    if (q != m->home && !group_choose_like(e, m->now, q, home, m->version, &c))
        return;
    struct record_state r = change_of(e, s, (int64_t)s->updated_at, EVENT_NONE);
    r.image.letter.group = c.group;
    r.image.letter.version = c.version;
    /* Only a plan that selects by cause can gain the letter. A new number also removes it from other plans and from exports. */
    const bool may_join_plan = m->dead_seq <= e->reports.cause_fence;
    c.is_written = may_join_plan && !can_renumber(e, s, m);
    if (c.is_written)
        c.image.moved_in_seq = e->st.next_dead_seq; /* R4 of regroup.h */
    else if (may_join_plan)
        message_transition(e, &r, ON_RENUMBER);
    if (q != m->home)
        join_cause(e, m, &c);
    else
        group_append(e, &c);
    const struct letter_lease lease = letter_lease_of(&e->st, s);
    append_state(e, &r);
    if (lease.token != 0)
        letter_lease_set(&e->st, slot_find(&e->st, s->id), lease);
    if (q != m->home)
        leave_cause(e, m, q, m->is_counted);
}

static void move_begin(const struct engine *e, int64_t now, const struct slot *s,
                       const struct record_event *error, struct move *m) {
    const struct letter *l = slot_letter(&e->st, s);
    const struct group *g = group_at(&e->st, l->group);
    *m = (struct move){.now = now,
                       .died_at = l->died_at,
                       .dead_seq = l->dead_seq,
                       .old_key = g->image.key,
                       /* A merge or split may have brought it here without its death (R2). */
                       .is_counted = l->dead_seq > g->image.moved_in_seq,
                       .home = queue_by_name(&e->st, group_owner(&e->st, g))};
    if (m->home == NULL)
        m->home = queue_at(&e->st, s->queue);
    const struct span name =
        span_cut_utf8(record_group_version_name(&g->image, l->version), LIMIT_WORKER);
    if (name.n > 0)
        m->old_version = span_of(memcpy(m->storage, name.p, name.n), name.n);
    m->version = error->worker_version.n > 0 ? error->worker_version : m->old_version;
}

/* -- both -------------------------------------------------------------------------------------- */

/* Begins a frame with the amended history and MOVE_ROOM. False if the log has no room. */
static bool amend(struct engine *e, const struct slot *s, uint32_t attempt,
                  const struct attempt_end *end, struct record_event line, struct span version) {
    line.event = EVENT_FAILED;
    line.attempt = attempt;
    line.at = end->at;
    line.next_at = end->next_at;
    line.worker_version = version;
    const struct story_amendment a = {
        .position = end->position, .line = line, .is_error = end->becomes_error};
    return story_amend(e, s, &a, MOVE_ROOM);
}

static void amend_further_copies(struct engine *e, const struct slot *s, uint32_t attempt,
                                 const struct record_event *error, const struct move *m) {
    while ((s = copy_next(&e->st, s)) != NULL && s->state != STATE_PROCESSING) {
        const struct attempt_end end = find_end(e, s, attempt);
        if (!amend(e, s, attempt, &end, copy_report(*error), m->version))
            return;
        if (group_at(&e->st, slot_letter(&e->st, s)->group)->image.key == m->old_key) {
            move_copy(e, s, m);
            leave_cause(e, m, m->home, false); /* this copy may have been all that kept it */
        }
        log_frame_end(e->log);
    }
}

enum report_outcome late_error_attach(struct engine *e, int64_t now, const struct slot *s,
                                      uint32_t attempt, const struct record_event *error,
                                      bool replaces) {
    const struct attempt_end end = find_end(e, s, attempt);
    if ((end.has_error && !replaces) || (end.position == 0 && attempt != last_attempt(e, s)))
        return REPORT_DUPLICATE;
    const bool moves = end.becomes_error && slot_is_letter(s, slot_letter(&e->st, s));
    struct move m = {.version = error->worker_version};
    if (moves)
        move_begin(e, now, s, error, &m);
    if (!amend(e, s, attempt, &end, *error, m.version))
        return REPORT_WAITING;
    if (moves) {
        const struct error_id before =
            group_error(&e->st, group_at(&e->st, slot_letter(&e->st, s)->group));
        join_home(e, s, error, &m);
        objectives_note_late_error(e, before, group_by_number(&e->st, m.home_group), m.died_at);
        move_copy(e, s, &m);
        leave_cause(e, &m, m.home, m.is_counted);
    }
    log_frame_end(e->log);
    if (moves)
        amend_further_copies(e, s, attempt, error, &m);
    else if (end.becomes_error)
        retrying_note_late_error(e, s);
    return REPORT_ATTACHED;
}
