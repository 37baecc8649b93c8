#include "alerts/objective.h"

#include "alerts/causes.h"
#include "base/json_member.h"
#include "engine/schedules.h"

#include <inttypes.h>

/* -- pages ------------------------------------------------------------------------------------- */

static struct incident *find_part(const struct watch *w, size_t i, uint64_t page) {
    for (size_t k = 0; k < w->state.count; k++)
        if (incident_belongs_to(&w->state.incidents[k], w, i) &&
            w->state.incidents[k].cause == page)
            return &w->state.incidents[k];
    return NULL;
}

/* The subjects that are no error have the highest numbers. */
#define SUBJECT_SILENCE (UINT64_MAX - INCIDENT_SILENT)
#define SUBJECT_FINISHED_LATE (UINT64_MAX - INCIDENT_KIND_COUNT)
#define SUBJECT_LATE(reason) (SUBJECT_FINISHED_LATE - 1 - (reason))

/* The error that makes its messages late, or else the reason. 0 if there is an error, but it is not known. */
static uint64_t late_subject(const struct incident_view *v) {
    if (v->age_ms == 0 && v->drops.since == 0)
        return SUBJECT_FINISHED_LATE;
    if (v->late_reason != LATE_RETRYING && v->late_reason != LATE_FAILING)
        return SUBJECT_LATE(v->late_reason);
    return v->cause != 0 ? error_id_of(v->cause, v->title).title_hash : 0;
}

/* With `share_incidents`, queues share the page of one subject. A schedule is its queue's own. */
static uint64_t subject_of(const struct watch *w, struct engine *e,
                           const struct objective_incident *incident, int64_t now) {
    if (incident_first_kind(incident) == INCIDENT_SCHEDULE)
        return incident->schedule;
    if (incident->kind == INCIDENT_SILENT)
        return SUBJECT_SILENCE;
    if (incident->kind != INCIDENT_LATE)
        return incident->harm.error.title_hash;
    const struct incident_view v = engine_incident(e, now, watch_name(w), incident);
    return late_subject(&v);
}

void objective_open_pages(struct watch *w, size_t i, struct incident_context all, int64_t now) {
    const struct incident_list list = engine_incidents(all.engine, watch_name(w));
    for (const struct objective_incident *x = list.items; x < list.items + list.count; x++) {
        if (find_part(w, i, x->page) != NULL)
            continue;
        const struct incident part = {.cause = x->page,
                                      .objective_kind = incident_first_kind(x),
                                      .errors.hashes = {subject_of(w, all.engine, x, now)}};
        incident_add_page(w, i, part, part.objective_kind != INCIDENT_SCHEDULE, all, now);
    }
}

void objective_open_snoozed_pages(struct watch *w, size_t i, struct incident_context all,
                                  int64_t now) {
    const struct incident_list list = engine_incidents(all.engine, watch_name(w));
    for (const struct objective_incident *x = list.items; x < list.items + list.count; x++) {
        const struct incident part = {.cause = x->page,
                                      .objective_kind = x->kind,
                                      .errors.hashes = {x->harm.error.title_hash},
                                      .is_snoozed = true};
        if (x->kind == INCIDENT_DYING && find_part(w, i, x->page) == NULL &&
            incident_parts_of(w, i).count < PARTS_PER_ALERT_MAX)
            incident_add_page(w, i, part, false, all, now);
    }
}

/* The page's first incident with an id above `after`, or NULL. */
static const struct objective_incident *next_on_page(struct incident_list list, uint64_t page,
                                                     uint64_t after) {
    for (const struct objective_incident *x = list.items; x < list.items + list.count; x++)
        if (x->page == page && x->id > after)
            return x;
    return NULL;
}

/* PagerDuty adds a further error of the page to its open incident, which notifies nobody. In the other formats, it would be a page. */
bool objective_must_send(const struct watch *w, size_t i, const struct engine *e,
                         const struct incident *part, bool is_due) {
    const bool adds_errors =
        w->alerts->items[i].format == ALERT_PAGERDUTY && part->objective_kind == INCIDENT_DYING;
    return (is_due || adds_errors) && next_on_page(engine_incidents(e, watch_name(w)), part->cause,
                                                   is_due ? 0 : part->objective_id) != NULL;
}

