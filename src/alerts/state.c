#include "alerts/state.h"

#include "base/clock.h"
#include "base/hash.h"
#include "base/json_member.h"
#include "base/mem.h"
#include "engine/alert_state.h"
#include "engine/health.h"
#include "engine/health_snapshot.h"
#include "engine/queues.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

enum { ID_DIGITS = 16, SNAPSHOT_INTERVAL_MS = 15 * 1000 };
#define KEY_PREFIX "nixie-"

void alert_id_put(struct json_writer *w, const char *name, uint64_t id) {
    char text[ID_DIGITS + 1];
    snprintf(text, sizeof text, "%016" PRIx64, id);
    member_put_text(w, name, span_str(text));
}

static uint64_t parse_id(struct span digits) {
    char text[ID_DIGITS + 1] = {0};
    if (digits.n == ID_DIGITS)
        memcpy(text, digits.p, ID_DIGITS);
    return strtoull(text, NULL, 16);
}

uint64_t alert_id_get(const struct json *object, const char *name) {
    return parse_id(member_text(object, name));
}

struct incident_key incident_key_of(uint64_t id) {
    struct incident_key key;
    snprintf(key.text, sizeof key.text, KEY_PREFIX "%016" PRIx64, id);
    return key;
}

uint64_t incident_key_parse(struct span text) {
    const size_t n = strlen(KEY_PREFIX);
    return span_starts_with(text, KEY_PREFIX) ? parse_id(span_of(text.p + n, text.n - n)) : 0;
}

void incident_put_key(struct json_writer *w, uint64_t id, bool is_resolved) {
    member_put_text(w, "key", span_str(incident_key_of(id).text));
    member_put_flag(w, "resolved", is_resolved);
}

void incident_put_member(struct json_writer *w, uint64_t id, bool is_resolved) {
    json_name(w, "incident");
    json_begin(w, '{');
    incident_put_key(w, id, is_resolved);
    json_end(w, '}');
}

struct incident incident_read_common(const struct json *object) {
    return (struct incident){.id = alert_id_get(object, "id"),
                             .receiver = alert_id_get(object, "receiver"),
                             .until = member_integer(object, "until", 0),
                             .message_id = alert_id_get(object, "message")};
}

void incident_write_common(const struct incident *incident, struct json_writer *w) {
    alert_id_put(w, "id", incident->id);
    alert_id_put(w, "receiver", incident->receiver);
    member_put_number(w, "until", (uint64_t)incident->until);
    if (incident->message_id != 0)
        alert_id_put(w, "message", incident->message_id);
}

static void read_incident(const struct json *v, struct alert_state *s) {
    const int kind = alert_kind_parse(member_text(v, "kind"));
    if (kind < 0)
        return;
    struct incident *incident = alert_state_add(s, incident_read_common(v));
    incident->kind = (enum alert_kind)kind;
    incident->is_approval = member_is_true(v, "approval");
    incident->since = member_integer(v, "since", 0);
    incident->cause = alert_id_get(v, "cause");
    incident->objective_id = alert_id_get(v, "objective");
    incident->objective_kind =
        (enum incident_kind)MAX(incident_kind_parse(member_text(v, "about")), 0);
    incident->is_recurrence = member_is_true(v, "recurrence");
    incident->is_one_message = member_is_true(v, "one_message");
    incident->has_ended = member_is_true(v, "ended");
    incident->is_snoozed = member_is_true(v, "snoozed");
    incident->restored_at = TIME_NEVER;
    incident->errors.hashes[0] = alert_id_get(v, "error");
    incident->joinable_until = member_integer(v, "joinable_until", 0);
}

void alert_state_read(struct span json, struct alert_state *ret) {
    struct json *state = json_parse_stored(json);
    const struct json *incidents = member_array(state, "incidents");
    *ret = (struct alert_state){.snoozed_until = member_integer(state, "snoozed_until", 0)};
    for (size_t i = 0; i < json_count(incidents); i++)
        read_incident(json_at(incidents, i), ret);
    const struct json *cursors = member_array(state, "cursors");
    for (size_t i = 0; i < json_count(cursors) && i < ALERTS_EFFECTIVE_MAX; i++) {
        const struct json *v = json_at(cursors, i);
        const int kind = alert_kind_parse(member_text(v, "kind"));
        if (kind >= 0)
            ret->cursors[i] = (struct alert_cursor){
                alert_id_get(v, "receiver"), (enum alert_kind)kind, member_integer(v, "since", 0)};
    }
    ret->is_changed = false;
    json_free(state);
}

static bool is_about_health(const struct incident *incident) {
    return incident->kind == ALERT_FAILING || incident->kind == ALERT_UNHEALTHY;
}

void alert_state_restore_health(struct alert_state *s, struct span json, struct engine *e,
                                struct span queue) {
    struct json *state = json_parse_stored(json);
    s->must_resume = engine_health_restore(e, queue, json_get(state, "health"));
    json_free(state);
    for (size_t i = 0; s->must_resume && i < s->count; i++)
        if (is_about_health(&s->incidents[i]))
            s->incidents[i].restored_at = 0;
}

/* While an incident has lost its evidence, a snapshot would tell the next start that the queue has recovered. */
static bool needs_snapshot(const struct alert_state *s, const struct health *h) {
    bool is_needed = health_has_current_problem(h);
    for (size_t i = 0; i < s->count; i++) {
        if (is_about_health(&s->incidents[i]) && s->incidents[i].restored_at != 0)
            return false;
        is_needed |= is_about_health(&s->incidents[i]);
    }
    return is_needed;
}

