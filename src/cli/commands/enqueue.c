/* nixie enqueue and nixie publish: one message, or each line of standard input. */
#include "base/clock.h"
#include "base/encoding.h"
#include "base/glob.h"
#include "cli/commands/commands.h"
#include "cli/input.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/remote.h"
#include "cli/shared/assignment.h"
#include "cli/shared/uid.h"
#include "cli/text.h"
#include "model/message.h"
#include "model/metadata/metadata.h"
#include "model/uid.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum {
    /* Of a body: with one more line it stays below LIMIT_BODY, unless that line alone is near it.
     */
    BATCH_BYTES = 4 * 1024 * 1024,
    PROGRESS_US = 200000,
};

/* What the options say of every message. */
struct enqueue {
    const char *queue, *payload, *file, *key, *idempotency_key, *uid;
    const char *message_id, *correlation_id, *content_type;
    const char *routing_key;
    bool to_topic; /* `queue` names a topic */
    bool by_lines;
    int64_t priority, delay_s, ttl_s, retries_max;
    struct option_list headers;
    struct buf headers_json; /* empty: none */
};

/* -- messages -------------------------------------------------------------------------------- */

static int build_headers(const struct cli *cli, struct enqueue *e) {
    struct json_writer w;
    if (e->headers.n == 0 && e->uid == NULL)
        return -1;
    json_writer_init(&w, &e->headers_json);
    json_begin(&w, '{');
    for (size_t i = 0; i < e->headers.n; i++) {
        const char *item = e->headers.items[i];
        struct span header, value;
        if (!assignment_of_header(item, &header, &value))
            return cli_usage_error(cli, "--header %s: must be NAME=VALUE", item);
        if (e->uid != NULL && span_equal_str(header, UID_HEADER))
            return cli_usage_error(cli, "--uid or --header " UID_HEADER ", not both");
        int code = input_check_text(cli, "--header", item, LIMIT_HEADERS);
        if (code >= 0)
            return code;
        /* A member's name is written as it is: quote it as a value, and take the quotes off. */
        struct buf name;
        struct json_writer name_writer;
        buf_init(&name, 8 * (size_t)LIMIT_HEADERS);
        json_writer_init(&name_writer, &name);
        json_put_string(&name_writer, header);
        name.p[name.n - 1] = '\0';
        json_name(&w, (const char *)name.p + 1);
        json_put_string(&w, value);
        buf_release(&name);
    }
    body_put_text(&w, UID_HEADER, e->uid);
    json_end(&w, '}');
    return -1;
}

static void write_message(struct json_writer *w, const struct enqueue *e, struct span payload) {
    json_begin(w, '{');
    if (payload_is_text(payload)) {
        json_name(w, "payload");
        json_put_string(w, payload);
    } else {
        json_name(w, "payload_base64");
        json_put_base64(w, payload);
    }
    body_put_number(w, "max_retries", e->retries_max);
    body_put_number(w, "priority", e->priority);
    body_put_number(w, "delay_seconds", e->delay_s);
    body_put_number(w, "ttl_seconds", e->ttl_s);
    body_put_text(w, "key", e->key);
    body_put_text(w, "routing_key", e->routing_key);
    body_put_text(w, "idempotency_key", e->idempotency_key);
    if (e->message_id != NULL || e->correlation_id != NULL || e->content_type != NULL) {
        json_name(w, "properties");
        json_begin(w, '{');
        body_put_text(w, "message_id", e->message_id);
        body_put_text(w, "correlation_id", e->correlation_id);
        body_put_text(w, "content_type", e->content_type);
        json_end(w, '}');
    }
    if (e->headers_json.n > 0) {
        json_name(w, "headers");
        json_put_raw(w, buf_span(&e->headers_json));
    }
    json_end(w, '}');
}

static void begin(struct remote *r, const struct enqueue *e) {
    if (e->to_topic)
        remote_begin_topic(r, e->queue);
    else
        remote_begin_queue(r, e->queue);
    buf_add_str(&r->path, "/messages");
}

/* -- one ------------------------------------------------------------------------------------- */

static const struct column columns[] = {
    {.title = "ID", .member = "id", .is_right = true},
    {.title = "STATUS", .member = "status"},
    {.title = "CREATED", .member = "created_at"},
    {.title = "QUEUE", .member = "queue", .is_name = true},
};

