#include "alerts/causes.h"

#include "base/clock.h"
#include "base/json_member.h"
#include "base/percent.h"
#include "diagnosis/fingerprint/title.h"
#include "engine/distinctions.h"

#include <sys/param.h>

enum { CAUSES_BYTES_MAX = 48 * 1024, VERSIONS_SHOWN = 4, VERSION_BYTES_MAX = 64 };

void alert_put_link(struct json_writer *w, struct span desk, const char *screen, struct span name) {
    if (desk.n == 0)
        return;
    struct buf link;
    buf_init(&link, SIZE_MAX);
    buf_add_span(&link, desk);
    buf_printf(&link, "/#/%s/", screen);
    for (size_t i = 0; i < name.n; i++) {
        if (name.p[i] == ':') /* as in the keys of causes, which people read */
            buf_add_byte(&link, ':');
        else
            percent_put(name.p[i], &link);
    }
    json_name(w, "link");
    json_put_string(w, buf_span(&link));
    buf_release(&link);
}

void alert_put_time(struct json_writer *w, const char *name, int64_t ms) {
    char text[TIME_TEXT_SIZE];
    json_name(w, name);
    if (ms == 0) {
        json_put_null(w);
        return;
    }
    time_format(ms, text);
    json_put_str(w, text);
}

void alert_add_top_error(const struct causes *c, struct buf *out) {
    if (c->top_title.n == 0)
        return;
    struct buf title = {.max = SIZE_MAX};
    engine_cause_alert_title(c->engine, c->top_key, c->top_title, c->quotes_values, &title);
    buf_add_span(out, span_cut_utf8(buf_span(&title), ALERT_TITLE_BYTES_MAX));
    buf_add_str(out, " - ");
    buf_release(&title);
}

bool group_is_involved(const struct group_view *g) {
    return g->retrying.is_involved && !g->rules->is_muted;
}

bool group_is_failing(const struct group_view *g) {
    return g->retrying.is_failing && !g->rules->is_muted;
}

bool cause_is_failing(struct engine *e, int64_t now, uint64_t key) {
    struct group_view g;
    return engine_group(e, now, key, &g) == OK && group_is_failing(&g);
}

/* A page counts only if it has opened by `at`, and the queue has an alert that reports it. */
static bool was_known(const struct watch *w, struct engine *e, struct error_id error, int64_t at) {
    if (engine_acknowledged_until(e, error.cause) > at)
        return true;
    bool reports_pages = false;
    for (size_t i = 0; i < w->alerts->count; i++)
        reports_pages |= alert_reports_recovery(w->alerts->items[i].kind);
    const struct incident_list list = engine_incidents(e, watch_name(w));
    for (const struct objective_incident *x = list.items; x < list.items + list.count; x++)
        if (x->opened_at <= at && error_id_equal(incident_error(x), error))
            return reports_pages;
    return false;
}

bool cause_is_known(const struct watch *w, struct engine *e, uint64_t key, int64_t now) {
    return key != 0 && was_known(w, e, error_id_of(key, engine_cause_title(e, key)), now);
}

struct error_search {
    uint64_t error;
    int64_t since;
    bool is_found;
};

static void find_continuing(void *ctx, const struct group_view *g) {
    struct error_search *s = ctx;
    s->is_found |= (g->retrying.count > 0 || g->last_seen > s->since) && !g->rules->is_muted &&
                   title_error_hash(g->title) == s->error;
}

bool error_continues(struct engine *e, int64_t now, struct span queue, uint64_t error,
                     int64_t since) {
    const struct group_query query = {.queue = queue, .with_retrying = true, .limit = SIZE_MAX};
    struct error_search s = {.error = error, .since = since};
    uint64_t ignored;
    engine_groups(e, now, &query, find_continuing, &s, &ignored);
    return s.is_found;
}

/* -- selecting ------------------------------------------------------------------------------- */

struct selection {
    struct causes *causes;
    const struct watch *watch;
    struct engine *engine;
    int64_t now;
    struct health health; /* for ALERT_UNHEALTHY */
    const struct causes
        *rivals; /* if set, it selects only causes without letters that outrank these */
    /* By descending rank, and otherwise in the engine's order. */
    struct group_view best[ALERT_CAUSES_SHOWN];
    uint64_t ranks[ALERT_CAUSES_SHOWN];
};

