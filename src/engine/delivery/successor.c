#include "engine/delivery/successor.h"

#include "engine/inspect/causes/groups.h"
#include "engine/inspect/mask_scope.h"
#include "engine/inspect/republish.h"
#include "engine/inspect/routing/role.h"
#include "engine/store/append.h"
#include "engine/store/copies.h"
#include "engine/store/read.h"
#include "engine/store/transition.h"

#include <assert.h>

static const struct inheritance {
    /* A copy of a dead letter has the letter's origin in any case. */
    enum { ORIGIN_NONE, ORIGIN_SAME, ORIGIN_PREVIOUS_QUEUE, ORIGIN_WHILE_DELAYED } origin;
    /* All masks are inherited. MASKS_IN_ROUTE: the trail names their queues already. */
    enum { MASKS_ADDED, MASKS_IN_ROUTE } masks;
    enum { COUNT_ZERO, COUNT_SAME, COUNT_NEXT } redrive_count;
    enum { EXPIRY_RESTARTS, EXPIRY_SAME } expiry;
    bool job;   /* it is open in the predecessor's job */
    bool death; /* it is a copy of the predecessor's dead letter */
    /* Among the messages of its key. With `order: block`, programs rely on a republished message going to the tail. */
    enum { AT_TAIL, KEPT, KEPT_BY_PARK } position;
} INHERITANCE[] = {
    /* clang-format off */
    /*                          origin                 masks           redrives    expiry           job    death  position */
    [SUCCESSOR_EDIT]         = {ORIGIN_NONE,           MASKS_ADDED,    COUNT_NEXT, EXPIRY_RESTARTS, false, false, KEPT},
    [SUCCESSOR_FAN_OUT]      = {ORIGIN_PREVIOUS_QUEUE, MASKS_IN_ROUTE, COUNT_SAME, EXPIRY_RESTARTS, true,  true,  AT_TAIL},
    [SUCCESSOR_FORWARD]      = {ORIGIN_NONE,           MASKS_IN_ROUTE, COUNT_SAME, EXPIRY_SAME,     true,  true,  AT_TAIL},
    [SUCCESSOR_SEEK]         = {ORIGIN_SAME,           MASKS_ADDED,    COUNT_ZERO, EXPIRY_RESTARTS, false, true,  AT_TAIL},
    [SUCCESSOR_RETRY]        = {ORIGIN_WHILE_DELAYED,  MASKS_ADDED,    COUNT_SAME, EXPIRY_RESTARTS, true,  false, KEPT_BY_PARK},
    [SUCCESSOR_REPEAT]       = {ORIGIN_WHILE_DELAYED,  MASKS_ADDED,    COUNT_SAME, EXPIRY_RESTARTS, true,  false, AT_TAIL},
    [SUCCESSOR_FAILURE_COPY] = {ORIGIN_NONE,           MASKS_ADDED,    COUNT_SAME, EXPIRY_RESTARTS, true,  false, AT_TAIL},
    [SUCCESSOR_PASSED_ON]    = {ORIGIN_NONE,           MASKS_ADDED,    COUNT_ZERO, EXPIRY_RESTARTS, false, false, AT_TAIL},
    /* clang-format on */
};

/* -- the predecessor --------------------------------------------------------------------------- */

/* False for a dead letter, unless a listener's copy continues its redrive. */
static bool continues_redrive(const struct predecessor *p) {
    return !p->image.letter.dead_seq || !INHERITANCE[p->kind].death;
}

struct predecessor predecessor_of(const struct engine *e, enum successor_kind kind,
                                  const struct slot *s, const struct record_message *record,
                                  size_t count) {
    struct predecessor p = {.kind = kind,
                            .slot = s,
                            .home = republish_home(e, s),
                            .record = record,
                            .image = slot_image(&e->st, s)};
    struct letter_image *l = &p.image.letter;
    if (!INHERITANCE[kind].job || l->job_part != JOB_PART_OPEN ||
        !(l->dead_seq ? continues_redrive(&p) : image_phase(&p.image) == PHASE_RESENT))
        return p;
    if (count > 1 && !l->fan_out)
        l->fan_out = (uint32_t)(e->st.next_id % UINT32_MAX) + 1;
    p.job_heirs = (l->fan_out ? count : 1) - (kind == SUCCESSOR_FAN_OUT);
    return p;
}

void predecessor_hand_over(struct engine *e, struct predecessor *p, bool has_failed) {
    const struct slot *s = p->slot;
    assert(s->state == STATE_PROCESSING && INHERITANCE[p->kind].job);
    if (has_failed)
        p->job_heirs = 0;
    slot_at(&e->st, slot_find(&e->st, s->id))->has_successor = p->kind != SUCCESSOR_REPEAT;
    if (slot_job_part(e, s) != JOB_PART_OPEN || !continues_redrive(p))
        return;
    struct record_state r = change_of(e, s, (int64_t)s->updated_at, EVENT_NONE);
    message_transition(e, &r, has_failed ? ON_DEAD_SUCCESSOR : ON_SUCCESSOR);
    r.image.is_excused = p->image.is_excused;
    append_state(e, &r);
}

