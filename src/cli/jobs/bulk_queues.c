#include "cli/jobs/bulk_queues.h"

#include "base/json_member.h"
#include "base/mem.h"
#include "base/number.h"
#include "cli/ask.h"
#include "cli/jobs/job.h"
#include "cli/jobs/send_check.h"
#include "cli/out.h"
#include "cli/text.h"
#include "model/filter/filter_queue.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The part of the redrive that concerns one queue. */
struct part {
    char *queue;
    struct bulk bulk;
    struct json *plan; /* NULL if nothing matches or the queue is left out */
    struct json *job;  /* NULL if none was started */
};

struct run {
    struct cli *cli;
    struct json **pages; /* replies of GET /groups */
    size_t page_count;
    struct part *parts; /* sorted by queue name */
    size_t part_count;
};

/* -- finding the queues ---------------------------------------------------------------------- */

static void add_part(struct run *run, struct span queue) {
    for (size_t i = 0; i < run->part_count; i++)
        if (span_equal_str(queue, run->parts[i].queue))
            return;
    char *name = mem_alloc(queue.n + 1);
    memcpy(name, queue.p, queue.n);
    run->parts = mem_grow(run->parts, (run->part_count + 1) * sizeof *run->parts);
    run->parts[run->part_count++] = (struct part){.queue = name};
}

static int compare_parts(const void *a, const void *b) {
    return strcmp(((const struct part *)a)->queue, ((const struct part *)b)->queue);
}

/* A cause names the queue in which its letters failed, even if a dead-letter queue stores them. */
static int find_queues(struct run *run) {
    struct remote *r = run->cli->remote;
    for (int64_t offset = 0;;) {
        struct json *page;
        remote_begin(r);
        buf_add_str(&r->path, "/groups?sort=first_seen");
        remote_query_number(r, "limit", LIMIT_BATCH);
        remote_query_number(r, "offset", offset);
        int code = remote_take(r, "GET", NULL, &page);
        if (code >= 0)
            return code;
        run->pages = mem_grow(run->pages, (run->page_count + 1) * sizeof(struct json *));
        run->pages[run->page_count++] = page;
        const struct json *groups = json_get(page, "groups");
        size_t count = json_is(groups, JSON_ARRAY) ? json_count(groups) : 0;
        for (size_t i = 0; i < count; i++)
            if (reply_text(json_at(groups, i), "queue").n > 0)
                add_part(run, reply_text(json_at(groups, i), "queue"));
        offset += (int64_t)count;
        if (count == 0 || offset >= reply_number(page, "total", 0))
            break;
    }
    if (run->part_count > 0)
        qsort(run->parts, run->part_count, sizeof *run->parts, compare_parts);
    return -1;
}

/* A job on a dead-letter queue also selects the letters that it stores for other queues. Those belong
 * to the parts of these queues, so the filter excludes them. */
static int set_subject(const struct run *run, struct part *part, const char *filter) {
    struct buf text, term;
    buf_init(&text, TEXT_BYTES_MAX);
    buf_init(&term, TEXT_BYTES_MAX);
    for (size_t p = 0; p < run->page_count; p++) {
        const struct json *groups = json_get(run->pages[p], "groups");
        for (size_t i = 0; json_is(groups, JSON_ARRAY) && i < json_count(groups); i++) {
            /* The cause of a deleted queue belongs to the queue that stores its letters. */
            struct span owner = reply_text(json_at(groups, i), "queue");
            if (!span_equal_str(reply_text(json_at(groups, i), "stored_in"), part->queue) ||
                span_equal_str(owner, part->queue))
                continue;
            buf_clear(&term);
            buf_add_byte(&term, '-');
            filter_add_queue(owner, &term);
            buf_add_byte(&term, ' ');
            if (text.n == 0 || memmem(text.p, text.n, term.p, term.n) == NULL)
                buf_add_span(&text, buf_span(&term));
        }
    }
    buf_printf(&text, text.n > 0 ? "(%s)" : "%s", filter);
    buf_add_byte(&text, '\0');
    int code = subject_set(&part->bulk.subject, run->cli, part->queue, (const char *)text.p);
    buf_release(&text);
    buf_release(&term);
    return code;
}

