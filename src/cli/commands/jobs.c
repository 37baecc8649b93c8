/* nixie jobs: the list, one job, its changes, watching it. */
#include "cli/commands/commands.h"
#include "cli/jobs/job.h"
#include "cli/jobs/progress.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/remote.h"
#include "cli/text.h"
#include "cli/when.h"

#include <stdio.h>

/* -- the list -------------------------------------------------------------------------------- */

enum { PAGE = 100 };

static void add_good(struct out *o, const struct json *job) {
    const unsigned long long unverified = job_locally_unverified(job);
    char text[64];
    if (json_get(job, "outbound") != NULL) {
        (void)snprintf(text, sizeof text, "%llu %s",
                       (unsigned long long)job_number(job, "not_returned"), job_done_words(job));
    } else if (unverified > 0) {
        (void)snprintf(text, sizeof text, "%llu, %llu unverified",
                       (unsigned long long)job_number(job, "succeeded"), unverified);
    } else {
        out_cell_member(o, job, job_done_member(job));
        return;
    }
    out_cell(o, span_str(text));
}

/* One that stopped by itself waits for somebody. */
static enum colour colour_of_state(struct span text) {
    return span_equal_str(text, job_state_name(JOB_STOPPED)) ? COLOUR_BAD : COLOUR_NONE;
}

static void add_state(struct out *o, const struct json *job) {
    struct span state = reply_text(job, "state");
    char text[48];
    (void)snprintf(text, sizeof text, "%.*s%s", state.n < 24 ? (int)state.n : 24,
                   (const char *)state.p, job_lacks_worker(job) ? " (no worker)" : "");
    out_cell(o, span_str(text));
}

static const struct column columns[] = {
    {.title = "ID", .member = "id", .is_right = true},
    {.title = "KIND", .member = "kind", .spare = 1},
    {.title = "STATE", .cell = add_state, .colour = colour_of_state},
    {.title = "SELECTED", .member = "selected", .is_right = true},
    {.title = "OK", .cell = add_good, .is_right = true},
    {.title = "DIED", .member = "died_again", .is_right = true},
    {.title = "OPEN", .member = "open", .is_right = true, .spare = 3},
    {.title = "SKIPPED", .member = "skipped", .is_right = true, .spare = 4},
    {.title = "LEFT", .member = "remaining", .is_right = true, .spare = 2},
    {.title = "QUEUE", .member = "queue", .is_name = true},
    {.title = "FILTER", .member = "filter", .width_max = 80},
};

/* Jobs of one route, the newest first. Ids are unique over all kinds. */
struct source {
    const char *name; /* "redrives": of the route, and of the array in its reply */
    struct json *page;
    size_t next; /* in the page */
    uint64_t before;
    bool is_last; /* no page comes after this one */
};

static const struct json *jobs_of(const struct source *s) {
    const struct json *jobs = json_get(s->page, s->name);
    return json_is(jobs, JSON_ARRAY) ? jobs : NULL;
}

/* The job that comes next, or NULL. */
static const struct json *source_head(const struct source *s) {
    return s->next < json_count(jobs_of(s)) ? json_at(jobs_of(s), s->next) : NULL;
}

/* Makes sure that source_head has the next one, when there is one. */
static int source_fill(struct remote *r, struct source *s) {
    if (source_head(s) != NULL || s->is_last)
        return -1;
    remote_begin(r);
    buf_printf(&r->path, "/%s?limit=%d", s->name, PAGE);
    if (s->before > 0)
        remote_query_number(r, "before", (int64_t)s->before);
    json_free(s->page);
    s->page = NULL;
    s->next = 0;
    int code = remote_take(r, "GET", NULL, &s->page);
    if (code >= 0)
        return code;
    size_t n = json_count(jobs_of(s));
    uint64_t last = n > 0 ? job_number(json_at(jobs_of(s), n - 1), "id") : 0;
    if (n > 0 && (last == 0 || (s->before > 0 && last >= s->before))) {
        cli_error(r->cli, "the server's list of jobs does not advance");
        return CLI_FAILED;
    }
    s->before = last;
    s->is_last = n < PAGE;
    return -1;
}

/* Of two sources, the one with the newest job; NULL at the end. */
static struct source *newest(struct source sources[static 2]) {
    const struct json *a = source_head(&sources[0]), *b = source_head(&sources[1]);
    if (a == NULL && b == NULL)
        return NULL;
    return &sources[b == NULL || (a != NULL && job_number(a, "id") > job_number(b, "id")) ? 0 : 1];
}