static const struct column published_columns[] = {
    {.title = "ID", .member = "id", .is_right = true},
    {.title = "COPIES", .member = "copies", .is_right = true},
    {.title = "DUPLICATE", .member = "duplicate"},
    {.title = "TOPIC", .member = "topic", .is_name = true},
};

static int print_published(struct remote *r, const char *topic) {
    const bool is_dropped = r->status == 201 && reply_number(r->reply, "copies", -1) == 0;
    if (is_dropped)
        cli_error(r->cli, "%s: the message matched no subscription and was dropped", topic);
    const int code = out_one(r->cli, OUT_COLUMNS(published_columns), r->reply);
    return code == CLI_DONE && is_dropped ? CLI_PARTLY : code;
}

static int enqueue_one(struct remote *r, const struct enqueue *e) {
    struct buf payload;
    struct json_writer w;
    buf_init(&payload, LIMIT_PAYLOAD_MOST + 1);
    const char *file = e->file != NULL                                      ? e->file
                       : e->payload == NULL || strcmp(e->payload, "-") == 0 ? "-"
                                                                            : NULL;
    int code = -1;
    if (file != NULL)
        code = input_read_payload(r->cli, file, LIMIT_PAYLOAD_MOST, &payload);
    if (code < 0) {
        begin(r, e);
        json_writer_init(&w, &r->body);
        write_message(&w, e, file != NULL ? buf_span(&payload) : span_str(e->payload));
        code = remote_call(r, "POST", e->queue);
    }
    buf_release(&payload);
    if (code >= 0)
        return code;
    if (e->to_topic)
        return print_published(r, e->queue);
    return out_one(r->cli, OUT_COLUMNS(columns), r->reply);
}

/* -- lines ----------------------------------------------------------------------------------- */

/* What the first line says about input that may not be one message per line. */
enum shape { SHAPE_LINES, SHAPE_ARRAY, SHAPE_UNCLOSED, SHAPE_FENCE };

static enum shape shape_of(struct span line) {
    const struct span rest = encoding_trim(span_of(line.p + 1, line.n - 1));
    if (glob_match(span_str("```*"), line))
        return SHAPE_FENCE;
    if (line.p[0] != '[' && line.p[0] != '{')
        return SHAPE_LINES;
    struct json *value = json_parse_foreign(line, &(struct json_error){0});
    const bool is_json = value != NULL, is_list = line.p[0] == '[' && json_count(value) > 1;
    json_free(value);
    if (is_json)
        return is_list ? SHAPE_ARRAY : SHAPE_LINES;
    /* Neither a log line such as "[INFO] started," nor a complete but invalid record. */
    const bool is_unclosed =
        rest.n == 0 || (strchr("{[\"", rest.p[0]) && strchr(",{[", rest.p[rest.n - 1]));
    return is_unclosed ? SHAPE_UNCLOSED : SHAPE_LINES;
}

struct lines_run {
    uint64_t sent, empty, with_return; /* of those sent: empty; with a carriage return */
    struct span line;                  /* the next one that is not blank, while has_line */
    uint64_t blank_left;               /* blank lines before it */
    uint64_t unrouted;
    uint64_t filled;    /* lines read that are not blank */
    uint64_t skipped;   /* lines of white space */
    uint64_t last_line; /* the number of the last line that was sent */
    enum shape shape;
    bool has_line;
    int64_t started_us, shown_us;
    bool shows_progress;
    struct out out; /* one item a batch: the server's reply */
};

static void add_id(struct out *o, const struct json *ids, bool is_last) {
    char text[24] = "-";
    size_t n = json_count(ids);
    const struct json *id =
        n > 0 && json_is(ids, JSON_ARRAY) ? json_at(ids, is_last ? n - 1 : 0) : NULL;
    if (json_is(id, JSON_INTEGER))
        (void)snprintf(text, sizeof text, "%lld", (long long)json_integer(id));
    out_cell(o, span_str(text));
}

static void add_first_id(struct out *o, const struct json *reply) {
    add_id(o, json_get(reply, "ids"), false);
}

