#include "api/access.h"
#include "api/dead_letters/topic_groups.h"
#include "api/dead_letters/view_triage.h"
#include "api/front.h"
#include "api/parameters.h"
#include "api/view.h"
#include "api/work.h"

#include "base/mem.h"
#include "diagnosis/fingerprint/fingerprint.h"
#include "diagnosis/fingerprint/title.h"
#include "engine/failure_lines.h"
#include "engine/group_list.h"
#include "model/content/path.h"
#include "model/policy/group_by.h"

#include <stdlib.h>

/* -- as shown -------------------------------------------------------------------------------- */

static void put_versions(struct json_writer *w, const struct group_view *g) {
    json_name(w, "versions");
    json_begin(w, '[');
    for (size_t i = 0; i < g->version_count; i++) {
        json_begin(w, '{');
        view_text(w, "version", g->versions[i].name);
        view_number(w, "count", g->versions[i].count);
        /* A cancelled message becomes a letter without a death. */
        const uint64_t count = g->versions[i].count, deaths = g->versions[i].total;
        view_number(w, "total", g->reason == REASON_MANUAL && count > deaths ? count : deaths);
        json_end(w, '}');
    }
    json_end(w, ']');
}

/* How it stands with the people who care for it. */
static void put_state(struct json_writer *w, const struct group_view *g) {
    view_str(w, "state", group_state_name(g->state));
    view_time_or_null(w, "state_at", g->state_at);
    if (g->state == GROUP_ACKNOWLEDGED && g->acknowledged_until != 0)
        view_time(w, "acknowledged_until", g->acknowledged_until);
    view_text_or_null(w, "owner", g->owner);
    view_text_or_null(w, "note", g->note);
    view_time_or_null(w, "regressed_at", g->regressed_at);
    json_name(w, "quiet_seconds");
    if (g->regressed_at != 0)
        json_put_i64(w, g->quiet_ms / 1000);
    else
        json_put_null(w);
}

static void put_key(struct json_writer *w, uint64_t key) {
    char text[GROUP_KEY_SIZE];
    group_key_write(key, text);
    json_put_str(w, text);
}

/* Each member is present only if it applies. */
static void put_rules(struct json_writer *w, const struct group_rules *r) {
    if (r->is_muted)
        view_flag(w, "muted", true);
    if (r->task != REGROUP_NONE)
        view_flag(w, "regrouping", true);
    if (r->merged_into != 0) {
        json_name(w, "merged_into");
        put_key(w, r->merged_into);
    }
    view_text_if_any(w, "split_by", r->split_by);
    if (r->split_from != 0) {
        json_name(w, "split_from");
        put_key(w, r->split_from);
    }
    if (r->successor_count == 0)
        return;
    json_name(w, "moved_to");
    json_begin(w, '[');
    for (size_t i = 0; i < r->successor_count; i++)
        put_key(w, r->successors[i]);
    json_end(w, ']');
}

static void put_deaths(struct json_writer *w, const char *name, const uint32_t *deaths, size_t n) {
    json_name(w, name);
    json_begin(w, '[');
    for (size_t i = 0; i < n; i++)
        json_put_u64(w, deaths[i]);
    json_end(w, ']');
}

static void put_retrying(struct json_writer *w, const struct retry_view *r) {
    if (!r->has_failures && !r->is_failing)
        return;
    json_name(w, "retrying");
    json_begin(w, '{');
    view_number(w, "count", r->count);
    view_flag(w, "failing", r->is_failing);
    view_time_or_null(w, "failing_since", r->failing_since);
    view_time(w, "first_failed_at", r->first_failed_at);
    view_time(w, "last_failed_at", r->last_failed_at);
    put_deaths(w, "failures_by_minute", r->minutes, GROUP_VIEW_MINUTES);
    json_name(w, "versions");
    json_begin(w, '[');
    for (size_t i = 0; i < r->version_count; i++) {
        json_begin(w, '{');
        view_text(w, "version", r->versions[i].name);
        view_number(w, "failures", r->versions[i].failures);
        json_end(w, '}');
    }
    json_end(w, ']');
    view_number_or_null(w, "newest_id", r->newest);
    json_end(w, '}');
}

