/* The pass that moves stored letters to other causes. */
#include "engine/inspect/causes/regroup.h"

#include "base/number.h"
#include "engine/damage.h"
#include "engine/inspect/causes/cause_letters.h"
#include "engine/inspect/causes/group_by.h"
#include "engine/inspect/causes/group_rules.h"
#include "engine/inspect/causes/groups.h"
#include "engine/inspect/letter_facts.h"
#include "engine/inspect/masking.h"
#include "engine/letters.h"
#include "engine/prefetch.h"
#include "engine/store/append.h"
#include "engine/store/audit.h"
#include "engine/store/damage.h"
#include "engine/store/objective_notes.h"
#include "engine/store/prefetch.h"
#include "engine/store/source_records.h"
#include "engine/store/space.h"
#include "engine/store/transition.h"
#include "engine/upkeep.h"

#include <stdio.h>

#define REGROUP_ROOM (4 * LOG_DEATH_ROOM)

/* -- one letter -------------------------------------------------------------------------------- */

static struct span version_of(const struct engine_state *st, const struct letter *l) {
    return record_group_version_name(&group_at(st, l->group)->image, l->version);
}

/* False if the failure that made the letter's cause is no longer stored. */
static bool read_cause_facts(struct engine *e, const struct slot *s, const struct group *from,
                             struct failure_facts *ret) {
    struct record_event failure;
    struct failure_facts facts = letter_facts(e, s, &failure);
    facts.queue = group_owner(&e->st, from);
    struct failure_facts grouped = facts;
    if (letter_is_collected(e, s))
        grouped.fingerprint.n = 0; /* as at collection, the queue's group_by takes precedence */
    grouped = error_group_by(e, s, grouped);
    if (grouped.fingerprint.n > 0 || facts.fingerprint.n == 0)
        facts = grouped;
    const bool is_empty =
        facts.fingerprint.n + facts.error_class.n + facts.error.n + facts.detail.n == 0;
    const bool expects_failure =
        slot_extra(&e->st, s)->first_failed_at != 0 && slot_extra(&e->st, s)->error == 0;
    if (span_equal_str(failure.error_class, DAMAGE_CLASS) || (is_empty && expects_failure))
        return false;
    *ret = mask_cause(e, s, facts);
    return true;
}

bool regroup_choose(struct engine *e, int64_t now, const struct slot *s, enum regroup_task task,
                    struct group_choice *ret) {
    if (message_is_set_aside(e, s))
        return false;
    const struct letter *l = slot_letter(&e->st, s);
    const struct group *from = group_at(&e->st, l->group);
    /* The owner's group comes first, since it keeps the rules and notes of the cause. */
    const struct queue *home = queue_by_name(&e->st, group_owner(&e->st, from));
    home = home != NULL ? home : queue_at(&e->st, s->queue);
    const struct group_subject subject = {.slot = s};
    struct failure_facts facts;
    if (task == REGROUP_RECOMPUTE && read_cause_facts(e, s, from, &facts)) {
        group_choose_for(e, now, home, &facts, subject, version_of(&e->st, l), false, ret);
        return ret->image.key != from->image.key &&
               !span_equal_str(ret->image.title, OTHER_CAUSES_TITLE);
    }
    struct group_route route;
    if (!group_route(e, from->image.key, subject, &route))
        return false;
    route.is_mixed |= from->image.is_explicit;
    return group_choose_routed(e, now, home, &route, version_of(&e->st, l), false, ret);
}

/* Makes the group cover the letter's time of death, and outdates the plans made so far (R4). */
static void admit(const struct engine *e, const struct letter *l, struct group_choice *c) {
    struct record_group *r = &c->image;
    if (r->first_seen == 0 || l->died_at < r->first_seen)
        r->first_seen = l->died_at;
    if (l->died_at > r->last_seen)
        r->last_seen = l->died_at;
    r->moved_in_seq = e->st.next_dead_seq;
    c->is_written = true;
}

