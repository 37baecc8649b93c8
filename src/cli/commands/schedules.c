/* nixie schedules. */
#include "cli/commands/commands.h"
#include "cli/input.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/remote.h"
#include "cli/text.h"

#include "base/json_member.h"
#include "model/schedule/definition.h"
#include "model/schedule/runs.h"

static bool pauses, resumes, runs;
static const char *reason;

static const struct option_spec options[] = {
    {.name = "pause", .flag = &pauses, .help = "enqueue no runs until the schedule is resumed"},
    {.name = "resume", .flag = &resumes, .help = "continue with the next due time"},
    {.name = "run", .flag = &runs, .help = "enqueue an additional run now"},
    OPTION_REASON(&reason),
    OPTION_END,
};

/* -- the table --------------------------------------------------------------------------------- */

/* "2027-03-27 02:30, 03-28 03:00, 14:30": a time omits the year or the date of the one before it. */
static void cell_next(struct out *o, const struct json *schedule) {
    enum { YEAR_BYTES = 5, DATE_BYTES = 11, MINUTE_BYTES = 16 };
    const struct json *times = member_array(schedule, "next");
    struct buf text = {.max = SIZE_MAX};
    const uint8_t *previous = NULL;
    for (size_t i = 0; i < json_count(times); i++) {
        const struct span local = reply_text(json_at(times, i), "local");
        if (local.n < MINUTE_BYTES)
            continue;
        size_t omitted = 0;
        if (previous != NULL && memcmp(previous, local.p, YEAR_BYTES) == 0)
            omitted = memcmp(previous, local.p, DATE_BYTES) == 0 ? DATE_BYTES : YEAR_BYTES;
        buf_add_str(&text, previous != NULL ? ", " : "");
        buf_add(&text, local.p + omitted, MINUTE_BYTES - omitted);
        previous = local.p;
    }
    if (text.n == 0)
        buf_add_str(&text, member_is_true(schedule, "paused") ? "paused" : "-");
    out_cell(o, buf_span(&text));
    buf_release(&text);
}

/* "dead", or "dead, now pending". */
static void cell_outcome(struct out *o, const struct json *schedule) {
    const struct json *latest = json_get(schedule, "last_run"),
                      *finished = json_get(schedule, "last_finished_run");
    struct buf text = {.max = SIZE_MAX};
    buf_add_span(&text, reply_text(finished, "outcome"));
    if (reply_number(latest, "id", 0) != reply_number(finished, "id", 0)) {
        buf_add_str(&text, text.n > 0 ? ", now " : "");
        buf_add_span(&text, reply_text(latest, "outcome"));
    }
    out_cell(o, text.n > 0 ? buf_span(&text) : span_str("-"));
    buf_release(&text);
}

static const struct column columns[] = {
    {.title = "QUEUE", .member = "queue", .is_name = true},
    {.title = "SCHEDULE", .member = "name"},
    {.title = "CRON", .member = "cron", .width_max = 30, .spare = 3},
    {.title = "OUTCOME", .cell = cell_outcome},
    {.title = "LAST ID", .member = "last_run.id", .is_right = true, .spare = 2},
    {.title = "MISSED", .member = "missed", .is_right = true},
    {.title = "SKIPPED", .member = "skipped", .is_right = true, .spare = 1},
    {.title = "TIME ZONE", .member = "time_zone"},
    {.title = "NEXT TIMES", .cell = cell_next},
};

/* -- requests ---------------------------------------------------------------------------------- */

static bool is_selected(const struct json *schedule, const char *name) {
    return name == NULL || span_equal_str(reply_text(schedule, "name"), name);
}

