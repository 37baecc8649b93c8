/* What people do with one dead letter. Each is one frame: the change, and who did it and why. */
#include "engine/dead_letters/copies.h"
#include "engine/dead_letters/envelopes.h"
#include "engine/dead_letters/error_queue.h"
#include "engine/dead_letters/letter_source.h"
#include "engine/dead_letters/vacate.h"
#include "engine/mask_scope.h"
#include "engine/sources/kept.h"
#include "engine/sources/schemas.h"
#include "engine/sources/sources_int.h"
#include "engine/storage/damage_int.h"
#include "model/content/edit.h"
#include "model/content/exposure.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

/* A story's line says who did it. */
static void sign(struct record_event *ev, const struct act *who) {
    ev->worker = who->actor;
}

/* -- where to -------------------------------------------------------------------------------- */

bool find_home(struct engine *e, const struct slot *s, struct queue **ret) {
    struct record_message m;
    read_message_head(e, s, &e->message, &m);
    struct queue *own = queue_at(&e->st, s->queue);
    struct queue *home = m.origin.n > 0 ? queue_by_name(&e->st, m.origin) : own;
    if (home && (queue_is_tombstone(home) || home->effective.pubsub.is_detached))
        home = NULL;
    *ret = home == own ? NULL : home;
    return home != NULL;
}

bool find_way(struct engine *e, const struct slot *s, struct queue *via, struct queue **ret) {
    *ret = via && via->place != s->queue ? via : NULL;
    if (!*ret && letter_is_moved(e, s))
        return find_home(e, s, ret) && *ret;
    return !(*ret ? *ret : queue_at(&e->st, s->queue))->effective.pubsub.is_detached;
}

/* Puts `m`, the letter `s` or its edited copy, into another queue. */
static void enter_destination(const struct engine *e, const struct slot *s, const struct queue *to,
                              int64_t now, struct record_message *m) {
    m->image.state = STATE_PENDING; /* for its workers, even if a source collected it */
    if (m->image.letter.is_outbound) {
        m->image.reason = REASON_NONE;
        m->image.retry_count = 0;
        m->image.letter.deliveries_before = m->image.deliveries;
    }
    m->image.letter.is_outbound = false;
    const struct source_image saved = source_settings(e, s, to, m);
    const struct entry_request request = {
        .ttl_ms = saved.ttl_ms ? saved.ttl_ms : -1, .priority = saved.priority, .is_resent = true};
    message_enter(e, to, now, request, m);
    if (m->source.queue && slot_source(&e->st, s).n == 0) /* a copy that has failed on its own */
        m->failed_id = 0;
    m->source = (struct source_image){0};
    m->image.max_retries = saved.max_retries;
    m->image.expires_at = expiry_of_sent(to, now, m->ttl_ms);
    if (m->image.is_ordered && saved.order_rank && saved.queue == to->number) {
        m->image.order_key = saved.order_key;
        m->image.order_rank = saved.order_rank;
    }
}

void copy_to(struct engine *e, const struct slot *s, struct record_message *copy,
             const struct queue *to, int64_t now) {
    if (to)
        restore_publishing(e, copy);
    if (!error_queue_restore(e, s, to, copy->image.letter.redrive_count, copy))
        (void)remove_deadline(e, s, to, copy);
    if (to)
        enter_destination(e, s, to, now, copy);
    else
        copy->source = (struct source_image){0};
}

/* -- sending again --------------------------------------------------------------------------- */

int64_t expiry_of_sent(const struct queue *q, int64_t now, int64_t ttl_ms) {
    return ttl_ms && !queue_is_worked_on(q) ? now + ttl_ms : 0;
}

