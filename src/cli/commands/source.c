/* nixie source: attaches queues to other brokers. */
#include "base/clock.h"
#include "base/glob.h"
#include "base/json_member.h"
#include "base/value_example.h"
#include "cli/commands/commands.h"
#include "cli/commands/source_letters.h"
#include "cli/commands/source_skip.h"
#include "cli/commands/source_url.h"
#include "cli/input.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/shared/sources.h"
#include "cli/text.h"
#include "model/filter/filter.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { TEXT_MAX = 4096, SINCE_BYTES_MAX = 64, SINCE_EXAMPLE_SECONDS_MAX = 365 * 86400 };

static struct {
    struct option_list dead, allow, live, watch, options;
    const char *group, *dlt, *outbox, *since, *reason;
    int64_t backlog, observe_s, max;
    bool copies, is_dry_run, replaces, is_sure;
} given = {.backlog = OPTION_NOT_GIVEN, .observe_s = OPTION_NOT_GIVEN, .max = OPTION_NOT_GIVEN};

static struct letter_options letters = {.job = OPTION_NOT_GIVEN};

static struct skip_options skip = {
    .partition = OPTION_NOT_GIVEN, .offset = OPTION_NOT_GIVEN, .count = OPTION_NOT_GIVEN};

static const struct option_spec options[] = {
    {.name = "dead",
     .value = "PATTERN",
     .list = &given.dead,
     .help = "dead-letter topics, queues or subscriptions to collect; * is a wildcard; repeatable"},
    {.name = "allow",
     .value = "PATTERN",
     .list = &given.allow,
     .help =
         "topics that Nixie may read originals from and redrive to, or the queues that an outbox may fill; repeatable"},
    {.name = "outbox",
     .value = "TABLE",
     .text = &given.outbox,
     .max = TEXT_MAX,
     .help = "turn the rows of this PostgreSQL table into messages"},
    {.name = "copy",
     .flag = &given.copies,
     .help = "collect without removing anything from the broker, if it allows that"},
    {.name = "max",
     .value = "N",
     .number = &given.max,
     .min = 1,
     .max = LIMIT_ID,
     .help = "collect at most N dead letters"},
    {.name = "since",
     .value = "TIME",
     .text = &given.since,
     .max = SINCE_BYTES_MAX,
     .help =
         "collect only dead letters from TIME on: a UTC date or time, an age such as 2h, or now"},
    {.name = "live",
     .value = "TOPIC",
     .list = &given.live,
     .help = "consume TOPIC as messages for workers; repeatable"},
    {.name = "group",
     .value = "GROUP",
     .text = &given.group,
     .max = TEXT_MAX,
     .help = "consumer group or subscription"},
    {.name = "dlt",
     .value = "TOPIC",
     .text = &given.dlt,
     .max = TEXT_MAX,
     .help = "with --live: also write dead letters to this Kafka topic"},
    {.name = "watch",
     .value = "GROUP",
     .list = &given.watch,
     .help = "report stalled partitions of this Kafka consumer group; repeatable"},
    {.name = "backlog",
     .value = "N",
     .number = &given.backlog,
     .min = 1,
     .max = INT32_MAX,
     .help = "with --live: stop reading at N unfinished messages (default 10000)"},
    {.name = "observe",
     .value = "DURATION",
     .seconds = &given.observe_s,
     .min = 1,
     .max = INT32_MAX,
     .help = "time in which a redriven record can return (default: from the letters' history)"},
    {.name = "option",
     .value = "NAME=VALUE",
     .list = &given.options,
     .help = "a setting for this kind of broker, such as credentials; repeatable"},
    {.name = "replace",
     .flag = &given.replaces,
     .help = "replace an existing source, and keep its positions"},
    {.name = "topic",
     .value = "TOPIC",
     .text = &skip.topic,
     .max = TEXT_MAX,
     .help = "skip: topic in which the group is stuck"},
    {.name = "partition",
     .value = "N",
     .number = &skip.partition,
     .max = INT32_MAX,
     .help = "skip: partition of that topic"},
    {.name = "count",
     .value = "N",
     .number = &skip.count,
     .min = 1,
     .max = 1000,
     .help = "skip: number of records (default 1)"},
    {.name = "offset",
     .value = "N",
     .number = &skip.offset,
     .max = INT64_MAX,
     .help = "skip: fail unless the first record has this offset"},
    {.name = "all",
     .flag = &letters.is_all,
     .help = "recall: all kept copies; return: the default without a filter"},
    {.name = "job",
     .value = "N",
     .number = &letters.job,
     .min = 1,
     .max = UINT32_MAX,
     .help = "recall: the letters that job N sent"},
    {.name = "no-wait",
     .flag = &letters.is_not_waiting,
     .help = "return: print the new job and exit without waiting for it"},
    {.name = "dry-run", .flag = &given.is_dry_run, .help = "show the findings, and change nothing"},
    OPTION_YES(&given.is_sure),
    OPTION_REASON(&given.reason),
    OPTION_END,
};

