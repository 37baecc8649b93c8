#include "engine/state/objective_state.h"

#include "base/clock.h"
#include "base/json_member.h"
#include "base/mem.h"
#include "engine/state/queue_json.h"
#include "engine/state/state.h"
#include "engine/state/stored_fields.h"
#include "health/incident_digest.h"
#include "model/policy/policy_extensions.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

enum { MINUTE_MS = 60 * 1000 };

/* The digest of a state that was read, which depends on objectives that may not be known yet. No state has it. */
#define DIGEST_UNKNOWN 2

/* NOLINTBEGIN(bugprone-macro-parentheses): the argument is a part of each member's name */
#define HARM_FIELDS(type, harm)                                                                    \
    FIELD(type, harm.error.cause), FIELD(type, harm.error.title_hash), FIELD(type, harm.first_at), \
        FIELD(type, harm.last_at), FIELD(type, harm.harmed_at), FIELD(type, harm.deaths),          \
        FIELD(type, harm.lost)
/* NOLINTEND(bugprone-macro-parentheses) */

#define HISTORY_FIELDS(type)                                                                       \
    {"history.minutes", offsetof(struct type, history.minutes), sizeof(uint32_t),                  \
     SURGE_HISTORY_MINUTES, sizeof(uint32_t)},                                                     \
        FIELD(type, history.count), FIELD(type, history.peak)

static const struct stored_field STATE_FIELDS[] = {
    FIELD(incident_state, last_id),
    FIELD(incident_state, minute_end),
    FIELD(incident_state, minute_successes),
    FIELD(incident_state, excess),
    FIELD(incident_state, unreported),
    FIELD(incident_state, unreported_counts.finished),
    FIELD(incident_state, unreported_counts.died),
    FIELD(incident_state, succeeded_at),
    FIELD(incident_state, silent_from),
    FIELD(incident_state, triage_from),
    FIELD(incident_state, failed_at),
    HARM_FIELDS(incident_state, streak),
    FIELD(incident_state, lacks_successes),
    {0},
};

static const struct stored_field INCIDENT_FIELDS[] = {
    FIELD(objective_incident, id),
    FIELD(objective_incident, page),
    FIELD(objective_incident, last_id),
    FIELD(objective_incident, kind),
    FIELD(objective_incident, first_kind),
    FIELD(objective_incident, is_active),
    FIELD(objective_incident, has_removal),
    FIELD(objective_incident, reason),
    FIELD(objective_incident, opened_at),
    FIELD(objective_incident, outage_at),
    HARM_FIELDS(objective_incident, harm),
    FIELD(objective_incident, counts.finished),
    FIELD(objective_incident, counts.died),
    FIELD(objective_incident, letters),
    FIELD(objective_incident, schedule),
    FIELD(objective_incident, first_error.cause),
    FIELD(objective_incident, first_error.title_hash),
    HISTORY_FIELDS(objective_incident),
    {0},
};

static const struct stored_field KNOWN_FIELDS[] = {
    HARM_FIELDS(known_deaths, harm),
    HISTORY_FIELDS(known_deaths),
    FIELD(known_deaths, counts.finished),
    FIELD(known_deaths, counts.died),
    {0},
};

static const struct stored_field RESENT_FIELDS[] = {
    FIELD(resent_letters, error.cause), FIELD(resent_letters, error.title_hash),
    FIELD(resent_letters, first_at),    FIELD(resent_letters, last_at),
    FIELD(resent_letters, first_id),    FIELD(resent_letters, last_id),
    FIELD(resent_letters, job),         FIELD(resent_letters, count),
    FIELD(resent_letters, sent_at),     {0},
};

static const struct stored_field AWAITED_FIELDS[] = {
    FIELD(awaited_run, schedule),
    FIELD(awaited_run, due_at),
    {0},
};

static const struct stored_field PENDING_FIELDS[] = {
    HARM_FIELDS(pending_deaths, harm),
    FIELD(pending_deaths, judge_at),
    FIELD(pending_deaths, is_known),
    {0},
};

