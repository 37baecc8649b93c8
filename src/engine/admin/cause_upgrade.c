#include "engine/admin/cause_upgrade.h"

#include "base/clock.h"
#include "base/logging.h"
#include "engine/inspect/causes/cause_letters.h"
#include "engine/inspect/causes/regroup.h"
#include "engine/prefetch.h"
#include "engine/store/append.h"
#include "engine/store/prefetch.h"

#include <sys/param.h>

/* Each lap walks over all causes. Merges and splits come before the plain causes, which would otherwise take their new keys. The
 * first three laps visit only the newest letter of each cause, so that a new failure soon finds its key. Causes that still alert come
 * before the others, so that a mute or an acknowledgement does not spread to their failures. */
enum lap {
    LAP_NEWEST_ROUTED,
    LAP_NEWEST_ALERTING,
    LAP_NEWEST_PLAIN,
    LAP_ROUTED,
    LAP_PLAIN,
    LAP_MARK
};

static bool is_primary(const struct engine_state *st, const struct group *g) {
    return g == cause_primary(st, g->image.key);
}

/* -- plain causes (U1) ------------------------------------------------------------------------- */

static bool is_conflict(struct span a, struct span b) {
    return a.n > 0 && b.n > 0 && !span_equal(a, b);
}

static bool has_same_triage(const struct record_group *a, const struct record_group *b) {
    return a->rules.is_muted == b->rules.is_muted && a->state == b->state &&
           (a->state == GROUP_OPEN || a->state_at == b->state_at) &&
           a->acknowledged_ms == b->acknowledged_ms && a->regressed_at == b->regressed_at &&
           !is_conflict(a->owner, b->owner) && !is_conflict(a->note, b->note);
}

static void move_letter(struct engine *e, int64_t now, const struct slot *s,
                        const struct record_group *old) {
    struct group_choice c;
    if (!regroup_choose(e, now, s, REGROUP_RECOMPUTE, &c))
        return;
    const struct group *to = cause_primary(&e->st, c.image.key);
    if (to == NULL) { /* alerts must not take it for new, nor its old letters for unattended */
        c.image.first_seen = old->first_seen;
        c.image.announce_at = old->announce_at;
        c.image.regressed_at = old->regressed_at;
        c.image.quiet_ms = old->quiet_ms;
    }
    if (to == NULL || has_same_triage(old, &to->image))
        regroup_move(e, now, s, &c);
}

/* -- merges and splits (U2) -------------------------------------------------------------------- */

/* Iterates over the outdated causes with routes that have the same owner as `of`. */
static const struct group *next_routed(const struct engine_state *st, const struct group *of,
                                       const struct group *g) {
    const struct span owner = group_owner(st, of);
    const struct queue *q = queue_by_name(st, owner);
    while ((g = group_next_in(st, q, g)) != NULL)
        if (group_is_outdated(&g->image) && group_has_routes(&g->image) && is_primary(st, g) &&
            span_equal(group_owner(st, g), owner))
            break;
    return g;
}

static uint64_t end_of_route(struct engine *e, const struct group *from, const struct slot *s) {
    struct group_route route;
    const uint64_t key = from->image.key;
    return group_route(e, key, (struct group_subject){.slot = s}, &route) ? route.key : key;
}

/* The outdated cause from which the rules have led a letter to `g`, or NULL. Among several, one with the letter's error class is
 * preferred, and then `g` itself. */
static const struct group *find_origin(struct engine *e, const struct slot *s,
                                       const struct group *g, uint64_t class_hash) {
    const uint64_t end = end_of_route(e, g, s);
    const struct group *best = NULL;
    int best_score = -1;
    for (const struct group *from = NULL; (from = next_routed(&e->st, g, from));) {
        const int score = 2 * (hash64(from->image.error_class, 0) == class_hash) + (from == g);
        if (score > best_score && end_of_route(e, from, s) == end) {
            best = from;
            best_score = score;
        }
    }
    return best;
}

/* True if the letter's error has a key without a cause. */
static bool choose_new_key(struct engine *e, int64_t now, const struct slot *s,
                           struct group_choice *ret) {
    return regroup_choose(e, now, s, REGROUP_RECOMPUTE, ret) && ret->image.site != 0 &&
           cause_primary(&e->st, ret->image.key) == NULL;
}

