#include "api/dead_letters/job_plan.h"

#include "api/access.h"
#include "api/dead_letters/job_view.h"
#include "api/parts.h"
#include "api/sources/send_check.h"
#include "api/view.h"
#include "api/work.h"
#include "base/kept.h"

#include "base/mem.h"
#include "engine/ambiguous.h"
#include "engine/masking.h"
#include "engine/schemas.h"
#include "model/content/edit.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct planning {
    struct work work; /* first */
    struct job_body body;
    struct json *json; /* that the body was read from */
    struct kept queue;
    size_t actor_bytes;
    uint8_t actor[LIMIT_ACTOR];
    struct job_plan *plan;
    struct job_outlook outlook;
    bool is_counted;
    struct send_check check;
    struct job_plan *duplicates; /* while they are being counted */
    struct buf duplicates_filter;
    bool has_sought_ambiguous;
    uint64_t ambiguous_count;
};

static void put_side(struct engine *e, const char *name, struct message_view m,
                     struct json_writer *w) {
    engine_mask(e, &m);
    engine_unwrap(e, &m);
    json_name(w, name);
    json_begin(w, '{');
    json_name(w, "headers");
    if (m.headers.n > 0)
        json_put_raw(w, m.headers);
    else
        json_put_null(w);
    view_payload(w, m.payload);
    if (m.decoded != NULL)
        view_decoded(w, m.decoded);
    json_end(w, '}');
}

void view_before_and_after(struct engine *e, const struct message_view *letter,
                           const struct edited_content *content, struct json_writer *w) {
    struct message_view before = *letter;
    engine_decode(e, &before);
    put_side(e, "before", before, w);
    if (content != NULL)
        put_side(e, "after", engine_edited_view(e, letter, content), w);
}

static void put_preview(const struct planning *p, const struct message_view *m,
                        struct json_writer *w) {
    const struct service *s = p->work.api->service;
    const struct content_edit edit = {.patch = p->body.job.patch};
    struct edited_content content;
    edited_content_init(&content, m, s->limits.payload_bytes_most);
    enum err e = engine_edit_content(s->engine, m, &edit, &content);
    json_begin(w, '{');
    view_number(w, "id", m->id);
    view_before_and_after(s->engine, m, e == OK ? &content : NULL, w);
    if (e != OK)
        view_str(w, "error", content.error);
    json_end(w, '}');
    edited_content_release(&content);
}

/* Those that went while the rest was looked at are left out. */
static void put_examples(struct planning *p, const struct job_outlook *outlook,
                         struct json_writer *w) {
    struct api *api = p->work.api;
    bool is_patched = p->body.job.patch.n > 0;
    json_name(w, "examples");
    json_begin(w, '[');
    const size_t bytes_max = work_page_bytes(&p->work, LIMIT_REPLY);
    for (size_t i = 0; i < outlook->n && w->out->n + parts_bytes(api) <= bytes_max; i++) {
        struct message_view m;
        enum err e = is_patched ? engine_letter(api->service->engine, outlook->ids[i], &m)
                                : parts_message(api, &p->work.principal, (struct span){0},
                                                outlook->ids[i], VIEW_DECODED, &m);
        if (e == OK && is_patched)
            put_preview(p, &m, w);
        else if (e == OK)
            view_message(&m, 0, p->work.now, w);
    }
    json_end(w, ']');
}

/* Plans the same job for only the possible duplicates. */
static void begin_duplicates(struct planning *p, struct engine *e) {
    struct job_new job = p->body.job;
    struct buf text = {.max = SIZE_MAX};
    if (job.filter.n > 0)
        buf_printf(&text, "(%.*s) ", (int)job.filter.n, (const char *)job.filter.p);
    buf_add_str(&text, "possible_duplicate:yes");
    p->duplicates_filter = text;
    job.filter = buf_span(&text);
    job.has_fence = true;
    job.fence = p->outlook.job.fence;
    struct filter *f = filter_parse(job.filter, FILTER_LETTERS, p->outlook.job.ages_from,
                                    &(struct filter_error){0});
    if (f && engine_job_plan_begin(e, p->work.now, &job, &p->duplicates) != OK)
        p->duplicates = NULL;
    filter_free(f);
}

/* False while it is counting. */
static bool count_duplicates(struct planning *p, struct engine *e) {
    struct job_outlook found;
    if (p->duplicates == NULL)
        return true;
    if (!engine_job_plan_step(e, p->work.now, p->duplicates, &found))
        return false;
    p->check.possible_duplicates = found.job.counts.remaining;
    engine_job_plan_end(p->duplicates);
    p->duplicates = NULL;
    return true;
}

static void put_related(const struct job_outlook *outlook, struct json_writer *w) {
    if (outlook->job.kind == JOB_REDRIVE) {
        json_name(w, "destinations");
        json_begin(w, '[');
        for (size_t i = 0; i < outlook->destination_count; i++)
            json_put_string(w, outlook->destinations[i]);
        json_end(w, ']');
    }
    if (outlook->other_job_count > 0) {
        json_name(w, "other_jobs");
        json_begin(w, '[');
        for (size_t i = 0; i < outlook->other_job_count; i++)
            json_put_u64(w, outlook->other_jobs[i]);
        json_end(w, ']');
    }
}