void objective_note_sent(const struct watch *w, const struct engine *e, struct incident *part) {
    const struct incident_list list = engine_incidents(e, watch_name(w));
    for (const struct objective_incident *x;
         (x = next_on_page(list, part->cause, part->objective_id));)
        part->objective_id = x->id;
    part->is_snoozed &= next_on_page(list, part->cause, 0) == NULL;
}

enum page_state objective_page_state(const struct watch *w, const struct engine *e,
                                     const struct incident *part) {
    const struct incident_list list = engine_incidents(e, watch_name(w));
    if (next_on_page(list, part->cause, 0) != NULL)
        return PAGE_OPEN;
    for (const struct objective_incident *x = list.items; x < list.items + list.count; x++)
        if ((x->kind == part->objective_kind || x->kind == INCIDENT_UNATTENDED) &&
            x->id <= part->cause && part->cause <= x->last_id)
            return PAGE_MERGED;
    return PAGE_ENDED;
}

/* -- documents --------------------------------------------------------------------------------- */

static void begin_incident(struct json_writer *out, const struct incident *part, bool is_resolved) {
    json_begin(out, '{');
    member_put_number(out, "id", part->cause);
    member_put_text(out, "kind", span_str(incident_kind_name(part->objective_kind)));
    incident_put_key(out, part->id, is_resolved);
}

/* The page's other incidents. */
static void add_others(struct incident_list list, const struct objective_incident *lead,
                       struct buf *out) {
    size_t count = 0;
    const char *noun = lead->kind == INCIDENT_DYING || lead->kind == INCIDENT_UNATTENDED ? "error"
                       : lead->kind == INCIDENT_SCHEDULE ? "schedule"
                                                         : "incident";
    for (const struct objective_incident *x = list.items; x < list.items + list.count; x++) {
        count += x->page == lead->page && x != lead;
        noun = x->page == lead->page && x->kind != lead->kind ? "incident" : noun;
    }
    if (count > 0)
        buf_printf(out, "; this page has %zu more %s%s", count, noun, count > 1 ? "s" : "");
}

/* A muted cause leads a page only if it is alone. */
static uint64_t weight_of(const struct watch *w, const struct engine *e,
                          const struct objective_incident *incident, int64_t now) {
    if (engine_error_facts(e, now, watch_name(w), incident_error(incident)).is_muted)
        return 0;
    return incident->kind == INCIDENT_UNATTENDED ? incident->letters : incident->harm.deaths;
}

/* Among the incidents that have not been reported, or else among all: the one with most deaths or letters, or the first. */
static const struct objective_incident *find_lead(const struct watch *w, const struct engine *e,
                                                  const struct incident *part, int64_t now) {
    const struct incident_list list = engine_incidents(e, watch_name(w));
    const struct objective_incident *lead = next_on_page(list, part->cause, part->objective_id);
    lead = lead != NULL ? lead : next_on_page(list, part->cause, 0);
    for (const struct objective_incident *x = lead; (x = next_on_page(list, part->cause, x->id));)
        if ((lead->kind == INCIDENT_DYING || lead->kind == INCIDENT_UNATTENDED) &&
            weight_of(w, e, x, now) > weight_of(w, e, lead, now))
            lead = x;
    return lead;
}

