/* nixie discard, cancel and undiscard: by ids, by a filter, by the job that took them. */
#include "base/number.h"
#include "cli/commands/commands.h"
#include "cli/jobs/bulk.h"
#include "cli/options.h"
#include "cli/shared/uid.h"
#include "cli/shared/verb.h"
#include "model/message.h"

static const struct column columns[] = {
    {.title = "ID", .member = "id", .is_right = true},
    {.title = "STATUS", .member = "status"},
    {.title = "DISCARDED", .member = "discarded.reason", .spare = 1},
    {.title = "GONE AT", .member = "discarded.gone_at"},
    {.title = "REASON", .member = "reason"},
    {.title = "ERROR", .cell = out_cell_error, .is_title = true, .width_max = 80},
};

/* What the options say. */
static const char *why, *filter, *uid;
static int64_t job = OPTION_NOT_GIVEN;
static bool is_by_policy;

/* For struct bulk. */
static void write_why(struct json_writer *w) {
    body_put_text(w, "why", why);
}

static struct bulk bulk = {.write = write_why, BULK_NOT_GIVEN};

static void write_verb(struct remote *r, const struct input_id *id) {
    struct json_writer w;
    (void)id;
    buf_printf(&r->path, "/%s", r->cli->command->name);
    json_writer_init(&w, &r->body);
    json_begin(&w, '{');
    body_put_text(&w, "why", why);
    body_put_text(&w, "reason", bulk.reason);
    json_end(&w, '}');
}

/* The message itself is deleted. */
static void write_cancel(struct remote *r, const struct input_id *id) {
    (void)id;
    remote_query(r, "why", why);
    remote_query(r, "reason", bulk.reason);
}

static struct verb verb = {.method = "POST",
                           .write = write_verb,
                           .columns = columns,
                           .column_count = sizeof columns / sizeof columns[0]};

/* -- the letters of a job -------------------------------------------------------------------- */

struct discarded_page {
    int64_t after; /* only younger ones; then the last one of the page */
    bool is_last;
    size_t n;
    uint64_t ids[LIMIT_BATCH]; /* of those that the job took */
};

static int read_page(struct remote *r, const char *queue, struct discarded_page *page) {
    remote_begin_queue(r, queue);
    buf_printf(&r->path, "/messages?status=discarded&limit=%d&after=%lld", LIMIT_BATCH,
               (long long)page->after);
    int code = remote_call(r, "GET", queue);
    if (code >= 0)
        return code;
    const struct json *messages = json_get(r->reply, "messages");
    size_t n = json_is(messages, JSON_ARRAY) ? json_count(messages) : 0;
    page->is_last = n == 0; /* it may end early when it holds much payload */
    page->n = 0;
    for (size_t i = 0; i < n && i < LIMIT_BATCH; i++) {
        int64_t id = reply_number(json_at(messages, i), "id", 0);
        if (id <= page->after) {
            cli_error(r->cli, "%s: the server's list is out of order", queue);
            return CLI_FAILED;
        }
        page->after = id;
        if (reply_number(json_at(messages, i), "job", 0) == job)
            page->ids[page->n++] = (uint64_t)id;
    }
    return -1;
}

static int undiscard_job(const struct cli *cli, const char *queue) {
    struct discarded_page page = {.after = 0};
    struct remote *r = cli->remote;
    bool goes_on = true;
    uint64_t found = 0;
    verb_begin(&verb, cli, queue);
    while (goes_on && !page.is_last) {
        int code = read_page(r, queue, &page);
        if (code >= 0) {
            verb.failure = code;
            break;
        }
        for (size_t i = 0; i < page.n && goes_on; i++)
            goes_on = verb_do(&verb, r, &(struct input_id){.id = page.ids[i]});
        found += page.n;
    }
    if (found == 0 && verb.failure < 0) {
        cli_error(cli, "%s: no dead letter discarded by job %lld can still be restored", queue,
                  (long long)job);
        verb.failure = CLI_NOT_FOUND;
    }
    return verb_end(&verb);
}