static int list(struct remote *r, int64_t limit) {
    struct source sources[2] = {{.name = "redrives"}, {.name = "discards"}}, *from = sources;
    struct out o;
    int code = -1;
    out_begin(&o, r->cli, true, OUT_COLUMNS(columns));
    while (code < 0 && from != NULL) {
        code = source_fill(r, &sources[0]);
        if (code < 0)
            code = source_fill(r, &sources[1]);
        from = code < 0 ? newest(sources) : NULL;
        if (from == NULL || o.items == (uint64_t)limit)
            break;
        out_item(&o, source_head(from));
        from->next++;
    }
    bool has_more = code < 0 && from != NULL && r->cli->format == FORMAT_TABLE;
    if (code < 0 && o.items == 0)
        cli_note(r->cli, "there are no jobs yet");
    code = out_finish_list(&o, code);
    if (has_more)
        cli_note(r->cli, "there are older ones: --limit %lld", (long long)limit * 10);
    json_free(sources[0].page);
    json_free(sources[1].page);
    return code;
}

/* -- one ------------------------------------------------------------------------------------- */

static void print_fact(const struct json *job, const char *name) {
    struct span value = reply_text(job, name);
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    if (when_is_name(name))
        when_add(value, &text);
    else
        buf_add_span(&text, value);
    if (text.n > 0)
        out_fact(name, buf_span(&text));
    buf_release(&text);
}

static void print_pace(const struct json *job) {
    const struct json *rate = json_get(job, "rate"), *stop_if = json_get(job, "stop_if");
    char text[64] = "unlimited";
    if (json_is(rate, JSON_INTEGER) || json_is(rate, JSON_REAL))
        (void)snprintf(text, sizeof text, "%g per second", json_number(rate));
    out_fact("rate", span_str(text));
    (void)snprintf(text, sizeof text, "%llu", (unsigned long long)job_number(job, "sample"));
    out_fact("sample", span_str(text));
    if (json_is(stop_if, JSON_INTEGER) || json_is(stop_if, JSON_REAL))
        (void)snprintf(text, sizeof text, "more than %g%% died again", json_number(stop_if) * 100);
    else
        (void)snprintf(text, sizeof text, "never");
    out_fact("stop if", span_str(text));
}

static void print_page(const struct json *job) {
    const struct json *warnings = json_get(job, "warnings");
    job_print_counts(job);
    print_fact(job, "name");
    print_fact(job, "filter");
    print_fact(job, "why");
    if (job_is_redrive(job))
        print_pace(job);
    print_fact(job, "actor");
    print_fact(job, "reason");
    print_fact(job, "created_at");
    print_fact(job, "changed_at");
    print_fact(job, "ended_at");
    if (reply_text(job, "ended_at").n > 0)
        return; /* there is nothing to be warned of any more */
    for (size_t i = 0; json_is(warnings, JSON_ARRAY) && i < json_count(warnings); i++)
        out_fact("warning", reply_text(json_at(warnings, i), "message"));
}

static int print(const struct cli *cli, const struct json *job) {
    if (cli->format != FORMAT_TABLE)
        return out_only(cli, job);
    print_page(job);
    int code = out_check(cli, CLI_DONE);
    job_advise(cli, job);
    return code;
}

struct change {
    bool pauses, resumes, cancels;
    const char *rate, *stop_if, *reason;
};

static bool changes_anything(const struct change *c) {
    return c->pauses || c->resumes || c->cancels || c->rate != NULL || c->stop_if != NULL;
}

static int change(struct remote *r, int64_t id, const char *route, const struct change *c) {
    struct json_writer w;
    char what[40];
    remote_begin(r);
    buf_printf(&r->path, "/%s/%lld", route, (long long)id);
    json_writer_init(&w, &r->body);
    json_begin(&w, '{');
    body_put_text(&w, "state",
                  c->pauses    ? job_state_name(JOB_PAUSED)
                  : c->resumes ? job_state_name(JOB_RUNNING)
                  : c->cancels ? job_state_name(JOB_CANCELLED)
                               : NULL);
    job_put_rate(&w, c->rate);
    job_put_stop_if(&w, c->stop_if);
    body_put_text(&w, "reason", c->reason);
    json_end(&w, '}');
    remote_run(r, "PATCH", 0);
    (void)snprintf(what, sizeof what, "job %lld", (long long)id);
    return remote_check(r, what);
}

static int undo(struct remote *r, int64_t id, const char *reason) {
    struct json_writer w;
    char what[40];
    remote_begin(r);
    buf_printf(&r->path, "/discards/%lld/undo", (long long)id);
    json_writer_init(&w, &r->body);
    json_begin(&w, '{');
    body_put_text(&w, "reason", reason);
    json_end(&w, '}');
    remote_run(r, "POST", 0);
    (void)snprintf(what, sizeof what, "discard %lld", (long long)id);
    int code = remote_check(r, what);
    if (code >= 0)
        return code;
    if (r->cli->format != FORMAT_TABLE) {
        out_document(r->cli, r->reply);
    } else {
        (void)snprintf(what, sizeof what, "%lld",
                       (long long)reply_number(r->reply, "undiscarded", 0));
        out_fact("dead again", span_str(what));
    }
    return out_check(r->cli, CLI_DONE);
}

