#include "engine/store/cause_status.h"

#include "base/clock.h"
#include "model/content/placeholder.h"

#include <string.h>
#include <sys/param.h>

enum {
    EDITED_VISITS_MAX = 256,
    PEAK_VISITS_MAX = 4096,
    PEAK_HISTORY_MS = 8 * 24 * 3600 * 1000, /* includes the last run of a weekly batch */
    SURGE_MS = SURGE_MINUTES * 60 * 1000,
};

/* -- letters ----------------------------------------------------------------------------------- */

static uint32_t first_after(const struct engine_state *st, const struct letter_set *set,
                            int64_t at) {
    return set->count > 0 && at < set->latest
               ? letters_above(st, set, (struct letter_place){at, UINT64_MAX})
               : 0;
}

static uint32_t last_until(const struct engine_state *st, const struct letter_set *set,
                           int64_t at) {
    return letters_below(st, set, (struct letter_place){at + 1, 0});
}

/* Behind many originals of edited copies, the next one stands in for the letters that follow. */
static const struct letter *first_unedited(const struct engine_state *st,
                                           const struct letter_set *set, int64_t after) {
    uint32_t i = first_after(st, set, after);
    for (int visits = 0; i != 0 && letter_at(st, i)->edited_to != 0; visits++) {
        if (visits == EDITED_VISITS_MAX)
            return letter_at(st, letters_last(st, set))->edited_to == 0 ? letter_at(st, i) : NULL;
        i = letters_successor(st, set, i);
    }
    return i != 0 ? letter_at(st, i) : NULL;
}

const struct letter *group_first_letter_after(const struct engine_state *st, const struct group *g,
                                              int64_t after) {
    const struct letter *dead = first_unedited(st, &g->dead, after),
                        *moved = first_unedited(st, &g->moved, after);
    return dead == NULL || (moved != NULL && moved->died_at < dead->died_at) ? moved : dead;
}

/* The time of the cause's latest letter up to `until`, or 0. */
static int64_t last_death_until(const struct engine_state *st, uint64_t key, int64_t until) {
    int64_t last = 0;
    for (const struct group *g = NULL; (g = cause_next_in(st, key, NULL, g));) {
        const uint32_t found[] = {last_until(st, &g->dead, until),
                                  last_until(st, &g->moved, until)};
        for (size_t k = 0; k < 2; k++)
            last = found[k] != 0 ? MAX(last, letter_at(st, found[k])->died_at) : last;
    }
    return last;
}

bool cause_has_letters(const struct engine_state *st, uint64_t key) {
    for (const struct group *g = NULL; (g = cause_next_in(st, key, NULL, g));)
        if (g->count + g->open > 0)
            return true;
    return false;
}

bool group_is_triaged_by(const struct engine_state *st, const struct group *g,
                         const struct queue *q) {
    const struct span owner = group_owner(st, g);
    return span_equal(owner, queue_name(q)) ||
           (g->queue == q->place && queue_in_use(st, owner) == NULL);
}

/* -- acknowledgements -------------------------------------------------------------------------- */

/* A source adds the place of the failure: "rejected in orders". */
static bool names_only(struct span title, const char *reason) {
    if (!span_starts_with(title, reason))
        return false;
    const struct span rest = span_of(title.p + strlen(reason), title.n - strlen(reason));
    return rest.n == 0 || span_starts_with(rest, " in ");
}

/* Without a message, the title is the class, or else the reason. */
bool cause_lacks_error(const struct record_group *cause) {
    if (cause->culprit.n > 0)
        return false;
    if (cause->error_class.n == 0 && (names_only(cause->title, reason_name(cause->reason)) ||
                                      names_only(cause->title, "unknown error")))
        return true;
    return span_equal(cause->title, cause->error_class) ||
           error_is_placeholder(cause->error_class, cause->title, (struct span){0});
}

static bool is_by_person(enum letter_departure departure) {
    return departure == DEPARTURE_REDRIVEN || departure == DEPARTURE_DISCARDED;
}

