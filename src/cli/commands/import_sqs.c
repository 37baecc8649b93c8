/* nixie import-sqs: queues as the AWS CLI prints their attributes. The server is asked for each as an SDK would ask it,
 * so a queue gets what CreateQueue gives it. */
#include "cli/commands/commands.h"
#include "cli/input.h"
#include "cli/options.h"
#include "cli/remote.h"
#include "cli/text.h"
#include "cli/transfer/carried.h"
#include "cli/transfer/sqs_export.h"

#include "base/glob.h"
#include "base/mem.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

enum { FILE_BYTES_MAX = LIMIT_BODY_MOST };

enum stand { STAND_WAITS, STAND_MADE, STAND_THERE, STAND_LEFT }; /* of a queue */

struct import {
    const struct cli *cli;
    struct remote *remote;
    struct sqs_export found; /* by name once they are read */
    enum stand *stands;
    struct import_report report;
    bool is_dry;
};

/* -- what cannot be carried ------------------------------------------------------------------ */

static void leave(struct import *im, const struct sqs_queue *q, const char *attribute,
                  struct span why) {
    struct buf what;
    buf_init(&what, TEXT_BYTES_MAX);
    buf_printf(&what, "%s%squeue '", attribute, attribute[0] != '\0' ? " of " : "");
    buf_add_span(&what, q->name);
    buf_add_byte(&what, '\'');
    import_report_skip(&im->report, buf_span(&what), why);
    buf_release(&what);
}

enum use { USE_SENT, USE_TOLD, USE_NONE };

/* What becomes of an attribute; `why` is said when it means something. */
static const struct attribute {
    const char *name;
    enum use use;
    const char *why;
} attributes[] = {
    {"ApproximateNumberOfMessages", USE_NONE, NULL},
    {"ApproximateNumberOfMessagesDelayed", USE_NONE, NULL},
    {"ApproximateNumberOfMessagesNotVisible", USE_NONE, NULL},
    {"ContentBasedDeduplication", USE_SENT, NULL},
    {"CreatedTimestamp", USE_NONE, NULL},
    {"DeduplicationScope", USE_SENT, NULL},
    {"DelaySeconds", USE_SENT, NULL},
    {"FifoQueue", USE_SENT, NULL},
    {"FifoThroughputLimit", USE_SENT, NULL},
    {"KmsDataKeyReusePeriodSeconds", USE_NONE, NULL},
    {"KmsMasterKeyId", USE_TOLD, "Nixie has no Key Management Service and does not encrypt"},
    {"LastModifiedTimestamp", USE_NONE, NULL},
    {"MaximumMessageSize", USE_SENT, NULL},
    {"MessageRetentionPeriod", USE_SENT, NULL},
    {"Policy", USE_SENT, "is kept and returned, but does not decide who may use the queue"},
    {"QueueArn", USE_NONE, NULL},
    {"ReceiveMessageWaitTimeSeconds", USE_SENT, NULL},
    {"RedriveAllowPolicy", USE_SENT, NULL},
    {"RedrivePolicy", USE_SENT, NULL},
    {"SqsManagedSseEnabled", USE_NONE, NULL},
    {"VisibilityTimeout", USE_SENT, NULL},
};

static const struct attribute *attribute_find(struct span name) {
    static const struct attribute unknown = {"", USE_TOLD, "Nixie does not know this attribute"};
    for (size_t i = 0; i < sizeof attributes / sizeof attributes[0]; i++) {
        if (span_equal_str(name, attributes[i].name))
            return &attributes[i];
    }
    return &unknown;
}

static void tell_attributes(struct import *im, const struct sqs_queue *q) {
    for (size_t i = 0; i < json_count(q->attributes); i++) {
        struct span name = json_name_at(q->attributes, i);
        const struct json *v = json_member_at(q->attributes, i);
        const char *why = attribute_find(name)->why;
        if (why != NULL && !(json_is(v, JSON_STRING) && json_string(v).n == 0))
            leave(im, q, (const char *)name.p, span_str(why));
    }
}

