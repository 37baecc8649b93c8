/* What people do with one dead letter. Each is one frame: the change, and who did it and why. */
#include "engine/delivery/dead_letters/policy_discard.h"
#include "engine/inspect/letter_expiry.h"
#include "engine/letters.h"
#include "engine/masking.h"
#include "engine/redrive/resend.h"
#include "engine/redrive/sources/kept.h"
#include "engine/redrive/sources/outbound.h"
#include "engine/schemas.h"
#include "engine/store/append.h"
#include "engine/store/audit.h"
#include "engine/store/copies.h"
#include "engine/store/damage.h"
#include "engine/store/envelopes.h"
#include "engine/store/find.h"
#include "engine/store/letter_source.h"
#include "engine/store/prefetch.h"
#include "engine/store/transition.h"
#include "model/content/edit.h"
#include "model/content/exposure.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* A story's line says who did it. */
static void sign(struct record_event *ev, const struct act *who) {
    ev->worker = who->actor;
}

/* -- sending again --------------------------------------------------------------------------- */

/* As find_letter, but the kept copy of a sent letter counts too; with `force`, also while it is being observed. */
static enum err find_to_send(const struct engine *e, struct span queue, uint64_t id, bool force,
                             uint32_t *ret_slot) {
    enum err err = find_letter(e, queue, id, ret_slot);
    const struct slot *s = err == ERR_WRONG_STATE ? slot_at(&e->st, *ret_slot) : NULL;
    return s && (s->is_kept_copy || (force && slot_is_observed(&e->st, s))) ? OK : err;
}

/* Makes such a message a dead letter, if it is none. */
static enum err recall_if_sent(struct engine *e, const struct slot *s, int64_t now,
                               const struct act *act) {
    enum err err = slot_is_observed(&e->st, s) ? outbound_end_observation(e, s, now, false) : OK;
    return err == OK && s->is_kept_copy ? kept_recall(e, s, now, act) : err;
}

enum err engine_recall_letter(struct engine *e, int64_t now, struct span queue, uint64_t id,
                              bool force, const struct act *act) {
    uint32_t i;
    enum err err = find_to_send(e, queue, id, force, &i);
    return err == OK ? recall_if_sent(e, slot_at(&e->st, i), now, act) : err;
}

struct span engine_default_destination(struct engine *e, struct span queue, uint64_t id, bool home,
                                       uint8_t name[static LIMIT_QUEUE_NAME]) {
    uint32_t i;
    if (find_owned(e, queue, id, &i) != OK)
        return (struct span){0};
    const struct resend_request request = {.via = queue_by_name(&e->st, queue), .home = home};
    struct resend_plan plan;
    resend_plan_init(&plan);
    const struct span found = resend_default_destination(e, slot_at(&e->st, i), &request, &plan);
    assert(found.n <= LIMIT_QUEUE_NAME);
    memcpy(name, found.p, found.n);
    resend_plan_release(&plan);
    return span_of(name, found.n);
}

/* Initializes the plan in any case. */
static enum err plan_one(struct engine *e, int64_t now, struct span queue, uint64_t id,
                         struct resend_request request, struct resend_plan *plan) {
    static const enum err errors[] = {
        [RESEND_OK] = OK,
        [RESEND_SUPERSEDED] = ERR_EDITED,
        [RESEND_AT_LIMIT] = ERR_REDRIVE_LIMIT,
        [RESEND_REFUSED] = ERR_NO_HOME,
        [RESEND_NO_DESTINATION] = ERR_NO_HOME,
        [RESEND_NO_ORIGIN] = ERR_NO_HOME,
        [RESEND_NEVER_FITS] = ERR_QUEUE_FULL,
        [RESEND_NO_ROOM] = ERR_QUEUE_FULL,
        [RESEND_BAD_COPY] = ERR_TOO_LARGE,
    };
    resend_plan_init(plan);
    request.via = queue_by_name(&e->st, queue);
    uint32_t i;
    const enum err err = find_to_send(e, queue, id, request.force, &i);
    return err == OK ? errors[resend_plan(e, slot_at(&e->st, i), now, &request, plan)] : err;
}

enum err engine_resend_check(struct engine *e, int64_t now, struct span queue, uint64_t id,
                             const struct edit *send, bool is_copy, const char **ret_refusal) {
    const struct resend_request request = {.edit = is_copy ? send : NULL,
                                           .topic = send->topic,
                                           .force = send->force,
                                           .is_dry_run = true};
    struct resend_plan plan;
    const enum err err = plan_one(e, now, queue, id, request, &plan);
    *ret_refusal = plan.refusal;
    resend_plan_release(&plan);
    return err;
}

