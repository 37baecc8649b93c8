#include "engine/admin/letter_upgrade.h"

#include "engine/inspect/causes/regroup.h"
#include "engine/inspect/masking.h"
#include "engine/prefetch.h"
#include "engine/store/append.h"
#include "engine/store/context.h"
#include "engine/store/letter_source.h"
#include "engine/store/prefetch.h"
#include "engine/store/read.h"
#include "engine/store/space.h"
#include "engine/store/transition.h"
#include "engine/upkeep.h"

#include <string.h>

#define STEP_ROOM (2 * LOG_DEATH_ROOM)

static const struct letter_place before_all = {INT64_MIN, 0};

/* Empty for a fan-out copy, which belongs to the queue that stores it. */
static struct span read_source(struct engine *e, const struct slot *s) {
    struct record_event line = {.previous = slot_extra(&e->st, s)->history};
    size_t bytes;
    while (line.previous && line.event != EVENT_DEAD_LETTERED)
        read_event(e, line.previous, &e->story, &line, &bytes);
    struct record_message m = {0};
    if (line.event == EVENT_DEAD_LETTERED)
        read_message_head(e, s, &e->message, &m);
    return m.origin;
}

static void begin_split(struct source_upgrade *u) {
    u->is_splitting = true;
    u->after = before_all;
}

static void survey_letter(struct engine *e, const struct letter *l) {
    struct source_upgrade *u = &e->upgrade->sources;
    struct span source = read_source(e, slot_at(&e->st, l->slot));
    if (u->seen++ == 0 && source.n > 0) {
        memcpy(u->source, source.p, source.n);
        u->source_bytes = source.n;
    }
    if (source.n == 0 || l->edited_to || !span_equal(source, span_of(u->source, u->source_bytes)))
        begin_split(u);
}

/* False if the group has members that the survey did not see. */
static bool assign_group(struct engine *e, const struct group *g) {
    const struct source_upgrade *u = &e->upgrade->sources;
    if (g->spares > 0 || u->seen != u->expected || u->seen != g->count + g->open + g->discarded)
        return false;
    struct record_group image = g->image;
    image.source = span_of(u->source, u->source_bytes);
    emit_group(e, &image);
    return true;
}

static void assign_letter(struct engine *e, const struct letter *l) {
    const struct slot *s = slot_at(&e->st, l->slot);
    const struct extra *x = slot_extra(&e->st, s);
    struct span source = read_source(e, s);
    if (source.n == 0)
        return;
    struct record_event failure = {0};
    size_t bytes;
    if (x->error)
        read_event(e, x->error, &e->cause, &failure, &bytes);
    if (x->reason == REASON_REJECTED && span_equal_str(failure.error, "rejected"))
        failure.error.n = 0; /* a placeholder that is not part of the cause */
    struct failure_facts facts = {.queue = source,
                                  .reason = (enum reason)x->reason,
                                  .fingerprint = failure.fingerprint,
                                  .error_class = failure.error_class,
                                  .error = failure.error,
                                  .detail = failure.detail};
    facts = mask_cause(e, s, facts);
    struct group_choice choice;
    group_choose(e, l->died_at, queue_at(&e->st, s->queue), &facts, failure.worker_version, false,
                 &choice);
    if (!choice.image.first_seen) { /* a new group */
        regroup_hand_over(&group_at(&e->st, l->group)->image, true, &choice.image);
        choice.image.first_seen = choice.image.last_seen = l->died_at;
    }
    struct record_state r = change_of(e, s, (int64_t)s->updated_at, EVENT_NONE);
    r.image.letter.group = choice.group;
    r.image.letter.version = choice.version;
    if (l->edited_to)
        letter_supersede(e, &r, ON_EDIT, l->edited_to);
    log_frame_begin(e->log, choice.bytes + group_bytes(&choice.image) + state_bytes(&r));
    group_append(e, &choice);
    append_state(e, &r);
    log_frame_end(e->log);
}

/* The group in progress, or the next that needs a source; NULL after the last. */
static const struct group *current_group(struct engine *e) {
    struct source_upgrade *u = &e->upgrade->sources;
    const struct group *g = u->number ? group_by_number(&e->st, u->number) : NULL;
    if (g)
        return g;
    for (uint32_t place = u->place + 1; place <= e->st.group_count; place++) {
        g = group_at(&e->st, place);
        if (!g || g->moved.count == 0 || g->image.source.n > 0)
            continue;
        *u = (struct source_upgrade){.place = place,
                                     .number = g->number,
                                     .after = before_all,
                                     .expected = g->count + g->open + g->discarded};
        return g;
    }
    u->is_done = true;
    return NULL;
}

static bool assign_sources(struct engine *e) {
    struct source_upgrade *u = &e->upgrade->sources;
    for (struct time_budget budget = engine_budget(e); budget_take(&budget, COST_READ);) {
        const struct group *g = current_group(e);
        if (!g || is_disk_behind(e) || !log_has_room(e->log, LOG_USE_OPTIONAL, STEP_ROOM))
            return false;
        uint32_t i = letters_above(&e->st, &g->moved, u->after);
        if (i) {
            const struct letter *l = letter_at(&e->st, i);
            if (!message_prefetch_in_order(e, slot_at(&e->st, l->slot), PREFETCH_VIEW))
                return false;
            u->after = (struct letter_place){l->died_at, l->dead_seq};
            if (u->is_splitting)
                assign_letter(e, l);
            else
                survey_letter(e, l);
        } else if (u->is_splitting || assign_group(e, g)) {
            u->number = 0;
        } else {
            begin_split(u);
        }
    }
    return true;
}

bool engine_upgrade_letters(struct engine *e, int64_t now) {
    struct letter_upgrade *u = e->upgrade;
    if (!u->has_begun)
        cause_upgrade_begin(e);
    u->has_begun = true;
    if (!u->sources.is_done && assign_sources(e))
        return true;
    return u->sources.is_done && cause_upgrade_step(e, &u->causes, now);
}