static void put_title(struct json_writer *w, struct span title, bool hides_values) {
    struct buf text = {.max = SIZE_MAX};
    if (hides_values)
        title_hide_values(title, &text);
    view_text(w, "title", hides_values ? buf_span(&text) : title);
    buf_release(&text);
}

static void put_members(const struct group_view *g, bool hides_values, struct distinctions *d,
                        struct json_writer *w) {
    char key[GROUP_KEY_SIZE];
    group_key_write(g->key, key);
    view_str(w, "key", key);
    view_text(w, "queue", g->queue);
    if (g->stored_in.n > 0) {
        view_text(w, "source_queue", g->source);
        view_text(w, "stored_in", g->stored_in);
    }
    put_title(w, g->title, hides_values);
    view_text_if_any(w, "culprit", g->culprit);
    view_text_if_any(w, "distinction", distinction_of(d, g));
    view_text_or_null(w, "error_class", g->error_class);
    view_str(w, "reason", reason_name(g->reason));
    view_number(w, "count", g->count);
    view_number(w, "open", g->open);
    view_number(w, "total", g->total);
    view_number(w, "last_hour", g->hour);
    view_number(w, "last_day", g->day);
    put_deaths(w, "deaths_by_minute", g->minutes, GROUP_VIEW_MINUTES);
    put_deaths(w, "deaths_by_hour", g->hours, GROUP_VIEW_HOURS);
    view_time(w, "first_seen", g->first_seen);
    view_time(w, "last_seen", g->last_seen);
    put_versions(w, g);
    put_state(w, g);
    put_rules(w, g->rules);
    view_number_or_null(w, "newest_id", g->newest);
    view_number_or_null(w, "oldest_id", g->oldest);
    put_retrying(w, &g->retrying);
}

void view_group(const struct group_view *g, bool hides_values, struct distinctions *d,
                struct json_writer *w) {
    json_begin(w, '{');
    put_members(g, hides_values, d, w);
    json_end(w, '}');
}

static void put_line(struct json_writer *w, const struct failure_line *line) {
    json_begin(w, '{');
    view_text(w, "culprit", line->culprit);
    view_number(w, "line", line->line);
    view_number(w, "count", line->count);
    view_number(w, "newest_id", line->newest_id);
    json_name(w, "versions");
    json_begin(w, '[');
    for (size_t i = 0; i < line->version_count; i++)
        json_put_string(w, line->versions[i]);
    json_end(w, ']');
    json_end(w, '}');
}

/* Only if there are several. */
static void put_lines(struct json_writer *w, struct failure_lines *f) {
    const struct failure_line *lines;
    const size_t count = failure_lines_finish(f, &lines);
    if (count < 2)
        return;
    json_name(w, "lines");
    json_begin(w, '[');
    for (size_t i = 0; i < count; i++)
        put_line(w, &lines[i]);
    json_end(w, ']');
    view_number(w, "examined", failure_lines_examined(f));
}

/* -- one ------------------------------------------------------------------------------------- */

static bool may_read_letters(const struct call *c, const struct group_view *g) {
    return call_permits(c, ACTION_READ, g->queue) ||
           (g->stored_in.n > 0 && call_permits(c, ACTION_READ, g->stored_in));
}

/* The key of the path; false when the reply is set. */
static bool read_key(struct call *c, uint64_t *ret_key) {
    struct group_view g;
    if (group_key_parse(c->key, ret_key) &&
        (engine_group(call_engine(c), c->now, *ret_key, &g) != OK ||
         call_permits(c, c->principal.action, g.queue) ||
         (g.stored_in.n > 0 && call_permits(c, c->principal.action, g.stored_in))))
        return true;
    reply_error(&c->reply, ERR_NO_GROUP);
    return false;
}