/* -- add ------------------------------------------------------------------------------------- */

static bool put_names(struct json_writer *w, const char *name, const struct option_list *list) {
    json_name(w, name);
    json_begin(w, '[');
    for (size_t i = 0; i < list->n; i++) {
        if (!span_is_utf8(span_str(list->items[i])))
            return false;
        json_put_str(w, list->items[i]);
    }
    json_end(w, ']');
    return true;
}

static bool put_options(struct json_writer *w) {
    json_name(w, "options");
    json_begin(w, '{');
    for (size_t i = 0; i < given.options.n; i++) {
        const char *option = given.options.items[i], *equals = strchr(option, '=');
        if (equals == NULL || !span_is_utf8(span_str(option)))
            return false;
        json_put_string(w,
                        span_of(option, (size_t)(equals - option))); /* json_name does not escape */
        buf_add_byte(w->out, ':');
        w->after_name = true;
        json_put_str(w, equals + 1);
    }
    json_end(w, '}');
    return true;
}

/* Accepts the times and ages of the filter language. */
static bool parse_since(const char *text, int64_t *ret_ms) {
    static const char *const terms[] = {"died:>=", "age:<="};
    int64_t now = clock_now_ms(), high;
    *ret_ms = strcmp(text, "now") == 0 ? now : 0;
    for (size_t i = 0; i < sizeof terms / sizeof terms[0] && *ret_ms <= 0; i++) {
        char term[SINCE_BYTES_MAX + 16];
        (void)snprintf(term, sizeof term, "%s\"%s\"", terms[i], text);
        struct filter *f =
            filter_parse(span_str(term), FILTER_LETTERS, now, &(struct filter_error){0});
        if (f)
            filter_died_range(f, ret_ms, &high);
        filter_free(f);
    }
    return *ret_ms > 0;
}

static int write_definition(struct remote *r, const char *url) {
    int64_t since_ms = OPTION_NOT_GIVEN;
    if (given.since && !parse_since(given.since, &since_ms))
        return cli_usage_error(
            r->cli,
            "--since must be a UTC time such as 2026-06-01 or '2026-06-01 12:00:00', an age such as %s, or now",
            value_example(VALUE_SECONDS, span_str(given.since), 1, SINCE_EXAMPLE_SECONDS_MAX).text);
    struct json_writer w;
    json_writer_init(&w, &r->body);
    json_begin(&w, '{');
    body_put_text(&w, "url", url);
    body_put_text(&w, "group", given.group);
    body_put_text(&w, "dlt", given.dlt);
    body_put_text(&w, "outbox", given.outbox);
    body_put_number(&w, "backlog", given.backlog);
    body_put_number(&w, "observe_seconds", given.observe_s);
    body_put_flag(&w, "copy", given.copies);
    body_put_number(&w, "max", given.max);
    body_put_number(&w, "since_ms", since_ms);
    if (!put_names(&w, "dead", &given.dead) || !put_names(&w, "allow", &given.allow) ||
        !put_names(&w, "live", &given.live) || !put_names(&w, "watch", &given.watch))
        return cli_usage_error(r->cli, "names and patterns must be UTF-8");
    if (!put_options(&w))
        return cli_usage_error(r->cli, "--option must have the form NAME=VALUE");
    json_end(&w, '}');
    return -1;
}

static void print_effect(const struct json *reply) {
    if (json_get(reply, "outbox") != NULL) {
        out_line(span_str("Each row is deleted from the table once Nixie has stored it."));
        return;
    }
    int64_t max = reply_number(reply, "max", 0), since = reply_number(reply, "since_ms", 0);
    if (max > 0)
        (void)printf("At most %" PRId64
                     " dead letter%s collected; the others stay in the broker.\n",
                     max, max == 1 ? " is" : "s are");
    if (since > 0) {
        char time[TIME_TEXT_SIZE];
        time_format(since, time);
        (void)printf("Dead letters from before %s UTC are not collected.\n", time);
    }
    out_line(span_str(
        member_is_true(reply, "removes_records")
            ? "Collecting removes messages from the broker: Nixie then holds the only copy."
            : "Collecting does not remove records from the broker."));
}