/* A job compares `max_count` with its selection, and skips these letters only when their turn comes. */
static uint64_t count_after_selection(const struct job_view *plan) {
    const struct job_counts *c = &plan->counts;
    return c->remaining + c->skipped[SKIP_HOMELESS] + c->skipped[SKIP_TOO_LARGE] +
           c->skipped[SKIP_UNPATCHABLE] + (plan->to.n == 0 ? c->skipped[SKIP_NO_ORIGIN] : 0);
}

/* False while a letter is being prefetched. */
static bool count_ambiguous(struct planning *p, struct engine *e) {
    if (p->has_sought_ambiguous || p->body.job.kind == JOB_CANCEL || p->body.job.queue.n == 0)
        return true;
    struct ambiguous_letters all;
    if (!engine_ambiguous_letters(e, p->body.job.queue, &all))
        return false;
    for (size_t i = 0; i < all.count; i++)
        if (queue_patterns_match(work_queues(&p->work), all.items[i].queue))
            p->ambiguous_count += all.items[i].count;
    p->has_sought_ambiguous = true;
    return true;
}

static bool go_on(struct work *work) {
    struct planning *p = (struct planning *)work;
    struct service *s = work->api->service;
    if (!count_ambiguous(p, s->engine))
        return false;
    if (!p->is_counted) {
        p->is_counted = engine_job_plan_step(s->engine, work->now, p->plan, &p->outlook);
        work->looked_at = p->outlook.looked_at;
        work->matched = p->outlook.job.counts.selected;
        if (!p->is_counted)
            return false;
        send_check_begin(&p->check, s, kept(&p->queue), p->outlook.targets);
        if (p->check.can_have_duplicates)
            begin_duplicates(p, s->engine);
    }
    if (!count_duplicates(p, s->engine) || !send_check_poll(&p->check, &p->outlook.job.warnings))
        return false;
    if (p->check.reply.round_ms > 0)
        p->outlook.job.round_ms = p->check.reply.round_ms;
    p->outlook.job.first_round_ms = p->check.reply.first_round_ms;
    struct job_outlook outlook = p->outlook;
    struct job_ambiguity *ambiguity = &outlook.job.warnings.ambiguity;
    struct span others[LETTER_CANDIDATES_MAX];
    ambiguity->other_count =
        permitted_queues(work_queues(work), ambiguity->others, ambiguity->other_count, others);
    ambiguity->others = others;
    assert(job_counts_hold(&outlook.job.counts));
    struct json_writer w;
    json_writer_init(&w, work->reply.body);
    json_begin(&w, '{');
    view_flag(&w, "dry_run", true);
    view_flag(&w, "complete", true);
    view_number(&w, "max_count", count_after_selection(&outlook.job));
    view_job(&outlook.job, SHOWN_PLAN, &w);
    put_related(&outlook, &w);
    if (p->ambiguous_count > 0)
        view_number(&w, "ambiguous_count", p->ambiguous_count);
    if (outlook.targets)
        send_check_write(&p->check, &w);
    const struct return_time observed = p->check.reply.return_time;
    if (observed.ms > 0) {
        view_number(&w, "observe_seconds", (uint64_t)(observed.ms + 500) / 1000);
        char note[200];
        snprintf(
            note, sizeof note,
            "based on %s; nixie source add --observe or nixie redrive --observe sets this time",
            observed.basis);
        view_str(&w, "observe_note", note);
    }
    put_examples(p, &outlook, &w);
    json_end(&w, '}');
    return true;
}

static void release(struct work *work) {
    struct planning *p = (struct planning *)work;
    send_check_release(&p->check);
    engine_job_plan_end(p->duplicates);
    buf_release(&p->duplicates_filter);
    engine_job_plan_end(p->plan);
    job_body_release(&p->body);
    json_free(p->json);
    free(p);
}

void job_plan_reply(struct call *c, struct job_body *body) {
    struct planning *p = mem_alloc(sizeof *p);
    p->work.step = go_on;
    p->work.release = release;
    p->work.is_scan = true;
    p->body = *body;
    p->json = call_take_body(c);
    job_body_init(body);

    /* What the request's own text holds. */
    struct job_new *job = &p->body.job;
    keep(&p->queue, job->queue);
    job->queue = kept(&p->queue);
    p->actor_bytes = job->act.actor.n;
    memcpy(p->actor, job->act.actor.p, p->actor_bytes);
    job->act.actor = span_of(p->actor, p->actor_bytes);
    job->idempotency_key = span_of(NULL, 0);

    enum err e = engine_job_check(call_engine(c), c->now, job);
    if (e == OK)
        e = engine_job_plan_begin(call_engine(c), c->now, job, &p->plan);
    if (e == OK) {
        engine_job_plan_use_scan(p->plan, work_scan(&p->work));
        work_begin(c, &p->work);
    } else {
        reply_error(&c->reply, e);
        release(&p->work);
    }
}