static const struct stored_field ACKED_FIELDS[] = {
    FIELD(acked_failure, id),
    {"identity", offsetof(struct acked_failure, identity), sizeof(uint64_t), 3, sizeof(uint64_t)},
    FIELD(acked_failure, error.cause),
    FIELD(acked_failure, error.title_hash),
    FIELD(acked_failure, failed_at),
    FIELD(acked_failure, failures),
    {0},
};

static const struct stored_field DROP_FIELDS[] = {
    FIELD(drop_streak, since),
    FIELD(drop_streak, last_at),
    FIELD(drop_streak, before.expired),
    FIELD(drop_streak, before.over_length),
    FIELD(drop_streak, unattended_at),
    FIELD(drop_streak, follows_return),
    {0},
};

void objective_state_release(struct objective_state *state) {
    incidents_release(&state->incidents);
    free(state->acked);
    *state = (struct objective_state){0};
}

/* Counts that leave no excess are not worth a record. */
static struct death_excess excess_to_store(const struct queue *q) {
    const struct death_excess *x = &q->objective_state.excess;
    if (x->amount <= 0 && excess_credit_to_store(x->amount) == 0 &&
        excess_projected(x, q->effective.objectives.dead_share) == 0)
        return (struct death_excess){0};
    return *x;
}

/* A hold is stored only when it begins and ends. */
static int64_t held_back_until(const struct hold *hold) {
    return hold->is_on ? TIME_NEVER : hold->last_at;
}

uint64_t objective_state_digest(const struct queue *q) {
    const struct objective_state *state = &q->objective_state;
    const struct objectives *o = &q->effective.objectives;
    const struct death_excess x = excess_to_store(q);
    const bool has_share =
        death_limit_is_share(death_limit_of(o, state->incidents.lacks_successes));
    const uint64_t parts[] = {(uint64_t)state->late_since,
                              (uint64_t)x.failing_since,
                              has_share ? (uint64_t)MAX(x.amount, 0) : 0,
                              has_share ? excess_credit_to_store(x.amount) : 0,
                              has_share ? (uint64_t)excess_projected(&x, o->dead_share) : 0,
                              incidents_digest(&state->incidents, o),
                              (uint64_t)state->drops.since / MINUTE_MS,
                              (uint64_t)state->drops.last_at / MINUTE_MS,
                              state->drops.unattended_at != 0,
                              (uint64_t)held_back_until(&state->hold),
                              state->acked_count,
                              state->acked_count > 0 ? state->acked[state->acked_count - 1].id : 0};
    static const uint64_t zeros[sizeof parts / sizeof *parts];
    return memcmp(parts, zeros, sizeof parts) == 0 ? 0
                                                   : hash64(span_of(parts, sizeof parts), 0) | 1;
}

/* -- writing ----------------------------------------------------------------------------------- */

static void write_list(struct json_writer *w, const char *name, const struct stored_field *fields,
                       const void *items, size_t count, size_t item_bytes) {
    json_name(w, name);
    json_begin(w, '[');
    for (size_t i = 0; i < count; i++) {
        json_begin(w, '{');
        stored_fields_write(fields, (const char *)items + i * item_bytes, w);
        json_end(w, '}');
    }
    json_end(w, ']');
}

/* Incidents of the kind INCIDENT_UNATTENDED are stored in their own list. */
static void write_open(const struct incident_state *s, bool are_unattended, struct json_writer *w) {
    json_name(w, are_unattended ? "unattended" : "open");
    json_begin(w, '[');
    for (const struct objective_incident *x = s->open; x < s->open + s->open_count; x++) {
        if ((x->kind == INCIDENT_UNATTENDED) != are_unattended)
            continue;
        json_begin(w, '{');
        stored_fields_write(INCIDENT_FIELDS, x, w);
        json_end(w, '}');
    }
    json_end(w, ']');
}