/* -- asking the server ----------------------------------------------------------------------- */

static void begin(struct import *im, const char *operation, const struct sqs_queue *q,
                  struct json_writer *w) {
    struct remote *r = im->remote;
    remote_begin(r);
    buf_add_byte(&r->path, '/');
    remote_header(r, "X-Amz-Target: AmazonSQS.", operation);
    if (im->cli->token != NULL)
        remote_header(r, "X-Amz-Security-Token: ", im->cli->token);
    json_writer_init(w, &r->body);
    json_begin(w, '{');
    json_name(w, "QueueName");
    json_put_string(w, q->name);
}

static void put_attributes(const struct sqs_queue *q, const char *without, struct json_writer *w) {
    json_begin(w, '{');
    for (size_t i = 0; i < json_count(q->attributes); i++) {
        struct span name = json_name_at(q->attributes, i);
        if (attribute_find(name)->use != USE_SENT || span_equal_str(name, without))
            continue;
        json_name(w, (const char *)name.p);
        struct buf value;
        buf_init(&value, TEXT_BYTES_MAX);
        json_dump(json_member_at(q->attributes, i), &value);
        json_put_raw(w, buf_span(&value));
        buf_release(&value);
    }
    json_end(w, '}');
}

/* -1, also when the server refuses this queue; else the exit code, said. */
static int send_it(struct import *im, const struct sqs_queue *q) {
    struct remote *r = im->remote;
    remote_run(r, "POST", 0);
    struct span message = reply_text(r->reply, "message");
    if (remote_is_success(r) || (r->status == 400 && message.n > 0))
        return -1;
    if (message.n == 0)
        return remote_check(r, "Amazon SQS");
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    text_escape(q->name, TEXT_ONE_LINE, &text);
    buf_add_str(&text, ": ");
    text_escape(message, TEXT_ONE_LINE, &text);
    cli_error(im->cli, "%.*s", (int)text.n, (const char *)text.p);
    buf_release(&text);
    return remote_exit_code(r->status);
}

/* Without the value, which Amazon's words repeat. */
static struct span reason_of(struct span message) {
    static const char mark[] = "Reason: ";
    const uint8_t *at = message.n > 0 ? memmem(message.p, message.n, mark, sizeof mark - 1) : NULL;
    size_t skipped = at != NULL ? (size_t)(at - message.p) + sizeof mark - 1 : 0;
    return span_of(message.p + skipped, message.n - skipped);
}

static void put_planned_target(const struct sqs_queue *q, const struct sqs_queue *target,
                               struct json_writer *w) {
    const struct json *allowed = json_get(target->attributes, "RedriveAllowPolicy");
    json_name(w, "DryRunTarget");
    json_begin(w, '{');
    body_put_flag(w, "Fifo", glob_match(span_str("*.fifo"), target->name));
    if (allowed != NULL) {
        json_name(w, "RedriveAllowPolicy");
        json_put_value(w, allowed);
    }
    json_name(w, "Attributes");
    put_attributes(q, "", w);
    json_end(w, '}');
}

/* `new_target` is its dead-letter queue if this import creates that, or else NULL. */
static int carry(struct import *im, size_t i, const struct sqs_queue *new_target) {
    const struct sqs_queue *q = &im->found.queues[i];
    struct json_writer w;
    begin(im, "GetQueueUrl", q, &w);
    json_end(&w, '}');
    int code = send_it(im, q);
    if (code >= 0)
        return code;
    bool is_there = remote_is_success(im->remote);
    begin(im, "CreateQueue", q, &w);
    json_name(&w, "Attributes");
    put_attributes(q, im->is_dry && new_target != NULL ? "RedrivePolicy" : "", &w);
    if (im->is_dry) {
        json_name(&w, "DryRun");
        json_put_bool(&w, true);
    }
    if (im->is_dry && new_target != NULL)
        put_planned_target(q, new_target, &w);
    json_end(&w, '}');
    code = send_it(im, q);
    if (code >= 0)
        return code;
    if (remote_is_success(im->remote)) {
        im->stands[i] = is_there ? STAND_THERE : STAND_MADE;
        tell_attributes(im, q);
    } else {
        im->stands[i] = STAND_LEFT;
        leave(im, q, "", reason_of(reply_text(im->remote->reply, "message")));
    }
    return -1;
}