/* `lines` may be NULL. */
static void write_group(struct engine *e, const struct group_view *g, bool hides_values,
                        struct failure_lines *lines, struct buf *out) {
    struct json_writer w;
    struct distinctions d = {.engine = e};
    json_writer_init(&w, out);
    json_begin(&w, '{');
    put_members(g, hides_values, &d, &w);
    if (lines != NULL)
        put_lines(&w, lines);
    json_end(&w, '}');
    distinctions_release(&d);
}

static void reply_group(struct call *c, uint64_t key) {
    struct group_view g;
    enum err e = engine_group(call_engine(c), c->now, key, &g);
    if (e == OK)
        write_group(call_engine(c), &g, !may_read_letters(c, &g), NULL, c->reply.body);
    else
        reply_error(&c->reply, e);
}

struct line_search {
    struct work work; /* first */
    uint64_t key;
    struct failure_lines *lines;
};

static bool step_line_search(struct work *work) {
    const struct line_search *k = (struct line_search *)work;
    struct service *s = work->api->service;
    if (!failure_lines_step(k->lines, s->engine))
        return false;
    struct group_view g;
    const enum err e = engine_group(s->engine, service_now(s), k->key, &g);
    if (e == OK)
        write_group(s->engine, &g, false, k->lines, work->reply.body);
    else
        reply_error(&work->reply, e);
    return true;
}

static void release_line_search(struct work *work) {
    failure_lines_free(((struct line_search *)work)->lines);
    free(work);
}

/* The culprit is that of the first letter. The others can only differ in having one if the cause is explicit. */
static bool may_have_several_lines(const struct group_view *g) {
    return g->count + g->retrying.count > 1 && (g->culprit.n > 0 || g->is_explicit);
}

void handle_group(struct call *c) {
    uint64_t key;
    struct group_view g;
    if (!read_key(c, &key))
        return;
    if (engine_group(call_engine(c), c->now, key, &g) != OK || !may_read_letters(c, &g) ||
        !may_have_several_lines(&g)) {
        reply_group(c, key);
        return;
    }
    struct line_search *k = mem_alloc(sizeof *k);
    k->work = (struct work){.step = step_line_search, .release = release_line_search};
    k->key = key;
    k->lines = failure_lines_new(call_engine(c), key, call_queues(c));
    work_begin(c, &k->work);
}

/* Text, or null for none; true when it is given. */
static bool read_text(const struct fields *f, const char *name, size_t most,
                      struct span *ret_text) {
    const struct json *v = json_get(f->object, name);
    *ret_text = v == NULL || json_is(v, JSON_NULL) ? span_of(NULL, 0) : field_string(f, name, most);
    return v != NULL;
}

static void read_rules(const struct fields *f, struct group_change *change) {
    change->has_muted = json_get(f->object, "muted") != NULL;
    change->is_muted = field_bool(f, "muted", false);
    struct span target;
    change->has_merge = read_text(f, "merged_into", GROUP_KEY_SIZE, &target);
    if (json_is(json_get(f->object, "merged_into"), JSON_STRING) &&
        (!group_key_parse(target, &change->merge_into) || change->merge_into == 0))
        field_error_add(f->errors, "", "merged_into", "not_allowed", "must be the key of a cause");
    change->has_split = read_text(f, "split_by", GROUP_BY_BYTES_MAX, &change->split_by);
    const bool is_path = json_is(json_get(f->object, "split_by"), JSON_STRING) &&
                         !span_equal_str(change->split_by, SPLIT_BY_KEY);
    const char *error = is_path ? path_check(change->split_by) : NULL;
    if (error != NULL)
        field_error_add(f->errors, "", "split_by", "not_allowed", "%s", error);
    if (change->has_merge && change->has_split)
        field_error_add(f->errors, "", "split_by", "not_allowed",
                        "cannot be combined with merged_into");
}