void send_again(struct engine *e, const struct slot *s, int64_t now, struct record_state *r) {
    struct record_message m = {0};
    struct queue *q = queue_at(&e->st, s->queue);
    if (message_is_set_aside(e, s)) /* unless it was repaired, it comes straight back */
        damage_suspect_again(e, s);
    /* One that came in dead has never stood in line. */
    bool wants_place = q->effective.base.order != ORDER_NONE && !r->image.is_ordered;
    /* One that was sent again before may have waited for a worker without an end. */
    if (r->image.expires_at || r->image.letter.redrive_count > 0 || wants_place)
        read_message_head(e, s, &e->message, &m);
    if (wants_place)
        set_order(&r->image, q, m.id, m.key);
    r->image.state = STATE_PENDING;
    r->image.reason = REASON_NONE;
    r->image.retry_count = 0;
    r->image.is_retry = false;
    r->image.next_at = 0;
    r->image.crowd = CROWD_NONE; /* as of one that was dead */
    /* A job's letters wait behind all others; one that a person replays has its old place. */
    if (r->event.event == EVENT_REPLAYED)
        r->image.expires_at = m.ttl_ms ? now + m.ttl_ms : 0;
    else
        r->image.expires_at = expiry_of_sent(q, now, m.ttl_ms);
    r->image.letter.dead_seq = 0;
    r->image.letter.deliveries_before = r->image.deliveries;
    r->image.untried = 0;
    if (r->image.letter.redrive_count < REDRIVE_COUNT_MOST)
        r->image.letter.redrive_count++;
    outbound_divert(e, s, &r->image);
}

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
    enum err err = slot_is_observed(&e->st, s) ? outbound_end_observation(e, s, now) : OK;
    return err == OK && s->is_kept_copy ? kept_recall(e, s, now, act) : err;
}

enum err engine_recall_letter(struct engine *e, int64_t now, struct span queue, uint64_t id,
                              bool force, const struct act *act) {
    uint32_t i;
    enum err err = find_to_send(e, queue, id, force, &i);
    return err == OK ? recall_if_sent(e, slot_at(&e->st, i), now, act) : err;
}

struct span engine_resend_destination(struct engine *e, struct span queue, uint64_t id) {
    uint32_t i;
    struct queue *to;
    if (find_letter(e, queue, id, &i) != OK ||
        !find_way(e, slot_at(&e->st, i), queue_by_name(&e->st, queue), &to))
        return (struct span){0};
    const struct queue *q = to ? to : queue_at(&e->st, slot_at(&e->st, i)->queue);
    return span_of(q->name, q->name_bytes);
}

static enum err may_send_again(const struct engine *e, struct span queue, const struct slot *s) {
    const struct letter *l = slot_letter(&e->st, s);
    if (l->edited_to)
        return ERR_EDITED;
    if (l->redrive_count >= queue_by_name(&e->st, queue)->effective.base.redrive_limit)
        return ERR_REDRIVE_LIMIT;
    return OK;
}

enum err engine_replay(struct engine *e, int64_t now, struct span queue, uint64_t id, bool force,
                       bool clear_deaths, const struct act *act) {
    uint32_t i;
    struct queue *to = NULL;
    enum err err = find_to_send(e, queue, id, force, &i);
    struct slot *s = err == OK ? slot_at(&e->st, i) : NULL;
    if (err == OK && !force)
        err = may_send_again(e, queue, s);
    if (err == OK && (engine_outbound_refusal(e, id, false) ||
                      !find_way(e, s, queue_by_name(&e->st, queue), &to)))
        err = ERR_NO_HOME;
    if (err == OK)
        err = recall_if_sent(e, s, now, act);
    if (err != OK)
        return err;
    if (!queue_bring_back(e, to ? to : queue_at(&e->st, s->queue)))
        return ERR_DISK_FULL;
    struct act who = act_cut(act);
    struct record_state r = change_of(e, s, now, EVENT_REPLAYED);
    sign(&r.event, &who);
    send_again(e, s, now, &r);
    r.image.letter.job_part = JOB_PART_NONE;
    struct audit_entry entry = letter_entry(e, queue, s, now, AUDIT_REPLAY, &who,
                                            force ? "sent again, forced" : "sent again");
    struct renewal renewal;
    renewal_plan(e, s, to, clear_deaths, audit_bytes(&entry), &r, &renewal);
    err = log_has_room(e->log, LOG_USE_OPTIONAL, renewal.bytes)
              ? copies_release(e, s, now, LOG_USE_OPTIONAL, renewal.bytes)
              : ERR_DISK_FULL;
    if (err == OK) {
        log_frame_begin(e->log, renewal.bytes);
        renewal_append(e, s, &renewal, &r);
        append_state(e, &r);
        append_audit(e, &entry);
        log_frame_end(e->log);
        lanes_add(e, id);
    }
    renewal_release(&renewal);
    (void)relieve(e, now);
    return err;
}

