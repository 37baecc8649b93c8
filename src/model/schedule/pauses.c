#include "model/schedule/pauses.h"

#include "base/json_member.h"
#include "base/json_merge.h"
#include "model/schedule/definition.h"

struct pause {
    const struct json *declared; /* the policy's `paused`, or NULL */
    bool is_commanded;
    bool lacks_origin;
};

static bool is_bool(const struct json *v, bool value) {
    return json_is(v, JSON_BOOL) && json_bool(v) == value;
}

/* `entry` is NULL for a new schedule. A cluster node of release 0.9 leaves the origin behind when it resumes a schedule. */
static struct pause pause_of(const struct json *entry, const struct json *origins) {
    const struct json *paused = json_get(entry, "paused");
    if (!is_bool(paused, true))
        return (struct pause){.declared = paused};
    const struct json *origin = json_get(origins, (const char *)member_text(entry, "name").p);
    if (origin == NULL)
        return (struct pause){.declared = paused, .is_commanded = true, .lacks_origin = true};
    return (struct pause){.declared = json_get(origin, "declared"),
                          .is_commanded = member_is_true(origin, "command")};
}

bool schedule_is_paused_by_command(const struct json *entry, const struct json *origins) {
    return pause_of(entry, origins).is_commanded;
}

/* -- writing ----------------------------------------------------------------------------------- */

static void add_member(struct span name, const struct json *value, struct buf *out) {
    if (value == NULL)
        return;
    json_add_name(name, out);
    json_dump(value, out);
}

/* `paused` keeps its position, so that equal policies have equal texts. */
static void write_entry(const struct json *entry, struct pause pause, struct buf *out) {
    for (size_t i = 0; i < json_count(entry); i++) {
        const struct span name = json_name_at(entry, i);
        if (!span_equal_str(name, "paused")) {
            add_member(name, json_member_at(entry, i), out);
        } else if (pause.is_commanded) {
            json_add_name(name, out);
            buf_add_str(out, "true");
        } else {
            add_member(name, pause.declared, out);
        }
    }
    if (pause.is_commanded && json_get(entry, "paused") == NULL)
        buf_add_str(out, ",\"paused\":true");
}

static void write_origin(struct span name, struct pause pause, struct buf *out) {
    if (pause.lacks_origin || (!pause.is_commanded && !is_bool(pause.declared, true)))
        return;
    buf_add_str(out, out->n == 0 ? "{" : "");
    json_add_name(name, out);
    buf_add_str(out, pause.is_commanded ? "{\"command\":true" : "{");
    add_member(span_str("declared"), pause.declared, out);
    buf_add_byte(out, '}');
}

static void write_declared(void *ctx, size_t index, const struct json *entry, struct buf *out) {
    (void)index;
    const struct json *const *origins = ctx;
    write_entry(entry, (struct pause){.declared = pause_of(entry, *origins).declared}, out);
}

struct span pauses_as_declared(const struct json *extensions, const struct json *origins,
                               struct buf *storage) {
    return schedules_rewrite(extensions, write_declared, &origins, storage);
}

/* -- changes ----------------------------------------------------------------------------------- */

struct change {
    struct pause (*next_pause)(const struct change *c, const struct json *entry);
    const struct json *origins;
    const struct json *stored_list; /* before a change of the policy */
    struct span name;               /* of a command's schedule */
    bool is_paused;
    struct stored_pauses *out;
};

static void write_changed(void *ctx, size_t index, const struct json *entry, struct buf *out) {
    (void)index;
    const struct change *c = ctx;
    const struct pause pause = c->next_pause(c, entry);
    write_entry(entry, pause, out);
    write_origin(member_text(entry, "name"), pause, &c->out->origins);
}

static void write_change(const struct json *extensions, struct change c) {
    (void)schedules_rewrite(extensions, write_changed, &c, &c.out->extensions);
    buf_add_str(&c.out->origins, c.out->origins.n > 0 ? "}" : "");
}

static struct pause pause_after_policy(const struct change *c, const struct json *entry) {
    const struct pause before =
        pause_of(schedules_find(c->stored_list, member_text(entry, "name")), c->origins);
    const struct json *declared = json_get(entry, "paused");
    const bool resumes = is_bool(declared, false) && !is_bool(before.declared, false);
    return (struct pause){.declared = declared,
                          .is_commanded = before.is_commanded && !resumes,
                          .lacks_origin = before.lacks_origin && is_bool(declared, true)};
}

void pauses_follow_policy(const struct json *declared, const struct json *stored_list,
                          const struct json *origins, struct stored_pauses *out) {
    write_change(declared, (struct change){.next_pause = pause_after_policy,
                                           .origins = origins,
                                           .stored_list = stored_list,
                                           .out = out});
}

static struct pause pause_after_command(const struct change *c, const struct json *entry) {
    const struct pause before = pause_of(entry, c->origins);
    if (!span_equal(member_text(entry, "name"), c->name))
        return before;
    const bool ends_declared = !c->is_paused && is_bool(before.declared, true);
    return (struct pause){.declared = ends_declared ? NULL : before.declared,
                          .is_commanded = c->is_paused};
}

void pauses_follow_command(const struct json *extensions, const struct json *origins,
                           struct span name, bool is_paused, struct stored_pauses *out) {
    write_change(extensions, (struct change){.next_pause = pause_after_command,
                                             .origins = origins,
                                             .name = name,
                                             .is_paused = is_paused,
                                             .out = out});
}