void objective_write_page(const struct watch *w, struct engine *e, size_t i,
                          const struct queue_view *q, const struct incident *part, int64_t now,
                          struct buf *body) {
    const struct incident_list list = engine_incidents(e, watch_name(w));
    const struct incident_view v =
        engine_incident(e, now, watch_name(w), find_lead(w, e, part, now));
    struct causes c;
    alert_causes_init(&c, ALERT_OBJECTIVE, 0, now);
    c.incident = part->id;
    c.objective = &v;
    c.quotes_values = w->alerts->items[i].quotes_values;
    alert_causes_put(&c, w, e, now);
    json_end(&c.w, ']');

    struct buf summary = {.max = SIZE_MAX}, incident = {.max = SIZE_MAX}, end = {.max = SIZE_MAX},
               step = {.max = SIZE_MAX};
    alert_add_top_error(&c, &summary);
    buf_add_span(&summary, watch_name(w));
    buf_add_str(&summary, ": ");
    incident_describe(&v, &summary);
    add_others(list, v.incident, &summary);
    incident_describe_next_step(&v, &step);
    buf_add_str(&summary, ". Next: ");
    buf_add_span(&summary, buf_span(&step));
    struct json_writer out;
    json_writer_init(&out, &incident);
    begin_incident(&out, part, false);
    if (incident_objective_name(&v) != NULL)
        member_put_text(&out, "objective", span_str(incident_objective_name(&v)));
    incident_describe_end(&v, &end);
    member_put_text(&out, "ends_when", buf_span(&end));
    member_put_text(&out, "next_step", buf_span(&step));
    json_end(&out, '}');
    const struct alert_verdict verdict = {.summary = buf_span(&summary),
                                          .state = incident_kind_state(part->objective_kind),
                                          .since = v.incident->opened_at,
                                          .incident = buf_span(&incident)};
    watch_write_verdict(w, e, q, &c, &verdict, now, body);
    buf_release(&step);
    buf_release(&end);
    buf_release(&incident);
    buf_release(&summary);
    buf_release(&c.out);
}

/* The name and the remaining letters of an ended page's error or schedule. */
struct ended_subject {
    struct engine *engine;
    uint64_t hash;
    bool quotes_values;
    struct buf name;
    uint64_t letters;
};

static void match_error(void *ctx, const struct group_view *g) {
    struct ended_subject *s = ctx;
    if (error_id_of(g->key, g->title).title_hash != s->hash)
        return;
    s->letters += g->count;
    if (s->name.n == 0)
        engine_cause_alert_title(s->engine, g->key, g->title, s->quotes_values, &s->name);
}

static void match_schedule(void *ctx, const struct schedule_view *v) {
    struct ended_subject *s = ctx;
    const struct span name = v->definition.name;
    if (schedule_name_hash(name) == s->hash)
        buf_printf(&s->name, "the broken schedule \"%.*s\"", (int)name.n, (const char *)name.p);
}

static void find_subject(const struct watch *w, struct engine *e, enum incident_kind kind,
                         int64_t now, struct ended_subject *s) {
    static const char *const plain_names[INCIDENT_KIND_COUNT] = {
        [INCIDENT_LATE] = "late messages",
        [INCIDENT_DYING] = "dying messages",
        [INCIDENT_SILENT] = "a time without successes",
        [INCIDENT_SCHEDULE] = "a broken schedule",
        [INCIDENT_UNATTENDED] = "unattended dead letters"};
    const struct group_query query = {
        .queue = watch_name(w), .with_empty = true, .with_retrying = true, .limit = SIZE_MAX};
    uint64_t ignored;
    if (kind == INCIDENT_DYING || kind == INCIDENT_UNATTENDED)
        engine_groups(e, now, &query, match_error, s, &ignored);
    const bool has_error = s->name.n > 0;
    if (kind == INCIDENT_SCHEDULE &&
        engine_schedules(e, now, watch_name(w), match_schedule, s) != OK)
        buf_clear(&s->name);
    if (s->name.n == 0)
        buf_add_str(&s->name, plain_names[kind]);
    if (!has_error)
        s->hash = 0;
}

static void add_letters(uint64_t count, struct buf *out) {
    if (count == 0)
        buf_add_str(out, "no dead letters remain");
    else
        buf_printf(out, "%" PRIu64 " dead %s", count,
                   count == 1 ? "letter remains" : "letters remain");
}