/* It leaves its queue with the change. */
static void plan_move(struct engine *e, const struct slot *s, const struct queue *to,
                      struct record_message *m, struct record_state *r) {
    const struct queue *from = queue_at(&e->st, s->queue);
    struct span home = m->origin, name = span_of(to->name, to->name_bytes);
    m->how = MESSAGE_MOVED;
    m->moved_from = from->number;
    r->queue = to->number;
    r->image.letter.group = 0; /* in the record of the move, a group would count a death */
    r->image.letter.version = VERSION_NONE;
    m->image = r->image;
    enter_destination(e, s, to, r->image.updated_at, m);
    r->image = m->image;
    /* Back in its source, it stays open in its cause until the outcome is known. */
    uint64_t key = group_at(&e->st, slot_letter(&e->st, s)->group)->image.key;
    const struct group *g = group_by_key(&e->st, key, to->place);
    if (g && g->image.source.n == 0)
        r->image.letter.group = g->number;
    if (home.n == 0 && s->state == STATE_DEAD) /* else it only lay there, and begins in the other */
        m->origin = span_of(from->name, from->name_bytes);
    else if (span_equal(home, name))
        m->origin = (struct span){0}; /* home again */
    buf_clear(&e->result);
    buf_add_str(&e->result, "from ");
    buf_add(&e->result, from->name, from->name_bytes);
    buf_add_str(&e->result, " to ");
    buf_add_span(&e->result, name);
    r->event.error = buf_span(&e->result);
}

void renewal_plan(struct engine *e, const struct slot *s, const struct queue *to, bool clear_deaths,
                  size_t beside, struct record_state *r, struct renewal *ret) {
    *ret = (struct renewal){0};
    struct record_message *m = &ret->message;
    const bool reads_payload = to && !s->is_shared; /* in any case, to move it */
    if (error_queue_may_restore(e, s, to) || (!reads_payload && letter_has_deadline(e, s, to)))
        read_message(e, s, &e->message, m);
    else if (to || clear_deaths)
        read_message_to_rewrite(e, s, &e->message, m);
    if (to)
        restore_publishing(e, m);
    bool was_restored = error_queue_restore(e, s, to, r->image.letter.redrive_count, m) ||
                        remove_deadline(e, s, to, m);
    bool has_forgotten = clear_deaths && forget_deaths(e, m);
    ret->is_needed = to || was_restored || has_forgotten;
    if (!ret->is_needed) {
        ret->bytes = state_bytes(r) + beside;
        return;
    }
    if (to) {
        plan_move(e, s, to, m, r);
    } else {
        m->how = MESSAGE_CARRIED;
        m->queue = queue_at(&e->st, s->queue)->number;
        m->image = slot_image(&e->st, s);
        m->idempotency_until = slot_extra(&e->st, s)->idempotency_until;
    }
    carry_plan(e, s, m, &ret->carry);
    ret->bytes = ret->carry.bytes + state_bytes(r) + beside;
    if (ret->bytes > log_frame_bytes_max(e->log)) {
        ret->carry.count = 0; /* its story makes way */
        ret->bytes = message_bytes(m) + state_bytes(r) + beside;
    }
}

void renewal_append(struct engine *e, const struct slot *s, struct renewal *n,
                    struct record_state *r) {
    if (!n->is_needed)
        return;
    carry_append(e, &n->message, &n->carry);
    r->event.previous = slot_extra(&e->st, s)->history;
}