/* -- the columns ------------------------------------------------------------------------------- */

int64_t successor_ttl_ms(const struct engine *e, enum successor_kind kind, const struct slot *s,
                         int64_t now) {
    const int64_t expires_at = slot_extra(&e->st, s)->expires_at;
    return INHERITANCE[kind].expiry == EXPIRY_SAME && expires_at > now ? expires_at - now : -1;
}

static void copy_origin(const struct record_message *from, struct record_message *to) {
    to->origin = from->origin;
    to->first_origin = from->first_origin;
}

static void derive_origin(const struct engine *e, const struct predecessor *p,
                          struct record_message *m) {
    switch (INHERITANCE[p->kind].origin) {
    case ORIGIN_NONE:
    case ORIGIN_WHILE_DELAYED: /* see derive_source */
        m->origin = (struct span){0};
        return;
    case ORIGIN_SAME:
        copy_origin(p->record, m);
        return;
    case ORIGIN_PREVIOUS_QUEUE:
        break;
    }
    /* A message that returns to its first queue has no origin. */
    const struct span first = p->record->origin.n > 0
                                  ? p->record->origin
                                  : queue_name(queue_by_number(&e->st, p->record->queue));
    m->origin = queue_name(queue_at(&e->st, p->slot->queue));
    if (m->first_origin.n == 0 && !span_equal(first, m->origin))
        m->first_origin = first;
}

static struct letter_image *need_letter(struct message_image *m) {
    if (!m->has_letter)
        m->letter.version = VERSION_NONE;
    m->has_letter = true;
    return &m->letter;
}

static void derive_redrive(const struct predecessor *p, struct message_image *m) {
    const struct inheritance *row = &INHERITANCE[p->kind];
    const struct letter_image *l = &p->image.letter;
    uint16_t count = 0;
    if (row->redrive_count == COUNT_NEXT)
        count = redrive_count_after(l->redrive_count);
    else if (row->redrive_count == COUNT_SAME && continues_redrive(p))
        count = l->redrive_count;
    if (count == 0)
        return;
    (void)need_letter(m);
    image_inherit_redrives(m, count);
}

static bool keeps_position(const struct engine *e, const struct predecessor *p) {
    const struct inheritance *row = &INHERITANCE[p->kind];
    const bool parks = queue_at(&e->st, p->slot->queue)->effective.base.order == ORDER_PARK;
    return p->image.is_ordered &&
           (row->position == KEPT || (row->position == KEPT_BY_PARK && parks));
}

/* A retry in a delay queue still belongs to its predecessor's queue, and holds its key there (state/key_holds.h). */
static void derive_source(struct engine *e, const struct predecessor *p, const struct queue *to,
                          struct record_message *m) {
    const struct queue *from = p->home;
    m->source = (struct source_image){.queue = from->number,
                                      .ttl_ms = p->record->ttl_ms,
                                      .order_key = p->image.order_key,
                                      .order_rank = keeps_position(e, p) ? p->image.order_rank : 0,
                                      .max_retries = p->image.max_retries,
                                      .has_own_max_retries = p->image.has_own_max_retries,
                                      .priority = p->image.priority};
    if (message_is_delayed(e, to, m)) {
        (void)need_letter(&m->image);
        m->origin = queue_name(from);
    } else {
        m->source = (struct source_image){0};
    }
}

/* A redrive of any copy of a dead letter has the original's webhook-id, which depends on this id and the creation time. */
static void derive_failed_id(const struct record_message *from, struct record_message *to) {
    const uint64_t first_id = from->origin_id ? from->origin_id : from->id;
    if (from->source.queue && to->created_at == from->created_at)
        to->failed_id = from->failed_id ? from->failed_id : first_id;
}

/* A successor is newer, so it takes over its predecessor's uid if both have the same home. That is right for a message that is
 * forwarded to a queue, but not for one of a topic's copies, or for a further copy of a dead letter. */
static void derive_uid_home(const struct engine *e, const struct predecessor *p,
                            const struct queue *to, struct record_message *m) {
    const struct span forward_to = queue_at(&e->st, p->slot->queue)->effective.forward_to;
    if (p->kind == SUCCESSOR_FAN_OUT)
        m->uid.home = m->queue;
    else if (p->kind == SUCCESSOR_FORWARD && span_equal(queue_name(to), forward_to) &&
             !to->effective.archive.is_set)
        m->uid.home = p->record->uid.home;
}

/* -- the successor ----------------------------------------------------------------------------- */