static struct group_change read_change(const struct json *v, struct field_errors *errors,
                                       struct span *ret_reason) {
    static const char *const names[] = {"state",       "owner",    "note",   "muted",
                                        "merged_into", "split_by", "reason", "expected",
                                        "for_seconds", NULL};
    const char *states[GROUP_STATE_COUNT + 1] = {NULL};
    for (int i = 0; i < GROUP_STATE_COUNT; i++)
        states[i] = group_state_name((enum group_state)i);

    const struct fields f = {.object = v, .prefix = "", .errors = errors};
    struct group_change change = {0};
    if (!json_is(v, JSON_OBJECT)) {
        field_error_add(errors, "", "body", "wrong_type", "must be an object");
        return change;
    }
    fields_known(&f, names);
    change.has_state = json_get(v, "state") != NULL;
    change.state = (enum group_state)field_choice(&f, "state", states, GROUP_OPEN);
    change.acknowledged_ms = 1000 * field_int(&f, "for_seconds", 1, ACKNOWLEDGE_SECONDS_MAX, 0);
    if (change.acknowledged_ms != 0 && change.state != GROUP_ACKNOWLEDGED)
        field_error_add(errors, "", "for_seconds", "not_allowed",
                        "requires the state acknowledged");
    change.has_owner = read_text(&f, "owner", LIMIT_OWNER, &change.owner);
    change.has_note = read_text(&f, "note", LIMIT_NOTE, &change.note);
    *ret_reason = field_string(&f, "reason", LIMIT_AUDIT_REASON);
    read_rules(&f, &change);
    if (!change.has_state && !change.has_owner && !change.has_note && !change.has_muted &&
        !change.has_merge && !change.has_split)
        field_error_add(errors, "", "state", "required",
                        "is required unless owner, note, muted, merged_into or split_by is given");
    return change;
}

/* False if the group's owner or note differs from the request's member `expected`. */
static bool is_as_expected(struct call *c, uint64_t key, const struct json *expected) {
    static const char *const names[] = {"owner", "note", NULL};
    const struct fields f = {.object = expected, .prefix = "expected.", .errors = &c->api->errors};
    if (expected != NULL && !json_is(expected, JSON_OBJECT))
        field_error_add(f.errors, "", "expected", "wrong_type", "must be an object");
    fields_known(&f, names);
    struct span owner, note;
    bool has_owner = read_text(&f, "owner", LIMIT_OWNER, &owner);
    bool has_note = read_text(&f, "note", LIMIT_NOTE, &note);
    struct group_view g;
    return engine_group(call_engine(c), c->now, key, &g) != OK ||
           ((!has_owner || span_equal(owner, g.owner)) && (!has_note || span_equal(note, g.note)));
}

static const char *refusal_title(const struct group_change *change) {
    if (change->has_merge)
        return "cannot merge";
    if (change->has_split)
        return change->split_by.n > 0 ? "cannot split" : "cannot undo the split";
    return "cannot mute";
}

static void change_group(struct call *c, uint64_t key, const struct group_change *change,
                         const struct act *act) {
    enum err e = engine_group_store(call_engine(c), key, change);
    const char *refusal = e == OK ? engine_group_refusal(call_engine(c), key, change) : NULL;
    if (refusal != NULL)
        reply_problem(&c->reply, 409, refusal_title(change), "%s", refusal);
    else if (e == OK && (e = engine_group_change(call_engine(c), c->now, key, change, act)) == OK)
        reply_group(c, key);
    else
        reply_error(&c->reply, e);
}

void handle_group_change(struct call *c) {
    uint64_t key;
    const struct json *json;
    if (!read_key(c, &key) || !call_body(c, true, &json))
        return;
    struct act act = {0};
    const struct group_change change = read_change(json, &c->api->errors, &act.reason);
    bool is_current = is_as_expected(c, key, json_get(json, "expected"));
    bool is_valid = call_actor(c, &act.actor) && call_is_valid(c);
    if (is_valid && !is_current)
        reply_problem(&c->reply, 412, "the group has changed",
                      "its owner or note was changed after it was read; read it again and retry");
    else if (is_valid)
        change_group(c, key, &change, &act);
}