static void print_findings(const struct json *reply) {
    const struct json *topics = json_get(reply, "topics"), *notes = json_get(reply, "notes");
    out_fact("connected", reply_text(reply, "url"));
    struct buf line;
    buf_init(&line, TEXT_BYTES_MAX);
    for (size_t i = 0; json_is(topics, JSON_ARRAY) && i < json_count(topics); i++) {
        const struct json *topic = json_at(topics, i);
        int64_t records = reply_number(topic, "records", -1);
        buf_clear(&line);
        buf_add_span(&line, reply_text(topic, "name"));
        if (records >= 0)
            buf_printf(&line, " (%" PRId64 " record%s)", records, records == 1 ? "" : "s");
        out_fact(member_is_true(topic, "live") ? "consumes" : "collects", buf_span(&line));
    }
    buf_release(&line);
    for (size_t i = 0; json_is(notes, JSON_ARRAY) && i < json_count(notes); i++) {
        const struct json *note = json_at(notes, i);
        out_fact(span_equal_str(reply_text(note, "code"), "broker") ? "warning" : "note",
                 reply_text(note, "message"));
    }
    print_effect(reply);
}

/* A name with a comma is valid for the other brokers, and for the queues of an outbox. */
static int check_commas(const struct cli *cli, const char *url, const char *option,
                        const struct option_list *names) {
    static const char *const without_commas[] = {"kafka*", "sqs*", "pubsub*", "servicebus*", NULL};
    bool is_impossible = false;
    for (const char *const *scheme = without_commas; *scheme != NULL; scheme++)
        is_impossible |= glob_match(span_str(*scheme), span_str(url));
    for (size_t i = 0; i < names->n; i++) {
        if (strchr(names->items[i], ',') == NULL)
            continue;
        if (is_impossible)
            return cli_usage_error(
                cli, "--%s %s: this broker's names have no commas; repeat --%s for each name",
                option, names->items[i], option);
        cli_error(cli, "warning: --%s %s is one name; for several, repeat --%s", option,
                  names->items[i], option);
    }
    return -1;
}

static int add_source(struct remote *r, const char *name, const char *url) {
    if (url == NULL)
        return cli_usage_error(r->cli, "add needs the broker's URL, such as kafka://host:9092");
    int code = input_check_text(r->cli, "the URL", url, TEXT_MAX);
    if (code >= 0 || (code = check_commas(r->cli, url, "allow", &given.allow)) >= 0 ||
        (code = check_commas(r->cli, url, "dead", &given.dead)) >= 0 ||
        (code = check_commas(r->cli, url, "live", &given.live)) >= 0)
        return code;
    remote_begin_source(r, name);
    remote_query(r, "dry_run", given.is_dry_run ? "true" : NULL);
    remote_query(r, "replace", given.replaces ? NULL : "false");
    remote_query(r, "reason", given.reason);
    if ((code = write_definition(r, url)) >= 0)
        return code;
    remote_run(r, "PUT", SOURCE_PROBE_WAIT_S);
    if ((code = remote_check(r, name)) >= 0) {
        source_url_advise(r->cli, &(struct outbox_command){name, url, given.outbox, &given.allow,
                                                           &given.options, given.replaces,
                                                           given.is_dry_run});
        return code;
    }
    if (r->cli->format == FORMAT_TABLE)
        print_findings(r->reply);
    else
        out_document(r->cli, r->reply);
    code = out_check(r->cli, CLI_DONE);
    struct curl_header *parts;
    if (curl_easy_header(r->easy, "Nixie-Experimental", 0, CURLH_HEADER, -1, &parts) == CURLHE_OK)
        cli_note(r->cli, "support for %s is experimental; see docs/reference/stability.md",
                 parts->value);
    if (given.is_dry_run)
        cli_note(r->cli, "dry run: nothing was changed");
    else if (given.outbox != NULL)
        cli_note(r->cli, "bad rows become dead letters of the queue %s; see nixie groups %s", name,
                 name);
    else
        cli_note(r->cli, "the source fills the queue %s; see nixie groups %s", name, name);
    return code;
}

/* -- the other actions ------------------------------------------------------------------------- */