void message_derive(struct engine *e, const struct predecessor *p, struct record_message *m) {
    const struct inheritance *row = &INHERITANCE[p->kind];
    const struct queue *to = queue_by_number(&e->st, m->queue);
    assert(image_phase(&m->image) == PHASE_LIVE && m->id != p->slot->id);
    m->parent_id = p->kind == SUCCESSOR_EDIT ? p->slot->id : 0;
    m->origin_id = m->failed_id = 0;
    derive_uid_home(e, p, to, m);
    derive_origin(e, p, m);
    if (row->masks == MASKS_ADDED) {
        const struct message_view original = mask_view_of(e, p->slot, p->record);
        struct message_view copy = {.trail = m->trail};
        if (p->kind != SUCCESSOR_EDIT) /* an edited copy has yet to enter its destination */
            copy.queue = queue_name(to);
        m->trail = mask_carry(e, &original, &copy, e->masked.trail);
    }
    if (to->effective.archive.is_set && p->kind != SUCCESSOR_EDIT) /* it has no consumers */
        return;
    derive_redrive(p, &m->image);
    if (to->place == p->slot->queue && keeps_position(e, p)) {
        m->image.is_ordered = true;
        m->image.order_key = p->image.order_key;
        m->image.order_rank = p->image.order_rank;
    } else if (to != p->home && row->origin == ORIGIN_WHILE_DELAYED) {
        derive_source(e, p, to, m);
    }
}

void successor_join_job(const struct engine *e, struct predecessor *p, struct record_message *m) {
    if (p->job_heirs == 0 || queue_by_number(&e->st, m->queue)->effective.archive.is_set)
        return;
    p->job_heirs--;
    image_join_job(&m->image, p->image.letter.job, p->image.letter.fan_out);
}

void successor_count_repeats(struct engine *e, const struct predecessor *p,
                             const struct record_message *m) {
    if (m->image.letter.job_part != JOB_PART_OPEN)
        return;
    const struct letter *from = slot_letter(&e->st, p->slot);
    struct letter *to = slot_letter(&e->st, slot_at(&e->st, slot_find(&e->st, m->id)));
    to->has_failed = from->has_failed || p->kind == SUCCESSOR_RETRY;
    if (p->kind != SUCCESSOR_RETRY)
        to->repeats = (from->repeats + (p->kind == SUCCESSOR_REPEAT ? 1U : 0)) & 7U;
}

void message_derive_letter(const struct engine *e, const struct predecessor *p, struct span owner,
                           struct record_message *m) {
    assert(INHERITANCE[p->kind].death);
    const struct message_image *dead = &p->image;
    const bool is_fan_out = p->kind == SUCCESSOR_FAN_OUT;
    /* Any copy may come to represent the letter, and must then be redriven to the same queue. */
    if (!is_fan_out ||
        (owner.n > 0 && !span_equal(owner, m->origin) &&
         !span_equal(p->record->origin, queue_name(queue_by_number(&e->st, m->queue)))))
        copy_origin(p->record, m);
    m->source = p->record->source;
    m->uid.home = m->queue; /* as for a fan-out */
    derive_failed_id(p->record, m);
    m->image.reason = dead->reason;
    m->image.first_failed_at = dead->first_failed_at;
    m->image.deliveries = is_fan_out ? dead->deliveries : dead->letter.deliveries_before;
    *need_letter(&m->image) = (struct letter_image){.died_at = dead->letter.died_at,
                                                    .deliveries_before = m->image.deliveries,
                                                    .version = VERSION_NONE};
    image_inherit_redrives(&m->image, dead->letter.redrive_count);
    image_inherit_dead_seq(&m->image, dead->letter.dead_seq);
}

static void append_error(struct engine *e, uint64_t error, uint64_t id) {
    struct record_event report;
    size_t bytes;
    read_event(e, error, &e->cause, &report, &bytes);
    struct record_history line = {.id = id, .is_error = true, .event = copy_report(report)};
    line.event.previous = 0;
    uint64_t position;
    append_history(e, &line, &position);
}

void successor_append(struct engine *e, const struct predecessor *p, struct record_message *m) {
    const struct queue *to = queue_by_number(&e->st, m->queue);
    const struct span owner = slot_source(&e->st, p->slot);
    /* Back in the queue where it failed, it is a retry. */
    if (!INHERITANCE[p->kind].death || !p->image.letter.dead_seq ||
        span_equal(owner, queue_name(to))) {
        append_message(e, m);
        successor_count_repeats(e, p, m);
        return;
    }
    message_derive_letter(e, p, owner, m);
    const struct letter *l = slot_letter(&e->st, p->slot);
    if (l->group && !to->effective.archive.is_set)
        group_append_inherited(e, m->image.updated_at, to, l, &m->image);
    append_message(e, m);
    if (slot_extra(&e->st, p->slot)->error)
        append_error(e, slot_extra(&e->st, p->slot)->error, m->id);
}