void regroup_hand_over(const struct record_group *old, bool is_new, struct record_group *image) {
    if (image->owner.n == 0)
        image->owner = old->owner;
    if (image->note.n == 0)
        image->note = old->note;
    if (is_new) {
        image->state = old->state;
        image->state_at = old->state_at;
        image->acknowledged_ms = old->acknowledged_ms;
        image->rules.is_muted |= old->rules.is_muted;
    } else if (image->state == GROUP_RESOLVED && old->state != GROUP_RESOLVED) {
        image->state = old->state;
    }
}

/* False if the successor is known, or there is no room for it. */
static bool add_successor(struct group_rules *r, uint64_t key) {
    for (unsigned i = 0; i < r->successor_count; i++)
        if (r->successors[i] == key)
            return false;
    if (r->successor_count == GROUP_SUCCESSORS_MAX)
        return false;
    r->successors[r->successor_count++] = key;
    return true;
}

/* Appends the new cause, and the old one if that changes. */
static void link_causes(struct engine *e, const struct letter *l, struct group_choice *c) {
    struct record_group old = cause_primary(&e->st, group_at(&e->st, l->group)->image.key)->image;
    const bool is_new = cause_primary(&e->st, c->image.key) == NULL;
    const bool is_first = add_successor(&old.rules, c->image.key);
    if (is_new || is_first)
        regroup_hand_over(&old, is_new, &c->image);
    admit(e, l, c);
    log_frame_begin(e->log, c->bytes + group_bytes(&c->image) + group_bytes(&old));
    group_append(e, c);
    if (is_first)
        append_group(e, &old);
    log_frame_end(e->log);
}

/* `home_choice` has been appended. */
static void move_copy(struct engine *e, int64_t now, const struct slot *s,
                      const struct group_choice *home_choice) {
    const struct letter *l = slot_letter(&e->st, s);
    const struct group *home = group_by_number(&e->st, home_choice->group);
    struct group_choice c = {.group = home_choice->group, .version = home_choice->version};
    if (s->queue != home->queue) {
        if (!group_choose_like(e, now, queue_at(&e->st, s->queue), home, version_of(&e->st, l), &c))
            return;
        admit(e, l, &c);
    }
    struct record_state r = change_of(e, s, (int64_t)s->updated_at, EVENT_NONE);
    r.image.letter.group = c.group;
    r.image.letter.version = c.version;
    const struct letter_lease lease = letter_lease_of(&e->st, s);
    log_frame_begin(e->log, c.bytes + (c.is_written ? group_bytes(&c.image) : 0) + state_bytes(&r));
    group_append(e, &c);
    append_state(e, &r);
    log_frame_end(e->log);
    if (lease.token != 0)
        letter_lease_set(&e->st, l->slot, lease);
}

void regroup_move(struct engine *e, int64_t now, const struct slot *s,
                  struct group_choice *choice) {
    const struct letter *l = slot_letter(&e->st, s);
    const uint64_t old_key = group_at(&e->st, l->group)->image.key;
    link_causes(e, l, choice);
    objectives_note_regrouping(e, l, group_by_number(&e->st, choice->group));
    for (; s != NULL && s->state != STATE_PROCESSING; s = copy_next(&e->st, s)) {
        if (!log_has_room(e->log, LOG_USE_SETTLE, 2 * LOG_DEATH_ROOM))
            return;
        if (group_at(&e->st, slot_letter(&e->st, s)->group)->image.key == old_key)
            move_copy(e, now, s, choice);
    }
}

/* -- the pass ---------------------------------------------------------------------------------- */

/* The primary group of the cause in progress, or of the next one with a task; NULL after the last. */
static const struct group *current_cause(struct engine *e) {
    const struct group *g = cause_primary(&e->st, e->regroup.key);
    if (g != NULL && g->image.rules.task != REGROUP_NONE)
        return g;
    for (g = NULL; (g = group_next_in(&e->st, NULL, g));) {
        if (g->image.rules.task != REGROUP_NONE && g == cause_primary(&e->st, g->image.key)) {
            e->regroup = (struct regroup_cursor){g->image.key, {INT64_MIN, 0}};
            return g;
        }
    }
    e->st.may_regroup = false;
    return NULL;
}

