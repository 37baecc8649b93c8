/* nixie hurry: by ids, or by a filter after a confirmation. */
#include "cli/ask.h"
#include "cli/commands/commands.h"
#include "cli/input.h"
#include "cli/jobs/job.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/shared/subject.h"
#include "cli/shared/verb.h"
#include "cli/text.h"

static const char *filter, *rate, *reason;
static bool is_sure, is_dry_run;

static void write_verb(struct remote *r, const struct input_id *id) {
    struct json_writer w;
    (void)id;
    buf_add_str(&r->path, "/hurry");
    json_writer_init(&w, &r->body);
    json_begin(&w, '{');
    body_put_text(&w, "reason", reason);
    json_end(&w, '}');
}

/* Without a plan, asks for one. With one, acts on no other messages. */
static int send_request(struct remote *r, const struct subject *s, const struct json *plan) {
    struct json_writer w;
    remote_begin_queue(r, s->queue);
    buf_add_str(&r->path, "/hurry");
    json_writer_init(&w, &r->body);
    json_begin(&w, '{');
    body_put_text(&w, "filter", subject_filter(s));
    job_put_rate(&w, rate);
    body_put_text(&w, "reason", reason);
    body_put_flag(&w, "dry_run", plan == NULL);
    body_put_number(&w, "fence", reply_number(plan, "fence", OPTION_NOT_GIVEN));
    body_put_number(&w, "max_count", reply_number(plan, "count", OPTION_NOT_GIVEN));
    json_end(&w, '}');
    remote_run(r, "POST", 0);
    return subject_check(s, r, s->queue);
}

/* "200 messages of emails over 20s" */
static void describe(const struct subject *s, const struct json *reply, struct buf *out) {
    const uint64_t seconds = job_number(reply, "duration_seconds");
    text_add_counted(job_number(reply, "count"), "message of ", "messages of ", out);
    text_escape(span_str(s->queue), TEXT_ONE_LINE, out);
    buf_add_str(out, seconds > 0 ? " over " : " now");
    if (seconds > 0)
        text_add_duration(1000 * (int64_t)seconds, out);
}

static int confirm(const struct cli *cli, const struct subject *s, const struct json *plan) {
    subject_note_unjudged(cli, job_number(plan, "unjudged"));
    if (job_number(plan, "count") == 0) {
        cli_error(cli, "%s: no scheduled message or pending retry matches", s->queue);
        return CLI_NOT_FOUND;
    }
    struct buf question = {.max = TEXT_BYTES_MAX};
    buf_add_str(&question, "Deliver ");
    describe(s, plan, &question);
    buf_add(&question, "?", sizeof "?");
    const int code = is_sure ? -1 : ask_yes(cli, (const char *)question.p);
    buf_release(&question);
    return code;
}

static int print(const struct cli *cli, const struct subject *s, const struct json *reply) {
    struct buf text = {.max = TEXT_BYTES_MAX};
    if (cli->format == FORMAT_TABLE && !is_dry_run) {
        buf_add_str(&text, "Delivering ");
        describe(s, reply, &text);
        out_line(buf_span(&text));
    } else {
        json_dump(reply, &text);
        out_text(cli, buf_span(&text));
    }
    buf_release(&text);
    const bool finds_nothing = is_dry_run && job_number(reply, "count") == 0;
    return out_check(cli, finds_nothing ? CLI_NOT_FOUND : CLI_DONE);
}

static int hurry_matches(const struct cli *cli, const struct subject *s) {
    struct remote *r = cli->remote;
    int code = send_request(r, s, NULL);
    if (code < 0 && !is_dry_run) {
        struct json *plan = r->reply;
        r->reply = NULL;
        code = confirm(cli, s, plan);
        if (code < 0)
            code = send_request(r, s, plan);
        json_free(plan);
    }
    return code < 0 ? print(cli, s, r->reply) : code;
}

static int run_hurry(struct cli *cli, char **args) {
    const bool has_args = args[1] != NULL;
    uint64_t id;
    if (!has_args && filter == NULL && input_parse_id(span_str(args[0]), &id))
        return cli_usage_error(cli, "too few arguments: QUEUE is missing");
    if (has_args == (filter != NULL))
        return cli_usage_error(cli, has_args ? "ids or --filter, not both"
                                             : "too few arguments: give ids or a filter");
    if (has_args && !subject_is_filter(args[1])) {
        if (rate != NULL || is_dry_run)
            return cli_usage_error(cli, "--rate and --dry-run require a filter");
        struct verb verb = {.method = "POST",
                            .write = write_verb,
                            .columns = verb_columns,
                            .column_count = VERB_COLUMN_COUNT};
        return verb_run(&verb, cli, args);
    }
    struct subject s = {0};
    int code =
        has_args ? subject_read(&s, cli, args[0], args + 1) : subject_set(&s, cli, args[0], filter);
    if (code < 0)
        code = job_check_rate(cli, rate);
    if (code < 0)
        code = hurry_matches(cli, &s);
    subject_release(&s);
    return code;
}

static const struct option_spec options[] = {
    {.name = "filter",
     .value = "FILTER",
     .text = &filter,
     .help = "select messages by filter instead of by id"},
    {.name = "rate",
     .value = "N",
     .text = &rate,
     .help = "make N messages per second due (default: all at once)"},
    OPTION_REASON(&reason),
    OPTION_YES(&is_sure),
    {.name = "dry-run", .flag = &is_dry_run, .help = "print the count as JSON, and change nothing"},
    OPTION_END,
};

const struct command hurry_command = {
    .name = "hurry",
    .summary = "Deliver scheduled messages or pending retries now",
    .usage = "QUEUE ID... | FILTER [options]",
    .help =
        "Use - as the id to read ids from standard input, one per line. With a filter, the command shows the\n"
        "number of matches and asks for confirmation. A hurried retry uses an attempt like any other.\n",
    .examples = "  nixie hurry reminders 42\n"
                "  nixie hurry emails group:v3:0123456789a --rate 50\n",
    .args_min = 1,
    .args_max = -1,
    .takes_queue = true,
    .options = options,
    .run = run_hurry,
};