static int list_sources(struct remote *r) {
    static const struct column columns[] = {
        {.title = "NAME", .member = "name", .is_name = true},
        {.title = "KIND", .member = "kind"},
        {.title = "STATE", .member = "status.state"},
        {.title = "LAG", .member = "status.lag", .is_right = true},
        {.title = "COLLECTED", .member = "status.collected", .is_right = true},
        {.title = "CONSUMED", .member = "status.consumed", .is_right = true, .spare = 2},
        {.title = "SENT", .member = "status.sent", .is_right = true, .spare = 1},
        {.title = "ERROR", .member = "status.error", .width_max = 200},
    };
    remote_begin(r);
    buf_add_str(&r->path, "/sources");
    int code = remote_call(r, "GET", NULL);
    if (code >= 0)
        return code;
    struct out o;
    out_begin(&o, r->cli, true, OUT_COLUMNS(columns));
    (void)out_items(&o, json_get(r->reply, "sources"));
    return out_finish(&o, CLI_DONE);
}

enum {
    SUB_ADD,
    SUB_LIST,
    SUB_SHOW,
    SUB_PAUSE,
    SUB_RESUME,
    SUB_REMOVE,
    SUB_WITHDRAW,
    SUB_RETURN,
    SUB_RECALL,
    SUB_REMAP,
    SUB_STALLS,
    SUB_SKIP
};

static const struct action {
    const char *method, *suffix;
    const char *result; /* NULL: prints the reply */
} actions[SUB_SKIP + 1] = {
    [SUB_SHOW] = {"GET", "", NULL},
    [SUB_PAUSE] = {"POST", "/pause", "paused"},
    [SUB_RESUME] = {"POST", "/resume", "resumed"},
    [SUB_WITHDRAW] = {"POST", "/withdraw", NULL},
    [SUB_REMOVE] = {"DELETE", "", "removed; its queue and dead letters remain"},
};

static int act(struct remote *r, const struct action *action, const char *name) {
    remote_begin_source(r, name);
    buf_add_str(&r->path, action->suffix);
    remote_query(r, "reason", given.reason);
    int code = remote_call(r, action->method, name);
    if (code >= 0)
        return code;
    if (action->result != NULL)
        cli_note(r->cli, "%s %s", name, action->result);
    else if (json_get(r->reply, "withdrawn") != NULL)
        cli_note(r->cli, "%s: any job with letters left to send is now cancelled; see nixie jobs",
                 name);
    if (action == &actions[SUB_REMOVE])
        cli_note(
            r->cli,
            "a redrive no longer reaches the broker; add the source again to redrive its letters or, if collecting removed them from the broker, to put them back with nixie source return. "
            "If it was an outbox, new rows now stay in its table, and no alert reports them");
    bool prints = r->reply != NULL && (action->result == NULL || r->cli->format != FORMAT_TABLE);
    return prints ? out_only(r->cli, r->reply) : CLI_DONE;
}

static bool has_add_options(void) {
    return given.dead.n + given.allow.n + given.live.n + given.watch.n + given.options.n > 0 ||
           given.dlt || given.outbox || given.backlog != OPTION_NOT_GIVEN ||
           given.observe_s != OPTION_NOT_GIVEN || given.replaces || given.copies || given.since ||
           given.max != OPTION_NOT_GIVEN;
}

static bool has_skip_options(void) {
    return skip.topic || skip.partition != OPTION_NOT_GIVEN || skip.offset != OPTION_NOT_GIVEN ||
           skip.count != OPTION_NOT_GIVEN;
}

static int skip_records(struct remote *r, const char *name) {
    skip.group = given.group;
    skip.reason = given.reason;
    skip.is_dry_run = given.is_dry_run;
    skip.is_sure = given.is_sure;
    return source_skip_run(r, name, &skip);
}

static bool is_one_of(const char *verb, const char *const *verbs) {
    while (*verbs != NULL && strcmp(verb, *verbs) != 0)
        verbs++;
    return *verbs != NULL;
}