/* -- planning -------------------------------------------------------------------------------- */

static struct json *take_reply(struct remote *r) {
    struct json *reply = r->reply;
    r->reply = NULL;
    return reply;
}

/* Leaves out, with an error message, a queue that is forbidden or was deleted. Any other error ends
 * the run before a job has started. */
static int plan_all(struct run *run, struct bulk common) {
    struct remote *r = run->cli->remote;
    int left_out = -1;
    bool has_match = false;
    for (size_t i = 0; i < run->part_count; i++) {
        struct part *part = &run->parts[i];
        part->bulk = common;
        int code = set_subject(run, part, subject_filter(&common.subject));
        if (code >= 0)
            return code;
        bulk_begin_request(&part->bulk, r, true);
        bulk_fetch_plan(r);
        code = subject_check(&part->bulk.subject, r, part->queue);
        if (r->status == 403 || r->status == 404) {
            cli_note(run->cli, "warning: %s is left out", part->queue);
            left_out = code;
            continue;
        }
        if (code < 0)
            code = bulk_require_exact(run->cli, r->reply);
        if (code >= 0)
            return code;
        /* The first plan sets the cutoff for all. */
        part->bulk.fence = common.fence = reply_number(r->reply, "fence", common.fence);
        part->bulk.ages_from_ms = common.ages_from_ms =
            reply_number(r->reply, "ages_from_ms", common.ages_from_ms);
        if (!common.is_sure)
            part->bulk.count_max = reply_number(r->reply, "max_count", OPTION_NOT_GIVEN);
        if (job_number(r->reply, "selected") > 0) {
            part->plan = take_reply(r);
            has_match = true;
        }
    }
    if (has_match)
        return -1;
    if (left_out >= 0)
        return left_out;
    cli_error(run->cli, "no dead letter matches in any queue");
    return CLI_NOT_FOUND;
}

static bool has_letters_to_send(const struct part *part) {
    return part->plan != NULL && plan_selects_letters(part->plan);
}

/* -1 if any queue has letters to send. */
static int check_plans(const struct run *run, bool is_dry_run) {
    int code = CLI_DONE;
    for (const struct part *p = run->parts; p < run->parts + run->part_count; p++) {
        const int own = p->plan != NULL ? plan_skip_code(p->plan, is_dry_run) : CLI_DONE;
        if (own < 0)
            return -1;
        if (own != CLI_DONE && code != CLI_PARTLY)
            code = own;
    }
    cli_error(run->cli, "all matches would be skipped");
    return code;
}

static int print_plans(const struct run *run) {
    const bool is_table = dry_run_prints_table(run->cli);
    struct out out;
    out_begin(&out, run->cli, true, NULL, 0);
    for (const struct part *p = run->parts; p < run->parts + run->part_count; p++) {
        if (p->plan != NULL && is_table)
            bulk_show_plan(&p->bulk, run->cli, p->plan, &(struct warnings){.n = 0});
        else if (p->plan != NULL)
            out_item(&out, p->plan);
    }
    const int code = check_plans(run, true);
    return out_finish(&out, code < 0 ? CLI_DONE : code);
}

static int confirm(const struct run *run, const struct bulk *b) {
    uint64_t letters = 0;
    size_t queues = 0;
    for (size_t i = 0; i < run->part_count; i++) {
        const struct part *part = &run->parts[i];
        if (part->plan == NULL)
            continue;
        if (!b->is_sure || (!run->cli->quiet && b->progress == NULL))
            bulk_show_plan(&part->bulk, run->cli, part->plan, &(struct warnings){.n = 0});
        letters += job_number(part->plan, "remaining");
        queues += has_letters_to_send(part);
    }
    const int code = check_plans(run, false);
    if (code >= 0 || b->is_sure)
        return code;
    char question[160];
    (void)snprintf(question, sizeof question, "%s %s letter%s of %zu queue%s?", b->verb,
                   number_grouped(letters).text, letters == 1 ? "" : "s", queues,
                   queues == 1 ? "" : "s, each queue with its own sample and rate");
    return ask_yes(run->cli, question);
}