/* -- the letters of policy changes ----------------------------------------------------------- */

static int undiscard_by_policy(struct remote *r, const char *queue) {
    remote_begin_queue(r, queue);
    write_verb(r, NULL);
    const int code = remote_call(r, "POST", queue);
    if (code >= 0)
        return code;
    const int64_t count = reply_number(r->reply, "undiscarded", 0);
    if (count <= 0) {
        cli_error(r->cli, "%s: no message discarded by a policy change can still be restored",
                  queue);
        return CLI_NOT_FOUND;
    }
    if (r->cli->format == FORMAT_TABLE)
        out_fact("restored", span_str(number_grouped((uint64_t)count).text));
    else
        out_document(r->cli, r->reply);
    return out_check(r->cli, CLI_DONE);
}

/* -- the commands ---------------------------------------------------------------------------- */

static int check_why(const struct cli *cli) {
    static const char choices[] = "fixed, obsolete, duplicate, \"bad data\", test or other";
    if (why == NULL)
        return cli_usage_error(cli, "--why is missing: %s", choices);
    if (discard_reason_parse(span_str(why)) < 0)
        return cli_usage_error(cli, "--why %s: must be %s", why, choices);
    return -1;
}

/* Those that match --filter, or the arguments after the queue. */
static int end_many(struct cli *cli, char **args) {
    int code = filter != NULL ? subject_set(&bulk.subject, cli, args[0], filter)
                              : subject_read(&bulk.subject, cli, args[0], args + 1);
    if (code < 0)
        code = bulk_check(&bulk, cli);
    if (code < 0)
        code = bulk_run(&bulk, cli);
    subject_release(&bulk.subject);
    return code;
}

static bool has_job_options(void) {
    return bulk.is_dry_run || bulk.is_not_waiting || bulk.progress != NULL || bulk.name != NULL;
}

/* Discard and cancel: by ids at once, else as a job. */
static int end_some(struct cli *cli, char **args) {
    bool has_args = args[1] != NULL, is_many = filter != NULL || bulk.is_all;
    if (has_args && is_many)
        return cli_usage_error(cli, "ids, --filter or --all: only one of them");
    uint64_t id;
    if (!has_args && !is_many && input_parse_id(span_str(args[0]), &id))
        return cli_usage_error(cli, "too few arguments: QUEUE is missing");
    if (!has_args && !is_many)
        return cli_usage_error(cli, "which %s? Give ids, --filter or --all",
                               bulk.is_waiting ? "messages" : "letters");
    if (is_many || subject_is_filter(args[1]))
        return end_many(cli, args);
    if (has_job_options())
        return cli_usage_error(
            cli, "--dry-run, --no-wait, --progress and --name require --filter or --all");
    return verb_run(&verb, cli, args);
}

#define OPTION_WHY                                                                                 \
    {                                                                                              \
        .name = "why", .value = "REASON", .text = &why,                                            \
        .help = "fixed, obsolete, duplicate, \"bad data\", test or other"                          \
    }
#define OPTION_FILTER                                                                              \
    {                                                                                              \
        .name = "filter", .value = "FILTER", .text = &filter,                                      \
        .help = "select messages by filter instead of by id, and run as a job"                     \
    }

static const struct option_spec discard_options[] = {
    OPTION_WHY,
    OPTION_FILTER,
    BULK_OPTIONS(bulk, "select all dead letters in the queue"),
    OPTION_END,
};

static int run_discard(struct cli *cli, char **args) {
    bulk.path = "/discards";
    bulk.verb = "Discard";
    int code = check_why(cli);
    return code < 0 ? end_some(cli, args) : code;
}

const struct command discard_command = {
    .name = "discard",
    .summary = "Discard dead letters (can be undone for 24 hours)",
    .usage = "QUEUE ID... | FILTER | --all, --why REASON [options]",
    .help =
        "Use - as the id to read ids from standard input, one per line. With a filter or --all, the command\n"
        "shows the number of matches, asks for confirmation, and starts a server-side job.\n",
    .examples = "  nixie discard emails 42 43 --why obsolete\n"
                "  nixie discard emails 'error:NoSuchAddress age:>7d' --why \"bad data\"\n",
    .args_min = 1,
    .args_max = -1,
    .takes_queue = true,
    .options = discard_options,
    .run = run_discard,
};