/* Marks the state as changed if its snapshot is outdated. Returns true if it needs one. */
static bool review_snapshot(struct alert_state *s, struct engine *e, int64_t now,
                            struct span queue) {
    if (s->must_resume && now > 0) {
        engine_health_resume(e, now, queue);
        s->must_resume = false;
    }
    if (s->count == 0)
        return false;
    const struct health h = engine_health(e, now, queue);
    const bool is_needed = needs_snapshot(s, &h);
    const uint64_t parts[] = {h.state, h.rule, h.failure_rule, h.awaits_success, is_needed};
    const uint64_t verdict = hash64(span_of(parts, sizeof parts), 0);
    const bool is_old = is_needed && (uint64_t)(now - s->snapshot_at) >= SNAPSHOT_INTERVAL_MS;
    s->is_changed |= (is_old || verdict != s->verdict) && engine_health_snapshot_fits(e);
    if (s->is_changed) {
        s->snapshot_at = now;
        s->verdict = verdict;
    }
    return is_needed;
}

void alert_state_release(struct alert_state *s) {
    free(s->incidents);
}

/* Returns their number. */
static size_t write_cursors(const struct alert_state *s, struct json_writer *w) {
    size_t count = 0;
    json_name(w, "cursors");
    json_begin(w, '[');
    for (const struct alert_cursor *c = s->cursors; c < s->cursors + ALERTS_EFFECTIVE_MAX; c++) {
        if (c->since == 0)
            continue;
        count++;
        json_begin(w, '{');
        alert_id_put(w, "receiver", c->receiver);
        member_put_text(w, "kind", span_str(alert_kind_name(c->kind)));
        member_put_number(w, "since", (uint64_t)c->since);
        json_end(w, '}');
    }
    json_end(w, ']');
    return count;
}

static void put_flag(struct json_writer *w, const char *name, bool is_set) {
    if (is_set)
        member_put_flag(w, name, true);
}

static void write_incident(const struct incident *incident, struct json_writer *w) {
    json_begin(w, '{');
    incident_write_common(incident, w);
    member_put_text(w, "kind", span_str(alert_kind_name(incident->kind)));
    member_put_number(w, "since", (uint64_t)incident->since);
    put_flag(w, "approval", incident->is_approval);
    if (incident->cause != 0) {
        alert_id_put(w, "cause", incident->cause);
        alert_id_put(w, "error", incident->errors.hashes[0]);
        member_put_number(w, "joinable_until", (uint64_t)incident->joinable_until);
    }
    if (incident->objective_id != 0)
        alert_id_put(w, "objective", incident->objective_id);
    if (incident->kind == ALERT_OBJECTIVE)
        member_put_text(w, "about", span_str(incident_kind_name(incident->objective_kind)));
    put_flag(w, "snoozed", incident->is_snoozed);
    put_flag(w, "recurrence", incident->is_recurrence);
    put_flag(w, "one_message", incident->is_one_message);
    put_flag(w, "ended", incident->has_ended);
    json_end(w, '}');
}

/* Writes changes for engine_change_alert_state. An empty state removes all of its members. */
static void write_state(const struct alert_state *s, struct span snapshot, struct buf *out) {
    struct json_writer w;
    json_writer_init(&w, out);
    json_begin(&w, '{');
    member_put_number(&w, "snoozed_until", (uint64_t)s->snoozed_until);
    json_name(&w, "incidents");
    json_begin(&w, '[');
    for (size_t i = 0; i < s->count; i++)
        write_incident(&s->incidents[i], &w);
    json_end(&w, ']');
    const size_t cursors = write_cursors(s, &w);
    json_name(&w, "health");
    json_put_raw(&w, snapshot.n > 0 ? snapshot : span_str("null"));
    json_end(&w, '}');
    if (s->snoozed_until == 0 && s->count + cursors == 0) {
        buf_clear(out);
        buf_add_str(out,
                    "{\"snoozed_until\":null,\"incidents\":null,\"cursors\":null,\"health\":null}");
    }
}

void alert_state_save(struct alert_state *s, struct engine *e, int64_t now, struct span queue) {
    const bool has_snapshot = review_snapshot(s, e, now, queue);
    if (!s->is_changed)
        return;
    struct buf json = {.max = SIZE_MAX}, snapshot = {.max = SIZE_MAX};
    if (has_snapshot) {
        struct json_writer w;
        json_writer_init(&w, &snapshot);
        engine_health_snapshot(e, now, queue, &w);
    }
    write_state(s, buf_span(&snapshot), &json);
    buf_release(&snapshot);
    const enum err err = engine_change_alert_state(e, queue, buf_span(&json));
    s->is_changed = err != OK && err != ERR_NO_QUEUE;
    buf_release(&json);
}

void alert_state_snooze(struct alert_state *s, int64_t until) {
    s->snoozed_until = until;
    s->is_changed = true;
}

struct incident *alert_state_add(struct alert_state *s, struct incident incident) {
    s->incidents = mem_grow(s->incidents, (s->count + 1) * sizeof *s->incidents);
    s->incidents[s->count] = incident;
    s->is_changed = true;
    return &s->incidents[s->count++];
}

void alert_state_remove(struct alert_state *s, size_t index) {
    s->count--;
    memmove(s->incidents + index, s->incidents + index + 1,
            (s->count - index) * sizeof *s->incidents);
    s->is_changed = true;
}

const struct incident *alert_state_find(const struct alert_state *s, uint64_t id) {
    for (size_t i = 0; i < s->count; i++) {
        if (s->incidents[i].id == id)
            return &s->incidents[i];
    }
    return NULL;
}