bool cause_was_cleared(const struct engine_state *st, const struct group *cause) {
    const bool outlasts_discard =
        cause->image.state == GROUP_ACKNOWLEDGED && cause->image.acknowledged_ms != 0;
    if (cause->last_departure == DEPARTURE_DISCARDED && outlasts_discard)
        return false;
    return is_by_person(cause->last_departure) && !cause_has_letters(st, cause->image.key);
}

bool cause_excuses_late_messages(const struct engine_state *st, const struct group *cause,
                                 int64_t now) {
    return group_is_acknowledged(st, cause, now) &&
           (cause->image.acknowledged_ms != 0 || cause_has_letters(st, cause->image.key));
}

/* The end of the first INCIDENT_QUIET_MS without a death that ends after `from`, or else `limit`. */
static int64_t end_of_burst(const struct engine_state *st, uint64_t key, int64_t from,
                            int64_t limit) {
    const int64_t last = last_death_until(st, key, from);
    int64_t end = last != 0 ? MAX(last + INCIDENT_QUIET_MS, from) : from + INCIDENT_QUIET_MS;
    for (int64_t next;
         end < limit && (next = last_death_until(st, key, end - 1) + INCIDENT_QUIET_MS) > end;)
        end = next;
    return MIN(end, limit);
}

int64_t cause_acknowledged_until(const struct engine_state *st, const struct group *cause) {
    const struct record_group *r = &cause->image;
    if (r->state != GROUP_ACKNOWLEDGED || cause_was_cleared(st, cause))
        return 0;
    if (r->acknowledged_ms != 0)
        return r->state_at + r->acknowledged_ms;
    const int64_t end = r->state_at + ACKNOWLEDGE_SECONDS_DEFAULT * INT64_C(1000);
    return cause_lacks_error(r) ? end_of_burst(st, r->key, r->state_at, end) : end;
}

static const struct group *primary_of(const struct engine_state *st, const struct group *g) {
    return g->image.source.n == 0 ? g : cause_primary(st, g->image.key);
}

bool group_is_acknowledged(const struct engine_state *st, const struct group *g, int64_t now) {
    const struct group *cause = g != NULL ? primary_of(st, g) : NULL;
    return cause != NULL && now < cause_acknowledged_until(st, cause);
}

/* A cause recurs only if it was resolved or empty, so that also covers the letters that it had then. */
int64_t cause_attended_until(const struct engine_state *st, const struct group *cause) {
    const struct record_group *r = &cause->image;
    if (r->rules.is_muted)
        return TIME_NEVER;
    if (r->state == GROUP_RESOLVED)
        return r->state_at;
    return MAX(r->regressed_at - MAX(r->quiet_ms, 1), cause_acknowledged_until(st, cause) - 1);
}

void cause_note_departure(struct engine *e, const struct slot *s, enum letter_departure departure) {
    const struct letter *l = slot_letter(&e->st, s);
    const struct group *cause =
        l != NULL && l->group != 0 ? primary_of(&e->st, group_at(&e->st, l->group)) : NULL;
    if (cause == NULL)
        return;
    group_at(&e->st, cause->place)->last_departure = departure;
    if (is_by_person(departure) && cause->image.state == GROUP_ACKNOWLEDGED) {
        struct queue *q = queue_at(&e->st, cause->queue);
        q->must_review_acknowledgements = true;
        queue_note_health(&e->st, q);
    }
}

/* -- the facts of an error --------------------------------------------------------------------- */

/* Iterates over the queue's groups with this error. */
static const struct group *next_with_error(const struct death_context *c, struct error_id error,
                                           const struct group *g) {
    while ((g = group_next_in(c->st, c->queue, g)))
        if (error_id_equal(group_error(c->st, g), error) && group_is_triaged_by(c->st, g, c->queue))
            return g;
    return NULL;
}

/* A letter that is being redriven is in no set. */
bool group_has_unattended_letters(const struct engine_state *st, const struct group *g) {
    const struct group *cause = primary_of(st, g);
    const int64_t attended_until = cause_attended_until(st, cause);
    return group_first_letter_after(st, g, attended_until) != NULL ||
           (g->open > 0 && cause->image.last_seen > attended_until);
}