static int cancel_by_uid(const struct cli *cli, char **args) {
    if (args[1] != NULL || filter != NULL || bulk.is_all || has_job_options())
        return cli_usage_error(
            cli, "--uid cannot be combined with ids, a filter, --all or their options");
    int code = uid_check_argument(cli, "--uid", uid);
    if (code >= 0)
        return code;
    uid_begin_request(cli->remote, args[0], uid);
    write_cancel(cli->remote, NULL);
    code = remote_call(cli->remote, "DELETE", args[0]);
    return code < 0 ? out_one(cli, OUT_COLUMNS(columns), cli->remote->reply) : code;
}

static const struct option_spec cancel_options[] = {
    {.name = "uid", .value = "UID", .text = &uid, .help = "select the message by its uid"},
    OPTION_WHY,
    OPTION_FILTER,
    BULK_OPTIONS(bulk, "select all pending messages in the queue"),
    OPTION_END,
};

static int run_cancel(struct cli *cli, char **args) {
    bulk.path = "/cancel";
    bulk.verb = "Cancel";
    bulk.is_waiting = true;
    verb.method = "DELETE";
    verb.write = write_cancel;
    int code = why != NULL ? check_why(cli) : -1;
    if (code >= 0)
        return code;
    return uid != NULL ? cancel_by_uid(cli, args) : end_some(cli, args);
}

const struct command cancel_command = {
    .name = "cancel",
    .summary = "Discard pending messages: ready, scheduled or awaiting a retry",
    .usage = "QUEUE ID... | --uid UID | FILTER | --all [--why REASON] [options]",
    .help =
        "The cancellation is recorded, and for 24 hours undiscard can restore the messages as dead letters.\n"
        "In-flight messages are unaffected. Use - as the id to read ids from standard input, one per line.\n",
    .examples = "  nixie cancel reminders 42 --reason 'the order was cancelled'\n"
                "  nixie cancel reminders --uid reminder-17\n"
                "  nixie cancel reminders payload.order:1234\n",
    .args_min = 1,
    .args_max = -1,
    .takes_queue = true,
    .options = cancel_options,
    .run = run_cancel,
};

static const struct option_spec undiscard_options[] = {
    {.name = "job",
     .value = "N",
     .number = &job,
     .min = 1,
     .max = UINT32_MAX,
     .help = "restore the dead letters discarded by job N, instead of listing ids"},
    {.name = "policy",
     .flag = &is_by_policy,
     .help = "restore all messages that policy changes have discarded; correct the policy first"},
    OPTION_REASON(&bulk.reason),
    OPTION_END,
};

static int run_undiscard(struct cli *cli, char **args) {
    bool has_ids = args[1] != NULL, is_job = job != OPTION_NOT_GIVEN;
    if (is_by_policy && (has_ids || is_job))
        return cli_usage_error(cli, "--policy cannot be combined with ids or --job");
    if (is_by_policy)
        return undiscard_by_policy(cli->remote, args[0]);
    if (has_ids == is_job)
        return cli_usage_error(cli, has_ids ? "ids or --job, not both"
                                            : "which letters? Give ids, or --job or --policy");
    return is_job ? undiscard_job(cli, args[0]) : verb_run(&verb, cli, args);
}

const struct command undiscard_command = {
    .name = "undiscard",
    .summary = "Restore discarded messages as dead letters",
    .usage = "QUEUE ID... | --job N | --policy [options]",
    .help =
        "A discard can be undone for 24 hours. Use - as the id to read ids from standard input, one per line.\n",
    .examples = "  nixie undiscard emails 42\n"
                "  nixie undiscard emails --job 7\n"
                "  nixie undiscard emails --policy\n",
    .args_min = 1,
    .args_max = -1,
    .takes_queue = true,
    .options = undiscard_options,
    .run = run_undiscard,
};