/* -- running --------------------------------------------------------------------------------- */

/* Tries every queue, even after a failure. Returns CLI_DONE, CLI_PARTLY, or the exit code of the last
 * failure if no job started. */
static int start_all(struct run *run) {
    struct remote *r = run->cli->remote;
    int failure = -1;
    bool has_job = false;
    for (size_t i = 0; i < run->part_count; i++) {
        struct part *part = &run->parts[i];
        if (!has_letters_to_send(part))
            continue;
        bulk_begin_request(&part->bulk, r, false);
        int code = remote_take(r, "POST", part->queue, &part->job);
        if (code >= 0) {
            failure = code;
            continue;
        }
        has_job = true;
        if (part->bulk.progress == NULL)
            cli_note(run->cli, "started job %" PRIu64 " for %s", job_number(part->job, "id"),
                     part->queue);
    }
    if (failure < 0)
        return CLI_DONE;
    cli_error(run->cli, "not every job was started; nixie jobs lists those that were");
    return has_job ? CLI_PARTLY : failure;
}

/* Replaces part->job with its final state. Returns -1 or the exit code. */
static int wait_for_job(const struct run *run, struct part *part) {
    struct remote *r = run->cli->remote;
    struct progress progress;
    remote_begin(r);
    r->reply = part->job;
    progress_begin(&progress, r, part->bulk.progress);
    int code = progress_end(&progress, progress_wait(&progress));
    part->job = take_reply(r);
    return code;
}

/* The jobs run concurrently, and are watched one after another. */
static int report_all(struct run *run, const struct bulk *b, int code) {
    struct out out;
    out_begin(&out, run->cli, true, NULL, 0);
    for (size_t i = 0; i < run->part_count; i++) {
        struct part *part = &run->parts[i];
        if (part->job == NULL) {
            if (part->plan != NULL && !b->is_not_waiting)
                code = CLI_PARTLY;
            continue;
        }
        if (!b->is_not_waiting) {
            int failure = wait_for_job(run, part);
            if (failure >= 0)
                return out_finish(&out, failure);
            if (job_exit_code(part->job) != CLI_DONE)
                code = CLI_PARTLY;
        }
        if (b->is_not_waiting &&
            send_check_predicts_refusal(part->plan, member_is_true(part->plan, "force")))
            code = send_check_report_refusal(run->cli, part->queue);
        if (run->cli->format == FORMAT_TABLE)
            job_print_counts(part->job);
        else
            out_item(&out, part->job);
        (void)fflush(stdout);
    }
    return out_finish(&out, code);
}

static int start_and_report(struct run *run, const struct bulk *b) {
    int code = start_all(run);
    return code == CLI_DONE || code == CLI_PARTLY ? report_all(run, b, code) : code;
}

int bulk_queues_run(const struct bulk *b, struct cli *cli) {
    struct run run = {.cli = cli};
    int code = find_queues(&run);
    if (code < 0)
        code = plan_all(&run, *b);
    if (code < 0)
        code = b->is_dry_run ? print_plans(&run) : confirm(&run, b);
    if (code < 0)
        code = start_and_report(&run, b);
    for (size_t i = 0; i < run.part_count; i++) {
        subject_release(&run.parts[i].bulk.subject);
        json_free(run.parts[i].plan);
        json_free(run.parts[i].job);
        free(run.parts[i].queue);
    }
    for (size_t i = 0; i < run.page_count; i++)
        json_free(run.pages[i]);
    free(run.parts);
    free(run.pages);
    return code;
}