static bool awaits_fix(const struct engine_state *st, const struct group *cause, int64_t now) {
    if (cause->image.state != GROUP_ACKNOWLEDGED)
        return false;
    const bool is_acknowledged = group_is_acknowledged(st, cause, now);
    if (cause_has_letters(st, cause->image.key))
        return is_acknowledged || !cause->image.rules.is_muted;
    return is_acknowledged && cause->last_departure != DEPARTURE_DISCARDED;
}

static struct error_facts error_facts(void *ctx, struct error_id error, int64_t now) {
    const struct death_context *c = ctx;
    const struct retry_cause *retries = retry_cause_by_key(c->st, error.cause);
    struct error_facts facts = {.is_placeholder =
                                    retries != NULL && cause_lacks_error(&retries->image)};
    bool has_muted = false, has_unmuted = false;
    for (const struct group *g = NULL; (g = next_with_error(c, error, g));) {
        const struct group *cause = primary_of(c->st, g);
        facts.is_acknowledged |= group_is_acknowledged(c->st, cause, now);
        facts.is_placeholder |= cause_lacks_error(&cause->image);
        facts.has_unattended_letters |= group_has_unattended_letters(c->st, g);
        facts.awaits_fix |= awaits_fix(c->st, cause, now);
        has_muted |= cause->image.rules.is_muted;
        has_unmuted |= !cause->image.rules.is_muted && g->count + g->open > 0;
    }
    facts.is_muted = has_muted && !has_unmuted;
    return facts;
}

/* Moves a window back from `until`. A burst that fills all its visits counts with the whole set. */
static uint64_t peak_in_set(const struct engine_state *st, const struct letter_set *set,
                            int64_t until) {
    uint32_t newest = last_until(st, set, until);
    uint64_t count = 0, peak = 0;
    uint32_t i = newest;
    for (int visits = 0;
         i != 0 && visits < PEAK_VISITS_MAX && until - letter_at(st, i)->died_at < PEAK_HISTORY_MS;
         visits++) {
        const struct letter *l = letter_at(st, i);
        for (count++; count > 1 && letter_at(st, newest)->died_at - l->died_at >= SURGE_MS; count--)
            newest = letters_below(st, set,
                                   (struct letter_place){letter_at(st, newest)->died_at,
                                                         letter_at(st, newest)->dead_seq});
        peak = MAX(peak, count);
        i = letters_below(st, set, (struct letter_place){l->died_at, l->dead_seq});
    }
    return peak == PEAK_VISITS_MAX ? set->count : peak;
}

static uint64_t peak_deaths(void *ctx, struct error_id error, int64_t until) {
    const struct death_context *c = ctx;
    uint64_t peak = 0;
    for (const struct group *g = NULL; (g = next_with_error(c, error, g));)
        peak += peak_in_set(c->st, &g->dead, until) + peak_in_set(c->st, &g->moved, until);
    return peak;
}

static uint64_t count_in_set(const struct engine_state *st, const struct letter_set *set,
                             int64_t from, int64_t until, uint64_t max) {
    uint64_t count = 0;
    for (uint32_t i = last_until(st, set, until); i != 0 && count < max; count++) {
        const struct letter *l = letter_at(st, i);
        if (l->died_at <= from)
            break;
        i = letters_below(st, set, (struct letter_place){l->died_at, l->dead_seq});
    }
    return count;
}

static uint64_t count_deaths(void *ctx, struct error_id error, int64_t from, int64_t until,
                             uint64_t max) {
    const struct death_context *c = ctx;
    uint64_t count = 0;
    for (const struct group *g = NULL; count < max && (g = next_with_error(c, error, g));) {
        count += count_in_set(c->st, &g->dead, from, until, max - count);
        count += count_in_set(c->st, &g->moved, from, until, max - count);
    }
    return count;
}

struct death_facts death_facts_of(struct death_context *context) {
    return (struct death_facts){.objectives = &context->queue->effective.objectives,
                                .retrying = context->queue->retrying,
                                .error_facts = error_facts,
                                .peak_deaths = peak_deaths,
                                .count_deaths = count_deaths,
                                .ctx = context};
}