void renewal_release(struct renewal *n) {
    if (n->is_needed)
        carry_release(&n->carry);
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

enum err engine_edit(struct engine *e, int64_t now, struct span queue, uint64_t id,
                     const struct edit *edit, const struct act *act, uint64_t *ret_id) {
    uint32_t i;
    enum err err = find_to_send(e, queue, id, edit->force, &i);
    if (err != OK)
        return err;
    const struct slot *s = slot_at(&e->st, i);
    struct queue *to;
    if (!edit->force && (err = may_send_again(e, queue, s)) != OK)
        return err;
    if (!message_is_intact(e, s) || outbound_route(e, s, edit->topic, edit->has_payload).refusal ||
        !find_way(e, s, queue_by_name(&e->st, queue), &to) ||
        (edit->has_payload && letter_unwrap_refusal(e, s, to, &edit->payload)))
        return ERR_NO_HOME;
    if ((err = recall_if_sent(e, s, now, act)) != OK)
        return err;
    if (!queue_bring_back(e, to ? to : queue_at(&e->st, s->queue)))
        return ERR_DISK_FULL;
    struct record_message copy;
    read_message(e, s, &e->message, &copy);
    if (copy.damaged_at)
        return ERR_CORRUPT;
    copy_of(e, s, now, &copy);
    if (edit->has_payload)
        change_payload(e, &copy, edit->payload);
    outbound_edit_origin(e, &copy, edit);
    if (edit->has_headers) {
        copy.headers = message_headers(e, &copy);
        change_headers(e, &copy, edit->headers);
    }
    copy_to(e, s, &copy, to, now);

    const struct queue *q = queue_at(&e->st, s->queue);
    struct act who = act_cut(act);
    struct record_state r = change_of(e, s, now, EVENT_EDITED);
    sign(&r.event, &who);
    char number[24];
    snprintf(number, sizeof number, "%llu", (unsigned long long)copy.id);
    r.event.error = span_str(number);
    letter_supersede(&r.image, copy.id);
    buf_clear(&e->result);
    buf_printf(&e->result, "copy %s", number);
    struct audit_entry entry = letter_entry(e, queue, s, now, AUDIT_EDIT, &who, "");
    entry.result = buf_span(&e->result);

    size_t bytes = message_bytes(&copy) + state_bytes(&r) + audit_bytes(&entry);
    if (bytes > log_frame_bytes_max(e->log))
        return ERR_TOO_LARGE;
    if (!queue_fits(to ? to : q, 1, copy.payload.n))
        return ERR_QUEUE_FULL;
    if (!log_has_room(e->log, LOG_USE_ACCEPT, bytes) ||
        copies_release(e, s, now, LOG_USE_ACCEPT, bytes) != OK)
        return ERR_DISK_FULL;
    log_frame_begin(e->log, bytes);
    append_message(e, &copy);
    append_state(e, &r);
    append_audit(e, &entry);
    log_frame_end(e->log);
    *ret_id = copy.id;
    lanes_add(e, copy.id);
    (void)relieve(e, now);
    return OK;
}

void copy_of(struct engine *e, const struct slot *s, int64_t now, struct record_message *m) {
    const struct letter *l = slot_letter(&e->st, s);
    const struct line_place *p = s->by_hand ? NULL : slot_line_place(&e->st, s);
    const struct queue *q = queue_at(&e->st, s->queue);
    m->failed_id = 0;
    m->parent_id = m->id;
    m->origin_id = m->publish_id = m->shared_payload = 0;
    m->is_restored = false;
    const struct message_view original = mask_view_of(e, s, m);
    m->trail = mask_carry(e, &original, NULL, (struct span){0});
    m->id = e->st.next_id;
    m->queue = q->number;
    m->how = MESSAGE_COPIED;
    m->created_at = now;
    m->idempotency_until = 0;
    m->origin = (struct span){0};
    m->image = (struct message_image){
        .state = STATE_PENDING,
        .max_retries = (uint8_t)s->max_retries,
        .priority = (uint8_t)s->priority,
        .updated_at = now,
        .expires_at = m->ttl_ms ? now + m->ttl_ms : 0,
        .is_ordered = p != NULL,
        .order_key = p ? p->key : 0,
        .order_rank = p ? p->rank : 0,
        .has_letter = true,
        .letter = {.redrive_count = l->redrive_count < REDRIVE_COUNT_MOST
                                        ? (uint16_t)(l->redrive_count + 1)
                                        : l->redrive_count,
                   .version = VERSION_NONE},
    };
    if (!p)
        set_order(&m->image, q, m->id, m->key);
    outbound_divert(e, s, &m->image);
}

/* -- ending it ------------------------------------------------------------------------------- */

void discard_change(struct record_state *r, int64_t now, enum discard_reason why,
                    struct span text) {
    r->image.is_retry |= r->image.state == STATE_PENDING; /* then undoing it makes it that again */
    r->image.is_alone = false;
    r->image.state = STATE_DISCARDED;
    r->image.next_at = now + LIMIT_UNDISCARD_MS;
    r->image.letter.job_part = JOB_PART_NONE;
    r->event.error_class = span_str(discard_reason_name(why));
    r->event.error = text;
}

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
    discard_change(&r, now, why, who.reason);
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
    r.image.state = was_moved ? STATE_PENDING : STATE_DEAD;
    r.image.is_retry = r.image.is_retry && !was_moved;
    r.image.next_at = 0;
    if (was_moved)
        r.image.expires_at = 0; /* its time there may be over */
    r.image.letter.dead_seq = e->st.next_dead_seq;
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
    return emit_state_audited(e, LOG_USE_OPTIONAL, &r, &entry);
}