static void merge_new_key(struct engine *e, int64_t now, const struct slot *s,
                          const struct group *g) {
    struct group_choice c;
    if (!choose_new_key(e, now, s, &c))
        return;
    const struct group *origin = find_origin(e, s, g, hash64(c.image.error_class, 0));
    if (origin == NULL || !choose_new_key(e, now, s, &c)) /* a route overwrites its texts */
        return;
    struct record_group target = origin->image;
    target.rules.is_merge_target = true;
    c.image.rules.merged_into = target.key;
    c.image.announce_at = TIME_NEVER;
    c.image.first_seen = slot_letter(&e->st, s)->died_at;
    c.image.last_seen =
        MAX(c.image.first_seen, now); /* an empty cause is evidence if it is recent */
    log_frame_begin(e->log, c.bytes + group_bytes(&c.image) + group_bytes(&target));
    group_append(e, &c);
    append_group(e, &target);
    log_frame_end(e->log);
}

/* -- the walk ---------------------------------------------------------------------------------- */

static bool is_routed_lap(unsigned lap) {
    return lap == LAP_NEWEST_ROUTED || lap == LAP_ROUTED;
}

static bool is_in_lap(const struct engine_state *st, unsigned lap, const struct group *g) {
    const struct record_group *r = &g->image;
    if (is_routed_lap(lap))
        return (group_has_routes(r) || r->rules.split_from != 0) &&
               next_routed(st, g, NULL) != NULL;
    if (lap == LAP_NEWEST_ALERTING && (r->rules.is_muted || r->state == GROUP_ACKNOWLEDGED))
        return false;
    return group_is_outdated(r) && (lap == LAP_MARK || !group_has_routes(r));
}

/* Considers one more group. */
static void advance(struct engine *e, struct cause_upgrade *u) {
    if (u->place >= e->st.group_count) {
        *u = (struct cause_upgrade){.lap = u->lap + 1};
        return;
    }
    const struct group *g = group_at(&e->st, ++u->place);
    const bool is_due = g != NULL && is_primary(&e->st, g) && is_in_lap(&e->st, u->lap, g);
    u->key = is_due ? g->image.key : 0;
    u->before = PLACE_LAST;
}

/* Visits the next letter of the cause, or finishes it. False if that letter is being read from the disk. */
static bool visit(struct engine *e, struct cause_upgrade *u, int64_t now, const struct group *g) {
    if (u->lap == LAP_MARK) {
        struct record_group image = g->image;
        group_set_upgraded(&image);
        image.rules.is_retired = true;
        if (!group_has_routes(&image) && cause_is_empty(&e->st, image.key))
            image.announce_at = TIME_NEVER; /* its successors are announced instead */
        emit_group(e, &image);
        retry_causes_invalidate(&e->st, queue_at(&e->st, g->queue));
        u->key = 0;
        return true;
    }
    const struct letter *l = cause_letter_before(&e->st, u->key, (struct span){0}, u->before);
    if (l != NULL) {
        const struct slot *s = slot_at(&e->st, l->slot);
        if (!message_prefetch_in_order(e, s, PREFETCH_VIEW))
            return false;
        u->before = letter_place_of(l);
        if (is_routed_lap(u->lap))
            merge_new_key(e, now, s, g);
        else
            move_letter(e, now, s, &g->image);
    }
    if (l == NULL || u->lap < LAP_ROUTED)
        u->key = 0;
    return true;
}

void cause_upgrade_begin(struct engine *e) {
    for (const struct group *g = NULL; (g = group_next_in(&e->st, NULL, g));)
        e->is_upgrading_causes |= group_is_outdated(&g->image) && is_primary(&e->st, g);
    if (e->is_upgrading_causes)
        log_info("regrouping the causes of earlier releases");
}

bool cause_upgrade_step(struct engine *e, struct cause_upgrade *u, int64_t now) {
    if (!e->is_upgrading_causes || regroup_must_wait(&e->st))
        return false;
    for (struct time_budget budget = engine_budget(e); u->lap <= LAP_MARK;) {
        const struct group *g = u->key != 0 ? cause_primary(&e->st, u->key) : NULL;
        if (!budget_take(&budget, g != NULL ? REGROUP_LETTER_COST : COST_CHANGE))
            return true;
        if (g == NULL)
            advance(e, u);
        else if (!regroup_has_room(e) || !visit(e, u, now, g))
            return false;
    }
    e->is_upgrading_causes = false;
    log_info("the causes of earlier releases are regrouped");
    return false;
}