static void write_incidents(const struct objective_state *state, struct json_writer *w) {
    struct incident_state s = state->incidents;
    /* The further successes of this minute are not stored, and a crash must not make a queue silent too early. */
    if (s.silent_from == s.succeeded_at)
        s.silent_from = (s.silent_from + MINUTE_MS - 1) / MINUTE_MS * MINUTE_MS;
    json_name(w, "incidents");
    json_begin(w, '{');
    stored_fields_write(STATE_FIELDS, &s, w);
    write_open(&s, false, w);
    write_open(&s, true, w);
    if (s.known_count > 0)
        write_list(w, "known", KNOWN_FIELDS, s.known, s.known_count, sizeof *s.known);
    write_list(w, "pending", PENDING_FIELDS, s.pending, s.pending_count, sizeof *s.pending);
    if (s.resent_count > 0)
        write_list(w, "resent", RESENT_FIELDS, s.resent, s.resent_count, sizeof *s.resent);
    if (s.awaited_count > 0)
        write_list(w, "awaited", AWAITED_FIELDS, s.awaited, s.awaited_count, sizeof *s.awaited);
    write_list(w, "acked", ACKED_FIELDS, state->acked, state->acked_count, sizeof *state->acked);
    json_end(w, '}');
}

static void write_drops(const struct objective_state *state, struct json_writer *w) {
    if (state->hold.last_at != 0)
        member_put_number(w, "held_back_until", (uint64_t)held_back_until(&state->hold));
    if (state->drops.since == 0)
        return;
    json_name(w, "drops");
    json_begin(w, '{');
    stored_fields_write(DROP_FIELDS, &state->drops, w);
    json_end(w, '}');
}

void objective_state_write(const struct queue *q, struct record_queue *r, struct buf *storage) {
    struct json_writer w;
    queue_json_begin_without(r, OBJECTIVE_STATE_MEMBER, &w, storage);
    if (objective_state_digest(q) != 0) {
        const struct death_excess x = excess_to_store(q);
        json_name(&w, OBJECTIVE_STATE_MEMBER);
        json_begin(&w, '{');
        member_put_number(&w, "late_since", (uint64_t)q->objective_state.late_since);
        member_put_number(&w, "excess", (uint64_t)MAX(x.amount, 0));
        if (x.amount < 0)
            member_put_number(&w, "credit", (uint64_t)-x.amount);
        member_put_number(&w, "failing_since", (uint64_t)x.failing_since);
        member_put_number(&w, "began_at", (uint64_t)x.began_at);
        member_put_number(&w, "finished", x.total.finished);
        member_put_number(&w, "died", x.total.died);
        member_put_number(&w, "minute_end", (uint64_t)x.minute_end);
        member_put_number(&w, "minute_finished", x.minute.finished);
        member_put_number(&w, "minute_died", x.minute.died);
        member_put_number(&w, "died_at", (uint64_t)x.died_at);
        write_incidents(&q->objective_state, &w);
        write_drops(&q->objective_state, &w);
        json_end(&w, '}');
    }
    queue_json_finish(r, &w, storage);
}

/* -- reading ----------------------------------------------------------------------------------- */

static uint64_t hash_of(const struct json *member) {
    if (member == NULL)
        return 0;
    struct buf text = {.max = SIZE_MAX};
    json_dump(member, &text);
    const uint64_t hash = hash64(buf_span(&text), 0) | 1;
    buf_release(&text);
    return hash;
}

void objective_state_mark_stored(struct queue *q, const struct record_queue *r) {
    struct json *root = json_parse_stored(r->alert_state);
    q->objective_state.text_hash = hash_of(json_get(root, OBJECTIVE_STATE_MEMBER));
    q->objective_state.digest = objective_state_digest(q);
    json_free(root);
}

static void *read_list(const struct json *list, const struct stored_field *fields,
                       size_t item_bytes, uint32_t *ret_count) {
    *ret_count = (uint32_t)json_count(list);
    char *items = *ret_count > 0 ? mem_alloc(*ret_count * item_bytes) : NULL;
    for (size_t i = 0; i < *ret_count; i++)
        stored_fields_read(fields, json_at(list, i), items + i * item_bytes);
    return items;
}

static int compare_ids(const void *a, const void *b) {
    const struct objective_incident *first = a, *second = b;
    return (first->id > second->id) - (first->id < second->id);
}