static void add_last_id(struct out *o, const struct json *reply) {
    add_id(o, json_get(reply, "ids"), true);
}

static const struct column batch_columns[] = {
    {.title = "COUNT", .member = "count", .is_right = true},
    {.title = "DUPLICATES", .member = "duplicates", .is_right = true},
    {.title = "FIRST ID", .cell = add_first_id, .is_right = true},
    {.title = "LAST ID", .cell = add_last_id, .is_right = true},
};

static void show_progress(struct lines_run *run, bool is_last) {
    int64_t now_us = clock_monotonic_us();
    if (!run->shows_progress || (!is_last && now_us - run->shown_us < PROGRESS_US))
        return;
    run->shown_us = now_us;
    struct buf text;
    buf_init(&text, 256);
    buf_add_str(&text, "\r\x1b[K");
    if (!is_last) {
        int64_t elapsed_us = now_us - run->started_us;
        text_add_grouped(run->sent, &text);
        buf_add_str(&text, " enqueued | ");
        text_add_grouped(run->sent * 1000000 / (uint64_t)(elapsed_us > 0 ? elapsed_us : 1), &text);
        buf_add_str(&text, "/s");
    }
    (void)fwrite(text.p, 1, text.n, stderr);
    (void)fflush(stderr);
    buf_release(&text);
}

/* The payload of the next message, as input_lines_next: a blank line is an empty message, but none at
 * the end of the input. */
static int next_payload(struct lines_run *run, const struct cli *cli, struct input_lines *in,
                        struct span *ret) {
    while (!run->has_line) {
        int got = input_lines_next(in, cli, &run->line);
        if (got <= 0)
            return got;
        run->has_line = encoding_trim(run->line).n > 0;
        run->blank_left += run->line.n == 0;
        run->skipped += run->line.n > 0 && !run->has_line;
        if (run->has_line && run->filled++ == 0)
            run->shape = shape_of(encoding_trim(run->line));
    }
    if (run->blank_left > 0) {
        run->blank_left--;
        run->empty++;
        *ret = span_str("");
    } else {
        run->has_line = false;
        run->with_return += memchr(run->line.p, '\r', run->line.n) != NULL;
        *ret = run->line;
    }
    return 1;
}

/* Reads up to a batch of lines into the body. The number of them, 0 at the end, -1 and said on an
 * error. */
static int read_batch(struct remote *r, const struct enqueue *e, struct lines_run *run,
                      struct input_lines *in) {
    struct json_writer w;
    struct span payload;
    int n = 0, got = 1;
    begin(r, e);
    json_writer_init(&w, &r->body);
    json_begin(&w, '[');
    while (n < LIMIT_BATCH && r->body.n < BATCH_BYTES &&
           (got = next_payload(run, r->cli, in, &payload)) > 0) {
        write_message(&w, e, payload);
        n++;
    }
    json_end(&w, ']');
    return got < 0 ? -1 : n;
}

/* Sends all lines; -1, or the exit code of what stopped it. */
static int send_lines(struct remote *r, const struct enqueue *e, struct lines_run *run,
                      struct input_lines *in) {
    for (;;) {
        int n = read_batch(r, e, run, in);
        if (n <= 0)
            return n < 0 ? CLI_FAILED : -1;
        remote_run(r, "POST", 0);
        if (!remote_is_success(r))
            show_progress(run, true);
        const uint64_t last_line = in->count - (run->has_line ? run->blank_left + 1 : 0);
        char what[400];
        (void)snprintf(what, sizeof what, "%s: lines %llu to %llu %s", e->queue,
                       (unsigned long long)run->last_line + 1, (unsigned long long)last_line,
                       remote_outcome_is_unknown(r) ? "are unconfirmed" : "were not enqueued");
        int code = remote_check(r, what);
        if (code >= 0)
            return code;
        out_item(&run->out, r->reply);
        run->sent += (uint64_t)n;
        run->last_line = last_line;
        run->unrouted += (uint64_t)reply_number(r->reply, "unrouted", 0);
        show_progress(run, false);
    }
}