/* -- taking back what a job did --------------------------------------------------------------- */

#define UNDONE_A_FRAME 500

/* The next discarded letter of the job within so many looks; 0 = none, or the next call looks further. */
static uint32_t next_discarded(struct engine *e, const struct job *j, struct undo *u,
                               uint32_t *looks) {
    struct engine_state *st = &e->st;
    for (; u->queue <= st->queue_count; u->queue++, u->arrival = 0) {
        const struct queue *q = queue_at(st, u->queue);
        uint32_t i;
        while (q && !q->dropping && *looks > 0 &&
               (i = set_after(st, q, SET_DISCARDED, 0, u->arrival))) {
            const struct slot *s = slot_at(st, i);
            const struct letter *l = slot_letter(st, s);
            u->arrival = slot_arrival(st, s);
            --*looks;
            if (l && l->job == j->number)
                return i;
        }
        if (*looks == 0)
            return 0;
        --*looks;
    }
    u->is_done = true;
    return 0;
}

enum err engine_undo_discards(struct engine *e, int64_t now, const struct act *act,
                              struct undo *u) {
    const struct job *j = job_by_number(&e->st, u->job);
    if (!j)
        return ERR_NO_JOB;
    if (j->image.kind != JOB_DISCARD || !job_has_ended(j))
        return ERR_WRONG_STATE;
    if (u->is_dry_run) {
        for (uint32_t looks = LIMIT_JOB_LOOKS; next_discarded(e, j, u, &looks);)
            u->undone++;
        return OK;
    }
    struct act who = act_cut(act);
    char result[48];
    snprintf(result, sizeof result, "of discard %" PRIu32, u->job);
    struct audit_entry entry = {.at = now,
                                .action = AUDIT_UNDISCARD,
                                .queue = j->image.queue_name,
                                .actor = who.actor,
                                .reason = who.reason,
                                .result = span_str(result)};
    size_t one = log_record_bytes(STATE_RECORD_BYTES, who.actor.n + who.reason.n);
    size_t bytes = UNDONE_A_FRAME * one + audit_bytes(&entry);
    if (!log_has_room(e->log, LOG_USE_OPTIONAL, bytes))
        return ERR_DISK_FULL;
    uint32_t looks = LIMIT_JOB_LOOKS, i = next_discarded(e, j, u, &looks);
    if (!i)
        return OK;
    log_frame_begin(e->log, bytes);
    for (; i; i = entry.count < UNDONE_A_FRAME ? next_discarded(e, j, u, &looks) : 0) {
        struct record_state r = undiscarded(e, slot_at(&e->st, i), now, &who);
        append_state(e, &r);
        entry.count++;
    }
    append_audit(e, &entry);
    log_frame_end(e->log);
    u->undone += entry.count;
    return OK;
}