/* -- all of them ----------------------------------------------------------------------------- */

static int compare(const void *a, const void *b) {
    const struct sqs_queue *x = a, *y = b;
    int by_name = span_compare(x->name, y->name);
    return by_name != 0 ? by_name : span_compare(x->arn, y->arn);
}

/* Where the queue's dead-letter queue is; `count` when it is in no file. */
static size_t target_find(const struct sqs_export *e, struct span target) {
    size_t low = 0, high = e->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (span_compare(e->queues[middle].name, target) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low < e->count && span_equal(e->queues[low].name, target) ? low : e->count;
}

/* A queue of another region or account may have the same name. */
static void leave_doubles(struct import *im) {
    struct sqs_export *e = &im->found;
    for (size_t i = 1, first = 0; i < e->count; i++) {
        if (!span_equal(e->queues[i].name, e->queues[first].name)) {
            first = i;
            continue;
        }
        im->stands[i] = STAND_LEFT;
        if (span_equal(e->queues[i].arn, e->queues[first].arn))
            continue;
        struct buf why;
        buf_init(&why, TEXT_BYTES_MAX);
        buf_add_span(&why, e->queues[i].arn);
        buf_add_str(&why, " has the same name as ");
        buf_add_span(&why, e->queues[first].arn);
        leave(im, &e->queues[i], "", buf_span(&why));
        buf_release(&why);
    }
}

/* A queue comes after its dead-letter queue, in which order ever they were found. */
static int carry_all(struct import *im) {
    const struct sqs_export *e = &im->found;
    bool goes_on = true;
    while (goes_on) {
        goes_on = false;
        for (size_t i = 0; i < e->count; i++) {
            size_t target = target_find(e, e->queues[i].target);
            bool is_known = target < e->count;
            if (im->stands[i] != STAND_WAITS || (is_known && im->stands[target] == STAND_WAITS))
                continue;
            int code = carry(
                im, i, is_known && im->stands[target] == STAND_MADE ? &e->queues[target] : NULL);
            if (code >= 0)
                return code;
            goes_on = true;
        }
    }
    for (size_t i = 0; i < e->count; i++) {
        if (im->stands[i] == STAND_WAITS)
            leave(im, &e->queues[i], "", span_str("its dead letters would come back to it"));
    }
    return -1;
}

static int64_t count(const struct import *im, enum stand stand) {
    int64_t n = 0;
    for (size_t i = 0; i < im->found.count; i++)
        n += im->stands[i] == stand;
    return n;
}

static int import(struct import *im) {
    struct sqs_export *e = &im->found;
    if (e->count > 0)
        qsort(e->queues, e->count, sizeof *e->queues, compare);
    im->stands = mem_alloc((e->count + 1) * sizeof *im->stands);
    leave_doubles(im);
    int code = carry_all(im);
    if (code >= 0)
        return count(im, STAND_MADE) > 0 && !im->is_dry ? CLI_PARTLY : code;
    import_report_section(&im->report, "queues", count(im, STAND_MADE), count(im, STAND_THERE));
    return import_report_print(&im->report, im->cli, OPTION_CHOICES("queues"), span_of(NULL, 0));
}

/* -- files ----------------------------------------------------------------------------------- */

static int read_file(struct import *im, const char *path) {
    struct buf text;
    struct sqs_export_error error;
    buf_init(&text, TEXT_BYTES_MAX);
    int code = input_read_text(im->cli, path, FILE_BYTES_MAX, &text);
    if (code < 0 && !sqs_export_read(&im->found, buf_span(&text), &error)) {
        const char *name = strcmp(path, "-") == 0 ? "standard input" : path;
        if (error.line > 0)
            cli_error(im->cli, "%s:%u: %s", name, error.line, error.text);
        else
            cli_error(im->cli, "%s: %s", name, error.text);
        code = CLI_FAILED;
    }
    buf_release(&text);
    return code;
}

static int is_shown(const struct dirent *e) {
    return e->d_name[0] != '.';
}

static int read_folder(struct import *im, const char *path) {
    struct dirent **entries;
    int n = scandir(path, &entries, is_shown, alphasort), code = -1;
    if (n < 0) {
        cli_error(im->cli, "%s: %s", path, strerror(errno));
        return CLI_FAILED;
    }
    for (int i = 0; i < n; i++) {
        struct stat s;
        struct buf name;
        buf_init(&name, TEXT_BYTES_MAX);
        buf_printf(&name, "%s/%s", path, entries[i]->d_name);
        buf_add_byte(&name, '\0');
        if (code < 0 && stat((const char *)name.p, &s) == 0 && S_ISREG(s.st_mode))
            code = read_file(im, (const char *)name.p);
        buf_release(&name);
        free(entries[i]);
    }
    free(entries);
    if (code < 0 && im->found.count == 0) {
        cli_error(im->cli, "%s: has no files", path);
        code = CLI_FAILED;
    }
    return code;
}

static bool is_dry;

static const struct option_spec options[] = {
    {.name = "dry-run", .flag = &is_dry, .help = "preview the import without changing anything"},
    OPTION_END,
};

/* As an SDK does: a server without access keys doesn't look at it. */
static void sign(struct remote *r) {
    const char *key = getenv("AWS_ACCESS_KEY_ID"), *secret = getenv("AWS_SECRET_ACCESS_KEY");
    if (key == NULL || key[0] == '\0' || secret == NULL || secret[0] == '\0')
        return;
    (void)curl_easy_setopt(r->easy, CURLOPT_AWS_SIGV4, "aws:amz:us-east-1:sqs");
    (void)curl_easy_setopt(r->easy, CURLOPT_USERNAME, key);
    (void)curl_easy_setopt(r->easy, CURLOPT_PASSWORD, secret);
}

static int run_import_sqs(struct cli *cli, char **args) {
    struct remote remote;
    struct cli without_token = *cli; /* the header of the signature is that of the token */
    without_token.token = NULL;
    remote_init(&remote, &without_token);
    sign(&remote);
    struct import im = {.cli = cli, .remote = &remote, .is_dry = is_dry};
    struct stat s;
    import_report_init(&im.report, is_dry);
    int code = -1;
    for (size_t i = 0; args[i] != NULL && code < 0; i++) {
        bool is_folder = stat(args[i], &s) == 0 && S_ISDIR(s.st_mode);
        code = is_folder ? read_folder(&im, args[i]) : read_file(&im, args[i]);
    }
    if (code < 0)
        code = import(&im);
    free(im.stands);
    sqs_export_release(&im.found);
    import_report_release(&im.report);
    remote_release(&remote);
    return code;
}

const struct command import_sqs_command = {
    .name = "import-sqs",
    .summary = "Import queue definitions from Amazon SQS",
    .usage = "FILE|FOLDER|- ... [options]",
    .help =
        "Reads queue attributes in the JSON or YAML output of the AWS CLI; a file may describe several\n"
        "queues. Queues are configured as by CreateQueue, and unsupported attributes are reported. Existing\n"
        "queues are unchanged, so the import is safe to repeat. Messages are not imported.\n"
        "The exit status is 3 if any queue or attribute is not imported.\n\n"
        "If the server requires access keys, set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.\n",
    .examples =
        "  aws sqs get-queue-attributes --queue-url URL --attribute-names All | nixie import-sqs - --dry-run\n"
        "  nixie import-sqs queues/\n",
    .args_min = 1,
    .args_max = -1,
    .options = options,
    .run = run_import_sqs,
};