static bool warns_of_loss(enum alert_kind kind) {
    return kind == ALERT_OLDEST_AGE || kind == ALERT_SOONEST_EXPIRY;
}

static bool has_letters(const struct group_view *g) {
    return g->count + g->open > 0;
}

bool group_has_other_owner(struct engine *e, const struct group_view *g) {
    struct queue_view owner;
    return !span_equal(g->source, g->queue) && engine_queue_brief(e, g->source, &owner) == OK;
}

/* Another cause with the title of a page is news, and so is the return of a resolved one. */
static bool is_announced(const struct selection *s, const struct group_view *g) {
    const struct causes *c = s->causes;
    int64_t at = c->kind == ALERT_NEW_GROUP ? g->first_seen : g->regressed_at;
    if ((c->kind == ALERT_NEW_GROUP) == (g->regressed_at == 0) && at > 0)
        at = MAX(at, g->announce_at);
    /* Late errors moved all its deaths, or it has only cancelled messages. */
    if ((g->announce_at != 0 || g->reason == REASON_MANUAL) && g->total + g->count == 0)
        return false;
    return at >= c->since && at < c->until && at > 0 &&
           !(c->is_for_chat && c->kind == ALERT_NEW_GROUP &&
             was_known(s->watch, s->engine, (struct error_id){g->key, UINT64_MAX}, at));
}

/* The cause's own part among the incidents of the same alert as `incident`, or NULL. The newest, if its error has recurred. */
static const struct incident *part_of(const struct alert_state *state, uint64_t incident,
                                      const struct group_view *g) {
    const struct incident *first = alert_state_find(state, incident);
    for (size_t k = first != NULL ? state->count : 0; k-- > 0;) {
        const struct incident *part = &state->incidents[k];
        if (part->cause == g->key && part->receiver == first->receiver && part->kind == first->kind)
            return part;
    }
    return NULL;
}

/* In a large outage, not every cause has a part. */
static bool is_in_incident(const struct alert_state *state, uint64_t incident,
                           const struct group_view *g) {
    const struct incident *part = part_of(state, incident, g);
    if (part != NULL)
        return part->id == incident;
    return alert_state_find(state, incident)->errors.hashes[0] == title_error_hash(g->title);
}

/* The current minute may have only just begun. */
static uint64_t in_last_minutes(const uint32_t minutes[static GROUP_VIEW_MINUTES]) {
    return (uint64_t)minutes[GROUP_VIEW_MINUTES - 1] + minutes[GROUP_VIEW_MINUTES - 2];
}

static uint64_t rank_of(const struct selection *s, const struct group_view *g) {
    const enum alert_kind kind = s->causes->kind;
    if (warns_of_loss(kind))
        return 0;
    const struct incident *part = part_of(&s->watch->state, s->causes->incident, g);
    const struct incident_view *objective = s->causes->objective;
    const bool is_reason =
        objective != NULL ? objective->cause == g->key : part != NULL && part->until == 0;
    const bool is_blamed = g->key == s->health.suspect_cause;
    const uint64_t news = (is_reason ? UINT64_MAX / 2 : 0) + (is_blamed ? UINT64_MAX / 4 : 0);
    const uint64_t deaths = in_last_minutes(g->minutes);
    if (kind == ALERT_RATE)
        return deaths;
    return news + deaths + in_last_minutes(g->retrying.minutes) + g->retrying.is_failing;
}

/* An old letter keeps its cause involved, which explains no later incident. A known cause explains only an outage. */
static bool explains_health(const struct selection *s, const struct group_view *g) {
    if (g->key == s->health.schedules.newest.cause && s->health.rule == HEALTH_RULE_SCHEDULE)
        return true;
    if (!group_is_involved(g))
        return false;
    const int64_t last_at = MAX(g->last_seen, g->retrying.last_failed_at);
    return is_in_incident(&s->watch->state, s->causes->incident, g) ||
           ((g->retrying.count > 0 || s->now - last_at < HEALTH_WINDOW_MS) &&
            (s->health.outage_since != 0 || !cause_is_known(s->watch, s->engine, g->key, s->now)));
}