static void read_open(const struct json *v, struct incident_state *s) {
    const struct json *unattended = member_array(v, "unattended");
    s->open = read_list(member_array(v, "open"), INCIDENT_FIELDS, sizeof *s->open, &s->open_count);
    if (json_count(unattended) == 0)
        return;
    s->open = mem_grow(s->open, (s->open_count + json_count(unattended)) * sizeof *s->open);
    for (size_t i = 0; i < json_count(unattended); i++) {
        s->open[s->open_count] = (struct objective_incident){0};
        stored_fields_read(INCIDENT_FIELDS, json_at(unattended, i), &s->open[s->open_count++]);
    }
    qsort(s->open, s->open_count, sizeof *s->open, compare_ids);
}

static void read_incidents(const struct json *v, struct objective_state *state) {
    struct incident_state *s = &state->incidents;
    stored_fields_read(STATE_FIELDS, v, s);
    read_open(v, s);
    s->known = read_list(member_array(v, "known"), KNOWN_FIELDS, sizeof *s->known, &s->known_count);
    s->pending = read_list(member_array(v, "pending"), PENDING_FIELDS, sizeof *s->pending,
                           &s->pending_count);
    s->resent =
        read_list(member_array(v, "resent"), RESENT_FIELDS, sizeof *s->resent, &s->resent_count);
    s->awaited = read_list(member_array(v, "awaited"), AWAITED_FIELDS, sizeof *s->awaited,
                           &s->awaited_count);
    s->must_count_letters = true;
    state->acked = read_list(member_array(v, "acked"), ACKED_FIELDS, sizeof *state->acked,
                             &state->acked_count);
    state->must_resume_acked = state->acked_count > 0;
}

static void read_state(const struct json *v, struct objective_state *state) {
    state->late_since = member_integer(v, "late_since", 0);
    state->excess = (struct death_excess){
        .amount = member_integer(v, "excess", 0) - member_integer(v, "credit", 0),
        .failing_since = member_integer(v, "failing_since", 0),
        .began_at = member_integer(v, "began_at", 0),
        .total.finished = (uint64_t)member_integer(v, "finished", 0),
        .total.died = (uint64_t)member_integer(v, "died", 0),
        .minute_end = member_integer(v, "minute_end", 0),
        .minute.finished = (uint64_t)member_integer(v, "minute_finished", 0),
        .minute.died = (uint64_t)member_integer(v, "minute_died", 0),
        .died_at = member_integer(v, "died_at", 0)};
    state->is_from_0_8 = v != NULL && json_get(v, "incidents") == NULL;
    read_incidents(json_get(v, "incidents"), state);
    state->hold.last_at = member_integer(v, "held_back_until", 0);
    stored_fields_read(DROP_FIELDS, json_get(v, "drops"), &state->drops);
}

void queue_apply_objective_state(struct queue *q, const struct record_queue *r) {
    struct objective_state *state = &q->objective_state;
    struct json *root = json_parse_stored(r->alert_state);
    const struct json *member = json_get(root, OBJECTIVE_STATE_MEMBER);
    const uint64_t hash = hash_of(member);
    if (hash != state->text_hash) {
        objective_state_release(state);
        read_state(member, state);
        state->text_hash = hash;
        state->digest = member != NULL ? DIGEST_UNKNOWN : 0;
    }
    json_free(root);
}

/* -- objectives and errors --------------------------------------------------------------------- */

void queue_compile_objectives(struct engine_state *st, struct queue *q) {
    if (objective_replaces_rules(&q->effective.objectives, OBJECTIVE_DEAD_SHARE) &&
        q->guard != NULL)
        evidence_declare_dead_share(&q->guard->health);
    /* An objective may have been removed, or may count from now. */
    q->objective_state.triage_at = 0;
    q->objective_state.incidents.must_count_letters = true;
    if (q->objective_state.digest != 0 || q->effective.objectives.success_ms != 0 ||
        (q->effective.objectives.triage_ms != 0 && q->first_group != 0))
        queue_note_health(st, q);
}

struct error_id group_error(const struct engine_state *st, const struct group *g) {
    if (g == NULL)
        return ERROR_UNKNOWN;
    if (g->title_hash == 0)
        group_at(st, g->place)->title_hash = error_id_of(g->image.key, g->image.title).title_hash;
    return (struct error_id){g->image.key, g->title_hash};
}