static void print_page(struct out *o, const struct json *schedules, const char *name) {
    for (size_t i = 0; i < json_count(schedules); i++)
        if (is_selected(json_at(schedules, i), name))
            out_item(o, json_at(schedules, i));
    out_flush(o);
    struct buf line = {.max = SIZE_MAX};
    for (size_t i = 0; o->cli->format == FORMAT_TABLE && i < json_count(schedules); i++) {
        const struct json *schedule = json_at(schedules, i);
        if (!is_selected(schedule, name) || reply_text(schedule, "problem").n == 0)
            continue;
        buf_clear(&line);
        buf_add_span(&line, reply_text(schedule, "queue"));
        buf_add_str(&line, ": ");
        buf_add_span(&line, reply_text(schedule, "problem"));
        out_line(buf_span(&line));
    }
    buf_release(&line);
}

static int list_all(struct remote *r) {
    struct out o;
    out_begin(&o, r->cli, true, OUT_COLUMNS(columns));
    char after[LIMIT_QUEUE_NAME + 1] = "";
    do {
        remote_begin(r);
        buf_add_str(&r->path, "/schedules");
        remote_query(r, "after", after[0] != '\0' ? after : NULL);
        const int code = remote_call(r, "GET", NULL);
        if (code >= 0)
            return out_finish_list(&o, code);
        print_page(&o, member_array(r->reply, "schedules"), NULL);
        const struct span next = reply_text(r->reply, "next");
        snprintf(after, sizeof after, "%s", next.n > 0 ? (const char *)next.p : "");
    } while (after[0] != '\0');
    return out_finish(&o, CLI_DONE);
}

static int list_queue(struct remote *r, const char *queue, const char *name) {
    remote_begin_queue(r, queue);
    buf_add_str(&r->path, "/schedules");
    const int code = remote_call(r, "GET", queue);
    if (code >= 0)
        return code;
    const struct json *schedules = member_array(r->reply, "schedules");
    if (name != NULL && schedules_find(schedules, span_str(name)) == NULL) {
        cli_error(r->cli, "the queue's policy has no schedule of that name");
        return remote_exit_code(404);
    }
    struct out o;
    out_begin(&o, r->cli, name == NULL, OUT_COLUMNS(columns));
    print_page(&o, schedules, name);
    return out_finish(&o, CLI_DONE);
}

static int act(struct remote *r, const char *queue, const char *name) {
    int code = input_check_text(r->cli, "the schedule's name", name, SCHEDULE_NAME_MAX);
    if (code >= 0)
        return code;
    remote_begin_queue(r, queue);
    buf_add_str(&r->path, "/schedules/");
    text_add_segment(name, &r->path);
    buf_add_str(&r->path, pauses ? "/pause" : resumes ? "/resume" : "/run");
    struct json_writer w;
    json_writer_init(&w, &r->body);
    json_begin(&w, '{');
    body_put_text(&w, "reason", reason);
    json_end(&w, '}');
    code = remote_call(r, "POST", queue);
    return code >= 0 ? code : out_one(r->cli, OUT_COLUMNS(columns), r->reply);
}

static int run_schedules(struct cli *cli, char **args) {
    const char *queue = args[0], *name = queue != NULL ? args[1] : NULL;
    const int actions = pauses + resumes + runs;
    if (actions > 1)
        return cli_usage_error(cli, "--pause, --resume and --run exclude each other");
    if (actions == 0 && reason != NULL)
        return cli_usage_error(cli, "--reason needs --pause, --resume or --run");
    if (actions == 0)
        return queue != NULL ? list_queue(cli->remote, queue, name) : list_all(cli->remote);
    if (name == NULL || name[0] == '\0')
        return cli_usage_error(cli, "--pause, --resume and --run need a queue and a schedule");
    return act(cli->remote, queue, name);
}

const struct command schedules_command = {
    .name = "schedules",
    .summary = "List, pause or run scheduled jobs",
    .usage = "[QUEUE [SCHEDULE]] [options]",
    .help =
        "Schedules are part of a queue's policy, which nixie apply sets. The next times are in each\n"
        "schedule's own time zone. A pause lasts until --resume, also across nixie apply.\n",
    .examples = "  nixie schedules\n"
                "  nixie schedules reports nightly --run\n"
                "  nixie schedules reports nightly --pause --reason 'ticket 812'\n",
    .args_max = 2,
    .takes_queue = true,
    .options = options,
    .run = run_schedules,
};