/* -1 when r's reply is the job; its route in *ret_route. */
static int find(struct remote *r, int64_t id, const char **ret_route) {
    static const char *const routes[] = {"redrives", "discards"};
    for (size_t i = 0; i < 2; i++) {
        remote_begin(r);
        buf_printf(&r->path, "/%s/%lld", routes[i], (long long)id);
        remote_run(r, "GET", 0);
        *ret_route = routes[i];
        if (r->status != 404)
            break;
    }
    char what[40];
    (void)snprintf(what, sizeof what, "job %lld", (long long)id);
    return remote_check(r, what);
}

static int watch(struct remote *r, const char *format) {
    struct progress progress;
    progress_begin(&progress, r, format);
    return progress_end(&progress, progress_follow(&progress));
}

/* -- the command ----------------------------------------------------------------------------- */

struct jobs {
    int64_t id, limit;
    struct change change;
    bool watches, undoes;
    const char *progress;
};

static int check(const struct cli *cli, const struct jobs *j, bool has_id) {
    const struct change *c = &j->change;
    if (!has_id && (changes_anything(c) || j->watches || j->undoes))
        return cli_usage_error(cli, "which job?");
    if (c->pauses + c->resumes + c->cancels > 1)
        return cli_usage_error(cli, "--pause, --resume or --cancel: only one of them");
    if (j->undoes && (changes_anything(c) || j->watches))
        return cli_usage_error(cli, "--undo can only be combined with --reason");
    if (c->reason != NULL && !changes_anything(c) && !j->undoes)
        return cli_usage_error(cli, "--reason requires an option that changes the job");
    if (j->progress != NULL && !j->watches)
        return cli_usage_error(cli, "--progress requires --watch");
    int code = job_check_rate(cli, c->rate);
    return code < 0 ? job_check_stop_if(cli, c->stop_if) : code;
}

static int run(struct cli *cli, const struct jobs *j, bool has_id) {
    struct remote *r = cli->remote;
    const char *route = NULL;
    if (j->undoes)
        return undo(r, j->id, j->change.reason);
    int code = has_id ? find(r, j->id, &route) : list(r, j->limit);
    if (code < 0 && changes_anything(&j->change))
        code = change(r, j->id, route, &j->change);
    if (code < 0)
        code = j->watches ? watch(r, j->progress) : print(cli, r->reply);
    return code;
}

static struct jobs given = {.limit = 20};

static const struct option_spec options[] = {
    {.name = "watch",
     .letter = 'w',
     .flag = &given.watches,
     .help = "follow the job until it ends; its result is the exit status"},
    {.name = "pause", .flag = &given.change.pauses, .help = "pause the job"},
    {.name = "resume",
     .flag = &given.change.resumes,
     .help = "resume a paused or automatically stopped job"},
    {.name = "cancel",
     .flag = &given.change.cancels,
     .help = "cancel the job; the remaining dead letters are unaffected"},
    {.name = "undo",
     .flag = &given.undoes,
     .help = "restore the dead letters that a finished job discarded in the last 24 hours"},
    {.name = "rate",
     .value = "N",
     .text = &given.change.rate,
     .help = "change the rate limit to N messages per second, or none"},
    {.name = "stop-if",
     .value = "P",
     .text = &given.change.stop_if,
     .help = "stop if more than P (such as 5%) are dead-lettered again, or never"},
    OPTION_REASON(&given.change.reason),
    {.name = "limit",
     .letter = 'n',
     .value = "N",
     .number = &given.limit,
     .min = 1,
     .max = 100000,
     .help = "list the newest N jobs (default 20)"},
    PROGRESS_OPTION(&given.progress,
                    "with --watch: print JSON progress to standard error every second"),
    OPTION_END,
};

static int run_jobs(struct cli *cli, char **args) {
    bool has_id = args[0] != NULL;
    if (has_id && text_number(span_str(args[0]), 1, UINT32_MAX, &given.id) != OK)
        return cli_usage_error(cli, "%s: not the id of a job (a whole number, 1 or more)", args[0]);
    int code = check(cli, &given, has_id);
    return code < 0 ? run(cli, &given, has_id) : code;
}

const struct command jobs_command = {
    .name = "jobs",
    .summary = "List, watch, pause, resume or cancel bulk jobs",
    .usage = "[ID [--watch] [--pause | --resume | --cancel | --undo] [options]]",
    .help =
        "Ctrl-C stops watching but does not stop the job. With --watch, the exit status is 0 if all messages\n"
        "have proof of success or were discarded, and 3 otherwise or if the job stopped automatically.\n",
    .examples = "  nixie jobs\n"
                "  nixie jobs 7 --watch\n"
                "  nixie jobs 7 --rate 10 --reason 'the provider is slow'\n",
    .args_max = 1,
    .options = options,
    .run = run_jobs,
};