static enum err resend_one(struct engine *e, int64_t now, struct span queue, uint64_t id,
                           struct resend_request request, const struct act *act, uint64_t *ret_id) {
    struct resend_plan plan;
    enum err err = plan_one(e, now, queue, id, request, &plan);
    if (err == OK)
        err = recall_if_sent(e, plan.slot, now, act);
    if (err == OK) {
        char copy[32];
        snprintf(copy, sizeof copy, "copy %" PRIu64, resend_id(&plan));
        const char *result = request.edit    ? copy
                             : request.force ? "sent again, forced"
                                             : "sent again";
        const struct act who = act_cut(act);
        const struct audit_entry entry = letter_entry(
            e, queue, plan.slot, now, request.edit ? AUDIT_EDIT : AUDIT_REPLAY, &who, result);
        err = resend_commit(e, &plan, who.actor, &entry);
    }
    if (err == OK)
        *ret_id = resend_id(&plan);
    resend_plan_release(&plan);
    return err;
}

enum err engine_replay(struct engine *e, int64_t now, struct span queue, uint64_t id, bool force,
                       bool clear_deaths, const struct act *act) {
    const struct resend_request request = {.force = force, .clear_deaths = clear_deaths};
    return resend_one(e, now, queue, id, request, act, &id);
}

enum err engine_edit(struct engine *e, int64_t now, struct span queue, uint64_t id,
                     const struct edit *edit, const struct act *act, uint64_t *ret_id) {
    const struct resend_request request = {
        .edit = edit, .topic = edit->topic, .force = edit->force};
    return resend_one(e, now, queue, id, request, act, ret_id);
}

/* -- an edited copy -------------------------------------------------------------------------- */

struct message_view engine_edited_view(struct engine *e, const struct message_view *letter,
                                       const struct edited_content *content) {
    struct record_message copy = {.headers = letter->headers, .envelope = letter->envelope};
    change_headers(e, &copy, buf_span(&content->headers));
    if (!span_equal(letter->payload, buf_span(&content->payload)))
        change_payload(e, &copy, buf_span(&content->payload));
    struct message_view m = *letter;
    m.headers = copy.headers;
    m.envelope = copy.envelope;
    m.payload = buf_span(&content->payload);
    m.decoded = NULL;
    m.parent_id = letter->id;
    engine_decode(e, &m);
    return m;
}

static enum err check_exposure(struct engine *e, const struct message_view *letter,
                               const struct message_view *shown, const struct content_edit *edit,
                               struct edited_content *content) {
    struct exposure before, after;
    exposure_init(&before, &e->reader, shown);
    exposure_apply(&before, edit, shown->headers);
    struct message_view copy = engine_edited_view(e, letter, content);
    engine_mask(e, &copy);
    exposure_init(&after, &e->reader, &copy);
    const char *error = exposure_check(&before, &after, content->is_new_payload);
    exposure_release(&after);
    exposure_release(&before);
    return error == NULL ? OK : edited_content_refuse(content, "%s", error);
}

enum err engine_edit_content(struct engine *e, const struct message_view *letter,
                             const struct content_edit *edit, struct edited_content *out) {
    if (letter->is_damaged)
        return edited_content_refuse(out, "%s", DAMAGE_REFUSAL);
    struct message_view original = *letter;
    engine_decode(e, &original);
    struct message_view shown = original;
    struct decoded_payload masked; /* masking replaces the decoded text */
    if (original.decoded != NULL) {
        masked = *original.decoded;
        shown.decoded = &masked;
    }
    engine_mask(e, &shown);
    struct edit_source source = {.original = &original, .shown = &shown, .reader = &e->reader};
    struct source_origin origin;
    if (source_origin_unpack(letter->provenance, &origin))
        source.record_schema = origin.schema;
    enum err err = content_edit_apply(edit, &source, out);
    return err == OK && shown.is_masked ? check_exposure(e, letter, &shown, edit, out) : err;
}

/* -- ending it ------------------------------------------------------------------------------- */

enum err engine_discard(struct engine *e, int64_t now, struct span queue, uint64_t id,
                        enum discard_reason why, const struct act *act) {
    uint32_t i;
    enum err err = find_letter(e, queue, id, &i);
    if (err != OK)
        return err;
    const struct slot *s = slot_at(&e->st, i);
    struct act who = act_cut(act);
    struct record_state r = change_of(e, s, now, EVENT_DISCARDED);
    sign(&r.event, &who);
    discard_change(e, &r, ON_DISCARD, now, why, who.reason);
    struct audit_entry entry =
        letter_entry(e, queue, s, now, AUDIT_DISCARD, &who, discard_reason_name(why));
    err = copies_release(e, s, now, LOG_USE_SETTLE, LOG_DEATH_ROOM);
    return err == OK ? emit_state_audited(e, LOG_USE_SETTLE, &r, &entry) : err;
}