bool objective_was_missed(const struct watch *w, size_t i, struct engine *e,
                          const struct incident *part, int64_t now) {
    if (!part->is_snoozed || objective_page_state(w, e, part) != PAGE_ENDED)
        return false;
    for (const struct incident *later = part + 1; later < w->state.incidents + w->state.count;
         later++) {
        if (incident_belongs_to(later, w, i) && later->errors.hashes[0] == part->errors.hashes[0])
            return false;
    }
    if (now < w->state.snoozed_until) /* the count visits all causes */
        return true;
    struct ended_subject subject = {
        .engine = e, .hash = part->errors.hashes[0], .name.max = SIZE_MAX};
    find_subject(w, e, part->objective_kind, now, &subject);
    buf_release(&subject.name);
    return subject.letters > 0;
}

/* Appends a document without causes. */
static void write_plain(const struct watch *w, struct incident_context all,
                        const struct queue_view *q, const struct incident *part,
                        struct alert_verdict verdict, int64_t now, struct buf *body) {
    struct buf incident = {.max = SIZE_MAX};
    struct json_writer out;
    json_writer_init(&out, &incident);
    begin_incident(&out, part, verdict.state == HEALTH_HEALTHY && incident_is_last(all, part));
    json_end(&out, '}');
    verdict.incident = buf_span(&incident);
    struct causes c;
    alert_causes_init(&c, ALERT_OBJECTIVE, 0, now);
    json_end(&c.w, ']');
    watch_write_verdict(w, all.engine, q, &c, &verdict, now, body);
    buf_release(&c.out);
    buf_release(&incident);
}

void objective_write_end(const struct watch *w, struct incident_context all, size_t i,
                         const struct queue_view *q, const struct incident *part, bool is_recovery,
                         int64_t now, struct buf *body) {
    struct engine *e = all.engine;
    struct ended_subject subject = {.engine = e,
                                    .hash = part->errors.hashes[0],
                                    .quotes_values = w->alerts->items[i].quotes_values,
                                    .name.max = SIZE_MAX};
    find_subject(w, e, part->objective_kind, now, &subject);
    struct buf summary = {.max = SIZE_MAX};
    buf_add_span(&summary, watch_name(w));
    buf_add_str(&summary,
                is_recovery ? " has recovered from " : " had an incident during its snooze: ");
    buf_add_span(&summary, span_cut_utf8(buf_span(&subject.name), ALERT_TITLE_BYTES_MAX));
    buf_add_str(&summary, "; ");
    add_letters(q->dead_letters, &summary);
    if (subject.hash != 0 && subject.letters < q->dead_letters)
        buf_printf(&summary, ", %" PRIu64 " of them with that error", subject.letters);
    const size_t open = engine_incidents(e, watch_name(w)).count;
    if (open > 0)
        buf_printf(&summary, "; %zu other %s open", open,
                   open == 1 ? "incident is" : "incidents are");
    if (!is_recovery)
        buf_add_str(&summary, ". Next: redrive or discard its letters");
    const struct alert_verdict verdict = {
        .summary = buf_span(&summary),
        .state = is_recovery ? HEALTH_HEALTHY : incident_kind_state(part->objective_kind)};
    write_plain(w, all, q, part, verdict, now, body);
    buf_release(&summary);
    buf_release(&subject.name);
}

void objective_write_closure(const struct watch *w, struct incident_context all,
                             const struct queue_view *q, const struct incident *part, int64_t now,
                             struct buf *body) {
    const struct queue_view deleted = {.name = watch_name(w),
                                       .texts = &(struct policy_texts){.owner = span_str("")}};
    struct buf summary = {.max = SIZE_MAX};
    buf_add_span(&summary, watch_name(w));
    buf_printf(&summary, ": this page is closed without a recovery, because %s",
               q == NULL ? "the queue was deleted"
               : objective_page_state(w, all.engine, part) == PAGE_MERGED
                   ? "an older page continues it"
                   : "the queue's incidents no longer go to this receiver");
    const struct alert_verdict verdict = {.summary = buf_span(&summary), .state = HEALTH_HEALTHY};
    write_plain(w, all, q != NULL ? q : &deleted, part, verdict, now, body);
    buf_release(&summary);
}