/* -1 if the action takes all options that were given. */
static int check_options(const struct cli *cli, const char *verb) {
    const struct {
        bool is_given;
        const char *const *verbs;
    } sets[] = {
        {has_skip_options(), OPTION_CHOICES("skip")},
        {has_add_options(), OPTION_CHOICES("add")},
        {given.group != NULL, OPTION_CHOICES("add", "skip")},
        {given.is_dry_run, OPTION_CHOICES("add", "skip", "return", "recall", "remap")},
        {letters.is_all, OPTION_CHOICES("return", "recall")},
        {letters.is_not_waiting, OPTION_CHOICES("return")},
        {letters.job != OPTION_NOT_GIVEN, OPTION_CHOICES("recall")},
    };
    for (size_t i = 0; i < sizeof sets / sizeof sets[0]; i++)
        if (sets[i].is_given && !is_one_of(verb, sets[i].verbs))
            return cli_usage_error(cli, "%s takes none of the options of %s", verb,
                                   sets[i].verbs[0]);
    return -1;
}

static int run(struct cli *cli, char **args) {
    const char *verb = args[0], *name = args[1];
    const struct action *action = &actions[cli->subcommand];
    int code = check_options(cli, verb);
    if (code >= 0)
        return code;
    if (cli->subcommand == SUB_LIST)
        return name == NULL ? list_sources(cli->remote)
                            : cli_usage_error(cli, "list takes no name");
    if (name == NULL)
        return cli_usage_error(cli, "%s needs the name of a source", verb);
    if ((code = input_check_queue(cli, name)) >= 0)
        return code;
    letters.reason = given.reason;
    letters.is_sure = given.is_sure;
    letters.is_dry_run = given.is_dry_run;
    if (cli->subcommand == SUB_RETURN)
        return source_return_run(cli, name, args + 2, &letters);
    if (cli->subcommand == SUB_RECALL)
        return source_recall_run(cli, name, args + 2, &letters);
    bool is_add = cli->subcommand == SUB_ADD;
    const char *extra = is_add && args[2] ? args[3] : args[2];
    if (extra != NULL)
        return cli_usage_error(cli, "%s: one argument too many", extra);
    if (is_add)
        return add_source(cli->remote, name, args[2]);
    if (cli->subcommand == SUB_REMAP)
        return source_remap_run(cli, name, &letters);
    if (action->method != NULL)
        return act(cli->remote, action, name);
    return cli->subcommand == SUB_SKIP ? skip_records(cli->remote, name)
                                       : source_stalls_run(cli->remote, name);
}

const struct command source_command = {
    .name = "source",
    .summary = "Collect dead letters from Kafka, RabbitMQ, SQS and others",
    .usage = "ACTION [NAME] [URL | FILTER | ID...] [options]",
    .help =
        "A source fills the queue of its name from another broker, and nixie redrive sends the collected\n"
        "dead letters back. add first tests the connection and reports its findings. A paused source\n"
        "neither reads nor sends. remove keeps the queue. All actions except recall need the admin role.\n\n"
        "ACTION is add, list, show, pause, resume, remove, withdraw, return, recall, remap, stalls or skip.\n\n"
        "withdraw cancels the source's redrives, and makes their unsent letters dead again. return pauses the\n"
        "source and puts dead letters back where they were collected. recall turns the kept copies of sent\n"
        "letters into dead letters again, also after the source was removed. remap reads the errors and\n"
        "origins of the stored letters again, with the source's current options.\n\n"
        "URL is kafka://HOSTS, pulsar://HOST, amqp://HOST (RabbitMQ), sqs://HOST, pubsub://PROJECT or\n"
        "servicebus://HOST. With postgres://USER@HOST/DATABASE and --outbox, the source reads a table into\n"
        "which an application inserts its messages, as part of its own transactions.\n\n"
        "stalls lists the stalled partitions of the watched Kafka groups. skip stores the next records of a\n"
        "stopped group as dead letters, and then moves its offset past them.\n",
    .examples =
        "  nixie source add orders kafka://b1:9092,b2:9092 --dead 'orders*-dlt' --allow 'orders*'\n"
        "  nixie source add emails kafka://b1:9092 --live emails --group mailer\n"
        "  nixie source add billing pubsub://my-project --dead billing-dead --option credentials=gcp\n"
        "  nixie source add jobs servicebus://HOST --dead jobs --option connection-string=bus\n"
        "  nixie source add shop postgres://nixie@db/shop --outbox nixie_outbox --allow 'orders*'\n"
        "  nixie source skip orders --group billing --topic orders --partition 3\n"
        "  nixie source recall orders --job 7\n"
        "  nixie source list\n",
    .args_min = 1,
    .args_max = -1,
    .options = options,
    .subcommands = OPTION_CHOICES("add", "list", "show", "pause", "resume", "remove", "withdraw",
                                  "return", "recall", "remap", "stalls", "skip"),
    .run = run,
};