/* A declaration is exact, so the deaths of muted causes count too. */
static bool is_on_page(const struct selection *s, const struct group_view *g) {
    const struct incident_view *lead = s->causes->objective;
    const enum incident_kind kind = lead->incident->kind;
    if (g->key == lead->cause || (kind != INCIDENT_DYING && kind != INCIDENT_UNATTENDED))
        return g->key == lead->cause;
    if (kind == INCIDENT_UNATTENDED && (g->rules->is_muted || g->state == GROUP_RESOLVED))
        return false;
    const struct incident_list list = engine_incidents(s->engine, watch_name(s->watch));
    const struct error_id error = error_id_of(g->key, g->title);
    bool has_own = false, is_further_error = false;
    for (const struct objective_incident *x = list.items; x < list.items + list.count; x++) {
        if (x->kind != kind || g->last_seen < x->harm.first_at)
            continue;
        if (error_id_equal(x->harm.error, error) && x->page == lead->incident->page)
            return true;
        has_own |= error_id_equal(x->harm.error, error) && x->is_active;
        is_further_error |= error_id_is_mixed(x->harm.error) && x->page == lead->incident->page;
    }
    return is_further_error && !has_own;
}

static bool is_selected(const struct selection *s, const struct group_view *g) {
    const struct causes *c = s->causes;
    if (s->rivals != NULL)
        return !has_letters(g) && !g->rules->is_muted && rank_of(s, g) > s->rivals->top_rank;
    if (c->kind == ALERT_UNHEALTHY)
        return explains_health(s, g);
    if (c->kind == ALERT_OBJECTIVE)
        return is_on_page(s, g);
    if (c->kind == ALERT_FAILING || c->kind == ALERT_WAITING)
        return group_is_failing(g) &&
               (c->incident == 0 || is_in_incident(&s->watch->state, c->incident, g));
    if (g->rules->is_muted && !warns_of_loss(c->kind))
        return false;
    if (!alert_is_about_causes(c->kind))
        return has_letters(g);
    /* The default covers a dead-letter queue too, but only the letters' owner announces them. */
    return is_announced(s, g) &&
           !(watch_inherits(s->watch, c->kind) && group_has_other_owner(s->engine, g));
}

static void offer(void *ctx, const struct group_view *g) {
    struct selection *s = ctx;
    struct causes *c = s->causes;
    c->muted += g->rules->is_muted && has_letters(g);
    if (!is_selected(s, g))
        return;
    const uint64_t rank = rank_of(s, g);
    size_t i = MIN(c->n, ALERT_CAUSES_SHOWN);
    c->n++;
    c->top_rank = MAX(c->top_rank, rank);
    c->unresolved += g->state != GROUP_RESOLVED;
    c->retrying += g->retrying.count;
    for (; i > 0 && s->ranks[i - 1] < rank; i--) {
        if (i < ALERT_CAUSES_SHOWN) {
            s->best[i] = s->best[i - 1];
            s->ranks[i] = s->ranks[i - 1];
        }
    }
    if (i < ALERT_CAUSES_SHOWN) {
        s->best[i] = *g;
        s->ranks[i] = rank;
    }
}

static void select_causes(struct selection *s, int64_t now) {
    const enum alert_kind kind = s->causes->kind;
    const struct group_query query = {
        .queue = watch_name(s->watch),
        .order = kind == ALERT_NEW_GROUP         ? GROUPS_BY_FIRST_SEEN
                 : kind == ALERT_REGRESSED_GROUP ? GROUPS_BY_LAST_SEEN
                                                 : GROUPS_BY_COUNT,
        .with_empty =
            alert_is_about_causes(kind) || kind == ALERT_FAILING || alert_reports_recovery(kind),
        .with_retrying = true,
        .limit = SIZE_MAX,
    };
    uint64_t ignored;
    if (kind == ALERT_UNHEALTHY)
        s->health = engine_health(s->engine, now, query.queue);
    engine_groups(s->engine, now, &query, offer, s, &ignored);
}

/* -- writing --------------------------------------------------------------------------------- */