static struct record_state undiscarded(struct engine *e, const struct slot *s, int64_t now,
                                       const struct act *who) {
    struct record_state r = change_of(e, s, now, EVENT_UNDISCARDED);
    sign(&r.event, who);
    /* A deleted queue keeps only what is dead. */
    bool was_moved =
        r.image.is_retry && !r.image.letter.edited_to && !queue_at(&e->st, s->queue)->deleted_at;
    message_transition(e, &r, was_moved ? ON_UNDISCARD_TO_DLQ : ON_UNDISCARD);
    r.image.is_retry = r.image.is_retry && !was_moved;
    r.image.next_at = 0;
    if (was_moved)
        r.image.expires_at = 0; /* its time there may be over */
    if (retention_has_ended(&e->st, s, r.image.state, now))
        r.image.letter.died_at = now;
    return r;
}

enum err engine_undiscard(struct engine *e, int64_t now, struct span queue, uint64_t id,
                          const struct act *act) {
    uint32_t i;
    enum err err = find_owned(e, queue, id, &i);
    if (err != OK)
        return err;
    const struct slot *s = slot_at(&e->st, i);
    if (s->state != STATE_DISCARDED)
        return ERR_WRONG_STATE;
    struct act who = act_cut(act);
    struct record_state r = undiscarded(e, s, now, &who);
    struct audit_entry entry =
        letter_entry(e, queue, s, now, AUDIT_UNDISCARD, &who,
                     r.image.state == STATE_PENDING ? "pending again" : "dead again");
    err = emit_state_audited(e, LOG_USE_OPTIONAL, &r, &entry);
    queue_keep_surplus(queue_at(&e->st, s->queue));
    return err;
}

/* -- taking back what a job or a policy change did -------------------------------------------- */

#define UNDONE_A_FRAME 500

/* The next letter to restore within the budget; 0 = none, or the next call looks further. */
static uint32_t next_discarded(struct engine *e, struct undo *u, struct time_budget *budget) {
    struct engine_state *st = &e->st;
    for (; u->queue <= st->queue_count; u->queue++, u->arrival = 0) {
        const struct queue *q = queue_at(st, u->queue);
        uint32_t i;
        while (q && !q->dropping && budget_take(budget, COST_VISIT) &&
               (i = set_after(st, q, SET_DISCARDED, 0, u->arrival))) {
            const struct slot *s = slot_at(st, i);
            const struct letter *l = slot_letter(st, s);
            uint32_t owned;
            const bool reads = u->job == 0 && find_owned(e, u->policy_of, s->id, &owned) == OK;
            if (reads && !message_prefetch_in_order(e, s, PREFETCH_HISTORY))
                return 0;
            budget_charge(budget, reads ? COST_CHANGE : 0);
            u->arrival = slot_arrival(st, s);
            if (u->job != 0 ? l && l->job == u->job : reads && is_discarded_by_policy(e, s))
                return i;
        }
        if (!budget_take(budget, COST_VISIT))
            return 0;
    }
    u->is_done = true;
    return 0;
}

enum err engine_undo_discards(struct engine *e, int64_t now, const struct act *act,
                              struct undo *u) {
    const struct job *j = job_by_number(&e->st, u->job);
    if (!j && u->policy_of.n == 0)
        return ERR_NO_JOB;
    if (!j && !queue_by_name(&e->st, u->policy_of))
        return ERR_NO_QUEUE;
    if (j && (j->image.kind != JOB_DISCARD || !job_has_ended(j)))
        return ERR_WRONG_STATE;
    struct time_budget budget = {0}; /* without a clock, because each step has an audit entry */
    if (u->is_dry_run) {
        while (next_discarded(e, u, &budget))
            u->undone++;
        return OK;
    }
    struct act who = act_cut(act);
    char result[48] = "of policy changes";
    if (j)
        snprintf(result, sizeof result, "of discard %" PRIu32, u->job);
    struct audit_entry entry = {.at = now,
                                .action = AUDIT_UNDISCARD,
                                .queue = j ? j->image.queue_name : u->policy_of,
                                .actor = who.actor,
                                .reason = who.reason,
                                .result = span_str(result)};
    size_t one = log_record_bytes(STATE_RECORD_BYTES, who.actor.n + who.reason.n);
    size_t bytes = UNDONE_A_FRAME * one + audit_bytes(&entry);
    if (!log_has_room(e->log, LOG_USE_OPTIONAL, bytes))
        return ERR_DISK_FULL;
    uint32_t i = next_discarded(e, u, &budget);
    if (!i)
        return OK;
    log_frame_begin(e->log, bytes);
    for (; i; i = entry.count < UNDONE_A_FRAME ? next_discarded(e, u, &budget) : 0) {
        struct record_state r = undiscarded(e, slot_at(&e->st, i), now, &who);
        append_state(e, &r);
        queue_keep_surplus(queue_at(&e->st, slot_at(&e->st, i)->queue));
        entry.count++;
    }
    append_audit(e, &entry);
    log_frame_end(e->log);
    u->undone += entry.count;
    return OK;
}