static int enqueue_lines(struct remote *r, const struct enqueue *e) {
    /* Not between results on the same terminal; a table comes at the end. */
    bool is_quiet = r->cli->quiet || !isatty(STDERR_FILENO) ||
                    (isatty(STDOUT_FILENO) && r->cli->format != FORMAT_TABLE);
    struct lines_run run = {.started_us = clock_monotonic_us(), .shows_progress = !is_quiet};
    struct input_lines in;
    input_lines_init(&in, STDIN_FILENO, LIMIT_PAYLOAD_MOST);
    in.has_payloads = true;
    out_begin(&run.out, r->cli, true, OUT_COLUMNS(batch_columns));
    int code = send_lines(r, e, &run, &in);
    input_lines_release(&in);
    show_progress(&run, true);
    if (code >= 0 && run.sent > 0) {
        cli_error(r->cli, "%s: the first %llu lines are enqueued, %s", e->queue,
                  (unsigned long long)run.last_line,
                  remote_outcome_is_unknown(r) ? "and the unconfirmed ones may be"
                                               : "the rest is not");
        code = CLI_PARTLY;
    } else if (code < 0) {
        cli_note(r->cli, "%s: %llu messages enqueued", e->queue, (unsigned long long)run.sent);
        if (run.empty > 0)
            cli_note(r->cli, "%s: %llu of them are empty because the input has blank lines",
                     e->queue, (unsigned long long)run.empty);
        if (run.skipped > 0)
            cli_note(r->cli, "%s: %llu lines with only white space were skipped", e->queue,
                     (unsigned long long)run.skipped);
        if (run.with_return > 0)
            cli_note(
                r->cli,
                "%s: %llu of them contain carriage returns, which are not treated as line endings",
                e->queue, (unsigned long long)run.with_return);
    }
    if (run.sent > 0 && run.shape == (run.filled == 1 ? SHAPE_ARRAY : SHAPE_UNCLOSED))
        cli_note(r->cli,
                 "%s: warning: the input looks like one JSON document, but each line was sent as a "
                 "message; use jq -c '.[]' for one message per array item, or omit --lines",
                 e->queue);
    if (run.sent > 0 && run.shape == SHAPE_FENCE)
        cli_note(r->cli, "%s: warning: a Markdown code fence (```) was sent as a message",
                 e->queue);
    if (run.unrouted > 0)
        cli_error(r->cli, "%s: %llu of them matched no subscription and were dropped", e->queue,
                  (unsigned long long)run.unrouted);
    return out_finish(&run.out, code >= 0 ? code : run.unrouted > 0 ? CLI_PARTLY : CLI_DONE);
}

/* -- the command ----------------------------------------------------------------------------- */

static int check(const struct cli *cli, struct enqueue *e) {
    int sources = (e->payload != NULL) + (e->file != NULL) + e->by_lines;
    if (sources > 1)
        return cli_usage_error(cli, "a PAYLOAD, --file or --lines: only one of them");
    if (sources == 0 && isatty(STDIN_FILENO))
        return cli_usage_error(
            cli, "no payload: give it as an argument, with --file, or on standard input");
    if (e->by_lines && e->idempotency_key != NULL)
        return cli_usage_error(
            cli, "--idempotency-key is for one message and cannot be combined with --lines");
    if (e->by_lines && e->uid != NULL)
        return cli_usage_error(cli, "--uid is for one message and cannot be combined with --lines");
    const int code = e->uid != NULL ? uid_check_argument(cli, "--uid", e->uid) : -1;
    return code < 0 ? build_headers(cli, e) : code;
}

static struct enqueue given = {.priority = OPTION_NOT_GIVEN,
                               .delay_s = OPTION_NOT_GIVEN,
                               .ttl_s = OPTION_NOT_GIVEN,
                               .retries_max = OPTION_NOT_GIVEN};