void handle_regroup(struct call *c) {
    static const char *const names[] = {"reason", NULL};
    const struct json *json;
    if (!call_body(c, false, &json))
        return;
    const struct fields f = {.object = json, .prefix = "", .errors = &c->api->errors};
    struct act act = {.reason = field_string(&f, "reason", LIMIT_AUDIT_REASON)};
    fields_known(&f, names);
    if (call_actor(c, &act.actor) && call_is_valid(c)) {
        uint64_t causes;
        const enum err e = engine_regroup(call_engine(c), c->now, c->queue, &act, &causes);
        if (e == OK) {
            struct json_writer w;
            json_writer_init(&w, c->reply.body);
            json_begin(&w, '{');
            view_text(&w, "queue", c->queue);
            view_number(&w, "causes", causes);
            json_end(&w, '}');
        } else {
            reply_error(&c->reply, e);
        }
    }
}

/* -- many ------------------------------------------------------------------------------------ */

struct page {
    const struct call *call;
    struct json_writer w;
    struct distinctions distinctions;
    uint64_t count;
};

static bool hides_title_values(void *ctx, const struct group_view *g) {
    const struct page *page = ctx;
    return !may_read_letters(page->call, g);
}

static void put_item(void *ctx, const struct group_view *g) {
    struct page *page = ctx;
    view_group(g, hides_title_values(page, g), &page->distinctions, &page->w);
    page->count++;
}

static void reply_groups(struct call *c, const struct group_query *query) {
    struct page page = {.call = c, .distinctions.engine = call_engine(c)};
    struct json_writer *w = &page.w;
    uint64_t total = 0;
    json_writer_init(w, c->reply.body);
    json_begin(w, '{');
    json_name(w, "groups");
    json_begin(w, '[');
    engine_groups_visit(
        call_engine(c), c->now, query,
        (struct group_visitor){.visit = put_item, .hides_values = hides_title_values, .ctx = &page},
        &total);
    distinctions_release(&page.distinctions);
    json_end(w, ']');
    view_number(w, "count", page.count);
    view_number(w, "total", total);
    json_end(w, '}');
}

void handle_groups(struct call *c) {
    static const char *const names[] = {"q", "sort", "limit", "offset", "all", "retrying", NULL};
    static const char *const orders[] = {
        [GROUPS_BY_LAST_SEEN] = "last_seen",
        [GROUPS_BY_COUNT] = "count",
        [GROUPS_BY_FIRST_SEEN] = "first_seen",
        [GROUPS_BY_TITLE] = "title",
        [GROUPS_BY_HOUR] = "last_hour",
        [GROUPS_BY_FAILING] = "failing",
        NULL,
    };
    struct span values[6];
    struct field_errors *errors = &c->api->errors;
    query_read(c->request->query, names, values, &c->api->scratch, errors);
    struct group_query query = {
        .order = (enum group_order)parameter_choice(values[1], "sort", orders, errors),
        .limit = parameter_number(values[2], "limit", 1, LIMIT_BATCH, 100, errors),
        .offset = parameter_number(values[3], "offset", 0, LIMIT_OFFSET, 0, errors),
        .with_empty = parameter_flag(values[4], "all", errors),
    };
    query.with_retrying =
        parameter_flag(values[5], "retrying", errors) || query.order == GROUPS_BY_FAILING;
    struct filter *filter = values[0].n > 0 ? topic_groups_filter(values[0], c->now) : NULL;
    if (filter) { /* it can test the content of letters */
        if (call_is_valid(c) && call_require_role(c, ACTION_READ))
            topic_groups_reply(c, filter, &query);
        else
            filter_free(filter);
        return;
    }
    if (values[0].n > 0)
        filter = call_filter(c, values[0], "q", FILTER_GROUPS);
    query.filter = filter;
    query.permitted = call_queues(c);
    if (call_is_valid(c))
        reply_groups(c, &query);
    filter_free(filter);
}