bool regroup_must_wait(const struct engine_state *st) {
    for (uint32_t i = 0; i < st->job_count; i++) {
        const struct record_job *j = &st->jobs[i]->image;
        if (j->selecting && (j->state == JOB_SAMPLING || j->state == JOB_RUNNING))
            return true;
    }
    return false;
}

bool regroup_has_room(struct engine *e) {
    return !is_disk_behind(e) && log_has_room(e->log, LOG_USE_OPTIONAL, REGROUP_ROOM);
}

bool engine_regroup_step(struct engine *e, int64_t now) {
    if (!e->st.may_regroup || e->is_upgrading_causes || regroup_must_wait(&e->st))
        return false;
    for (struct time_budget budget = engine_budget(e); budget_take(&budget, REGROUP_LETTER_COST);) {
        const struct group *g = current_cause(e);
        if (g == NULL || !regroup_has_room(e))
            return false;
        const struct letter *l =
            cause_letter_after(&e->st, e->regroup.key, (struct span){0}, e->regroup.after);
        if (l != NULL) {
            const struct slot *s = slot_at(&e->st, l->slot);
            if (!message_prefetch_in_order(e, s, PREFETCH_VIEW))
                return false;
            e->regroup.after = letter_place_of(l);
            struct group_choice choice;
            if (regroup_choose(e, now, s, g->image.rules.task, &choice))
                regroup_move(e, now, s, &choice);
        } else {
            struct record_group image = g->image;
            image.rules.task = REGROUP_NONE;
            emit_group(e, &image);
        }
    }
    return true;
}

/* -- regrouping a queue ------------------------------------------------------------------------ */

/* The primary group of the next cause that has letters in the scope, each cause once. */
static const struct group *cause_with_letters(const struct engine_state *st, const struct queue *q,
                                              const struct group **cursor) {
    while ((*cursor = group_next_in(st, q, *cursor)) != NULL) {
        const uint64_t key = (*cursor)->image.key;
        if (*cursor == cause_next_in(st, key, q, NULL) && !cause_is_empty(st, key))
            return cause_primary(st, key);
    }
    return NULL;
}

enum err engine_regroup(struct engine *e, int64_t now, struct span queue, const struct act *act,
                        uint64_t *ret_causes) {
    const struct queue *q = queue_by_name(&e->st, queue);
    if (q == NULL)
        return ERR_NO_QUEUE;
    uint64_t count = 0;
    size_t bytes = LOG_DEATH_ROOM;
    for (const struct group *at = NULL, *g; (g = cause_with_letters(&e->st, q, &at)); count++)
        bytes += group_bytes(&g->image);
    if (!log_has_room(e->log, LOG_USE_OPTIONAL, bytes))
        return ERR_DISK_FULL;
    char result[64];
    snprintf(result, sizeof result, "regroup of %s %s", number_grouped(count).text,
             count == 1 ? "cause" : "causes");
    const struct act who = act_cut(act);
    struct audit_entry entry = entry_about(q, now, AUDIT_GROUP, 0, &who, result);
    entry.count = queue_letter_count(&e->st, q);
    const enum err err = emit_audit_entry(e, LOG_USE_OPTIONAL, &entry);
    if (err != OK)
        return err;
    for (const struct group *at = NULL, *g; (g = cause_with_letters(&e->st, q, &at));) {
        struct record_group image = g->image;
        image.rules.task = REGROUP_RECOMPUTE;
        emit_group(e, &image);
    }
    e->regroup = (struct regroup_cursor){0};
    retry_causes_invalidate(&e->st, q);
    *ret_causes = count;
    return OK;
}