static const struct option_spec options[] = {
    {.name = "routing-key",
     .letter = 'r',
     .value = "KEY",
     .text = &given.routing_key,
     .max = LIMIT_KEY,
     .help = "the key that subscriptions are matched against"},
    {.name = "file",
     .letter = 'f',
     .value = "FILE",
     .text = &given.file,
     .help = "read the payload from FILE (-: standard input)"},
    {.name = "lines",
     .letter = 'l',
     .flag = &given.by_lines,
     .help = "send each line of standard input as a message; trailing blank lines are ignored"},
    {.name = "priority",
     .letter = 'p',
     .value = "N",
     .number = &given.priority,
     .max = 9,
     .help = "priority from 0 (lowest) to 9 (highest)"},
    {.name = "delay",
     .value = "S",
     .seconds = &given.delay_s,
     .max = LIMIT_DELAY_SECONDS,
     .help = "delay delivery by S seconds"},
    {.name = "ttl",
     .value = "S",
     .seconds = &given.ttl_s,
     .min = 1,
     .max = LIMIT_DELAY_SECONDS,
     .help = "dead-letter the message unless it succeeds within S seconds"},
    {.name = "key",
     .letter = 'k',
     .value = "KEY",
     .text = &given.key,
     .max = LIMIT_KEY,
     .help = "ordering key (message group)"},
    {.name = "header",
     .letter = 'H',
     .value = "K=V",
     .list = &given.headers,
     .help = "set a header; may be repeated"},
    {.name = "uid",
     .value = "UID",
     .text = &given.uid,
     .help = "your address for the message, for nixie outcome and nixie cancel --uid"},
    {.name = "message-id",
     .value = "ID",
     .text = &given.message_id,
     .max = STANDARD_PROPERTY_BYTES_MAX,
     .help = "your id for the message, for nixie show and filters"},
    {.name = "correlation-id",
     .value = "ID",
     .text = &given.correlation_id,
     .max = STANDARD_PROPERTY_BYTES_MAX,
     .help = "id of a related request or message"},
    {.name = "content-type",
     .value = "TYPE",
     .text = &given.content_type,
     .max = STANDARD_PROPERTY_BYTES_MAX,
     .help = "media type of the payload"},
    {.name = "max-retries",
     .value = "N",
     .number = &given.retries_max,
     .min = 1,
     .max = LIMIT_RETRIES,
     .help = "dead-letter the message after N failed attempts"},
    {.name = "idempotency-key",
     .value = "KEY",
     .text = &given.idempotency_key,
     .max = LIMIT_IDEMPOTENCY_KEY,
     .help = "deduplication key that makes the command safe to repeat"},
    OPTION_END,
};

static int run_enqueue(struct cli *cli, char **args) {
    given.queue = args[0];
    given.payload = args[1];
    buf_init(&given.headers_json, TEXT_BYTES_MAX);
    int code = check(cli, &given);
    if (code < 0)
        code =
            given.by_lines ? enqueue_lines(cli->remote, &given) : enqueue_one(cli->remote, &given);
    buf_release(&given.headers_json);
    return code;
}

const struct command enqueue_command = {
    .name = "enqueue",
    .summary = "Send messages to a queue",
    .usage = "QUEUE [PAYLOAD | - | --file FILE | --lines] [options]",
    .help = "The payload may be binary, and is read from standard input if PAYLOAD is omitted.\n"
            "--lines sends atomic batches of 1000 messages.\n",
    .examples = "  nixie enqueue emails '{\"to\": \"a@example.org\"}'\n"
                "  nixie enqueue images --file cat.png --header type=image/png --priority 9\n"
                "  nixie enqueue urls --lines < urls.txt\n",
    .args_min = 1,
    .args_max = 2,
    .takes_queue = true,
    .options = options + 1, /* without --routing-key */
    .run = run_enqueue,
};

static int run_publish(struct cli *cli, char **args) {
    given.to_topic = true;
    int code = input_check_topic(cli, args[0]);
    return code < 0 ? run_enqueue(cli, args) : code;
}

const struct command publish_command = {
    .name = "publish",
    .summary = "Publish a message to a topic, or each line of standard input",
    .usage = "TOPIC [PAYLOAD | - | --file FILE | --lines] [options]",
    .help =
        "Each matching subscription gets a copy. If one of their queues is full, nothing is published.\n"
        "A message that matches no subscription is dropped, and the exit status is then 3. Payloads are read\n"
        "as by nixie enqueue.\n",
    .examples = "  nixie publish orders '{\"order\": 17}' --routing-key eu.paid\n"
                "  nixie publish clicks --lines < clicks.ndjson\n",
    .args_min = 1,
    .args_max = 2,
    .options = options,
    .run = run_publish,
};