/* The versions on which it is failing, or else those of its letters, newest first. */
static void put_versions(struct json_writer *w, const struct group_view *g) {
    struct span names[VERSIONS_SHOWN];
    size_t count = 0;
    for (size_t i = g->retrying.version_count; i-- > 0 && count < VERSIONS_SHOWN;) {
        if (g->retrying.is_failing || !has_letters(g))
            names[count++] = g->retrying.versions[i].name;
    }
    for (size_t i = count == 0 ? g->version_count : 0; i-- > 0 && count < VERSIONS_SHOWN;) {
        if (g->versions[i].count > 0 || g->count == 0)
            names[count++] = g->versions[i].name;
    }
    if (count == 0)
        return;
    json_name(w, "versions");
    json_begin(w, '[');
    for (size_t i = 0; i < count; i++)
        json_put_string(w, span_cut_utf8(names[i], VERSION_BYTES_MAX));
    json_end(w, ']');
}

static void put_cause(struct causes *c, const struct group_view *g, struct span desk,
                      struct distinctions *distinctions) {
    struct json_writer *w = &c->w;
    group_key_write(g->key, c->key);
    json_begin(w, '{');
    member_put_text(w, "key", span_str(c->key));
    alert_put_link(w, desk, "cause", span_str(c->key));
    struct buf title = {.max = SIZE_MAX};
    engine_cause_alert_title(distinctions->engine, g->key, g->title, c->quotes_values, &title);
    member_put_text(w, "title", span_cut_utf8(buf_span(&title), ALERT_TITLE_BYTES_MAX));
    buf_release(&title);
    if (g->culprit.n > 0)
        member_put_text(w, "culprit", span_cut_utf8(g->culprit, ALERT_TITLE_BYTES_MAX));
    const struct span distinction = distinction_of(distinctions, g);
    if (distinction.n > 0)
        member_put_text(w, "distinction", span_cut_utf8(distinction, ALERT_TITLE_BYTES_MAX));
    member_put_text(w, "error_class", g->error_class);
    member_put_text(w, "reason", span_str(reason_name(g->reason)));
    member_put_number(w, "count", g->count);
    if (g->open > 0)
        member_put_number(w, "redriving", g->open);
    member_put_number(w, "total", g->total);
    alert_put_time(w, "first_seen", g->first_seen);
    alert_put_time(w, "last_seen", g->last_seen);
    if (g->retrying.count > 0)
        member_put_number(w, "retrying", g->retrying.count);
    if (g->retrying.is_failing)
        alert_put_time(w, "failing_since", g->retrying.failing_since);
    put_versions(w, g);
    json_end(w, '}');
}

static void put_selection(struct selection *s, size_t count_max, int64_t now) {
    struct distinctions distinctions = {.engine = s->engine};
    select_causes(s, now);
    for (size_t i = 0; i < s->causes->n && i < count_max; i++)
        put_cause(s->causes, &s->best[i], s->watch->desk_url, &distinctions);
    distinctions_release(&distinctions);
}

void alert_causes_init(struct causes *c, enum alert_kind kind, int64_t since, int64_t until) {
    *c = (struct causes){.kind = kind, .since = since, .until = until};
    buf_init(&c->out, CAUSES_BYTES_MAX);
    json_writer_init(&c->w, &c->out);
    json_begin(&c->w, '[');
}

void alert_causes_count(struct causes *c, const struct watch *w, struct engine *e, int64_t now) {
    struct selection s = {.causes = c, .watch = w, .engine = e, .now = now};
    select_causes(&s, now);
}

void alert_causes_put(struct causes *c, const struct watch *w, struct engine *e, int64_t now) {
    struct selection s = {.causes = c, .watch = w, .engine = e, .now = now};
    put_selection(&s, ALERT_CAUSES_SHOWN, now);
    c->engine = e;
    c->top_key = c->n > 0 ? s.best[0].key : 0;
    c->top_title = c->n > 0 ? s.best[0].title : (struct span){0};
}

void alert_causes_put_retrying(const struct causes *listed, const struct watch *w, struct engine *e,
                               int64_t now, struct json_writer *out) {
    enum { SHOWN = 3 }; /* they share ALERT_BODY_MAX with the other causes */
    struct causes c;
    alert_causes_init(&c, listed->kind, 0, now);
    c.quotes_values = listed->quotes_values;
    struct selection s = {.causes = &c, .watch = w, .engine = e, .now = now, .rivals = listed};
    put_selection(&s, SHOWN, now);
    json_end(&c.w, ']');
    if (c.n > 0) {
        json_name(out, "retrying_causes");
        json_put_raw(out, buf_span(&c.out));
    }
    buf_release(&c.out);
}
