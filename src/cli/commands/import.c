/* nixie import. The file is read three times: to check it, to ask the server about all of it, and to
 * send it. */
#include "cli/ask.h"
#include "cli/commands/commands.h"
#include "cli/input.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/remote.h"
#include "cli/shared/spool.h"
#include "cli/shared/ticker.h"
#include "cli/text.h"
#include "cli/transfer/letters_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { BATCH_BYTES = 8 * 1024 * 1024, WHAT_BYTES = 400 };
/* A batch exceeds one transaction of the server, and the dry run starts over with smaller ones. */
enum { BATCH_TOO_LARGE = -2 };

struct import {
    const char *file, *queue, *reason;
    bool is_dry, is_sure;
    int fd;
    int batch_max; /* messages per request */
    struct manifest manifest;
    uint64_t imported, known, elsewhere, renumbered;
};

static const char *name_of(const struct import *im) {
    return strcmp(im->file, "-") == 0 ? "standard input" : im->file;
}

/* -- what is read ---------------------------------------------------------------------------- */

/* What can be read only once is copied. */
static int open_file(const struct cli *cli, struct import *im) {
    struct stat st;
    bool is_stdin = strcmp(im->file, "-") == 0;
    int fd = is_stdin ? STDIN_FILENO : open(im->file, O_RDONLY | O_CLOEXEC);
    if (fd < 0 || fstat(fd, &st) != 0) {
        cli_error(cli, "%s: %s", name_of(im), strerror(errno));
        return CLI_FAILED;
    }
    if (!is_stdin && S_ISREG(st.st_mode)) {
        im->fd = fd;
        return -1;
    }
    int code = -1;
    im->fd = spool_open(cli);
    if (im->fd < 0)
        code = CLI_FAILED;
    else
        code = spool_copy(cli, fd, name_of(im), im->fd, "a temporary file");
    if (!is_stdin)
        (void)close(fd);
    return code;
}

/* -- what is sent ---------------------------------------------------------------------------- */

/* One reading of the file, in batches. */
struct pass {
    struct import *im;
    struct remote *r;
    bool is_dry;
    struct letters_reader reader;
    struct span waiting; /* a line that did not fit into the batch before; empty: none */
    uint64_t first_line; /* of the batch */
    uint64_t imported, known, elsewhere, renumbered;
    struct ticker ticker;
};

static void begin_batch(const struct pass *p, struct json_writer *w) {
    remote_begin(p->r);
    buf_add_str(&p->r->path, "/dead");
    if (p->is_dry)
        remote_query(p->r, "dry_run", "yes");
    json_writer_init(w, &p->r->body);
    json_begin(w, '{');
    body_put_text(w, "queue", p->im->queue);
    body_put_text(w, "reason", p->im->reason);
    json_name(w, "new_ids");
    json_put_bool(w, true);
    body_put_flag(w, "any_state", p->im->manifest.is_any_state);
    json_name(w, "letters");
    json_begin(w, '[');
}

/* Fills the body. The number of letters, 0 at the end, -1 and said on an error. */
static int read_batch(struct pass *p) {
    struct json_writer w;
    int n = 0, got = 1;
    begin_batch(p, &w);
    while (n < p->im->batch_max) {
        if (p->waiting.n == 0 && (got = letters_reader_next(&p->reader, &p->waiting)) <= 0)
            break;
        if (n > 0 && p->r->body.n + p->waiting.n > BATCH_BYTES)
            break;
        if (n == 0)
            p->first_line = letters_reader_line(&p->reader);
        json_put_raw(&w, p->waiting);
        p->waiting = span_of(NULL, 0);
        n++;
    }
    json_end(&w, ']');
    json_end(&w, '}');
    return got < 0 ? -1 : n;
}

/* Which line the server speaks of, by "letters[N]" at the beginning of what it says; 0: of none. */
static uint64_t line_meant(const struct pass *p) {
    static const char before[] = "letters[";
    const struct json *errors = json_get(p->r->reply, "errors");
    struct span text = reply_text(p->r->reply, "detail");
    if (json_is(errors, JSON_ARRAY) && json_count(errors) > 0)
        text = reply_text(json_at(errors, 0), "field");
    size_t start = sizeof before - 1;
    const uint8_t *end = text.n > start ? memchr(text.p, ']', text.n) : NULL;
    int64_t at;
    if (end == NULL || memcmp(text.p, before, start) != 0 ||
        text_number(span_of(text.p + start, (size_t)(end - text.p) - start), 0, LIMIT_BATCH, &at) !=
            OK)
        return 0;
    return p->first_line + (uint64_t)at;
}

static int explain_batch(const struct pass *p, int n) {
    char what[WHAT_BYTES];
    uint64_t line = line_meant(p);
    if (line > 0)
        (void)snprintf(what, sizeof what, "%s, line %llu", name_of(p->im),
                       (unsigned long long)line);
    else
        (void)snprintf(what, sizeof what, "%s, lines %llu to %llu", name_of(p->im),
                       (unsigned long long)p->first_line,
                       (unsigned long long)p->first_line + (unsigned long long)n - 1);
    return remote_check(p->r, what);
}

static int send_batches(struct pass *p) {
    for (;;) {
        int n = read_batch(p);
        if (n <= 0)
            return n < 0 ? CLI_FAILED : -1;
        remote_run(p->r, "POST", 0);
        if (!remote_is_success(p->r))
            ticker_clear(&p->ticker);
        if (p->is_dry && p->r->status == 413 && n > 1 && line_meant(p) == 0) {
            p->im->batch_max = n / 2;
            return BATCH_TOO_LARGE;
        }
        int code = explain_batch(p, n);
        if (code >= 0)
            return code;
        p->imported += (uint64_t)reply_number(p->r->reply, "imported", 0);
        p->known += (uint64_t)reply_number(p->r->reply, "known", 0);
        p->elsewhere += (uint64_t)reply_number(p->r->reply, "elsewhere", 0);
        p->renumbered += (uint64_t)reply_number(p->r->reply, "renumbered", 0);
        ticker_count(&p->ticker, p->imported + p->known);
    }
}

/* Sends the whole file; -1 and what became of it, or the exit code. */
static int run_pass(struct remote *r, struct import *im, bool is_dry) {
    struct pass p = {.im = im, .r = r, .is_dry = is_dry};
    ticker_init(&p.ticker, r->cli, is_dry ? "checked" : "imported", im->manifest.count);
    int code = letters_reader_init(&p.reader, r->cli, name_of(im), im->fd);
    if (code < 0)
        code = send_batches(&p);
    ticker_clear(&p.ticker);
    letters_reader_release(&p.reader);
    im->imported = p.imported;
    im->known = p.known;
    im->elsewhere = p.elsewhere;
    im->renumbered = p.renumbered;
    return code;
}

/* -- the command ----------------------------------------------------------------------------- */

static int print_result(const struct cli *cli, const struct import *im) {
    struct buf text;
    struct json_writer w;
    struct json_error ignored;
    buf_init(&text, TEXT_BYTES_MAX);
    json_writer_init(&w, &text);
    json_begin(&w, '{');
    body_put_text(&w, "queue", im->queue);
    body_put_number(&w, "imported", (int64_t)im->imported);
    body_put_number(&w, "known", (int64_t)im->known);
    if (im->renumbered > 0)
        body_put_number(&w, "renumbered", (int64_t)im->renumbered);
    json_name(&w, "dry_run");
    json_put_bool(&w, im->is_dry);
    json_end(&w, '}');
    struct json *result = json_parse(buf_span(&text), &ignored);
    int code = out_only(cli, result);
    json_free(result);
    buf_release(&text);
    return code;
}

static int confirm(const struct cli *cli, const struct import *im) {
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    if (im->manifest.is_any_state)
        text_add_counted(im->imported, "message is added to ", "messages are added to ", &text);
    else
        text_add_counted(im->imported, "message becomes a dead letter of ",
                         "messages become dead letters of ", &text);
    text_escape(span_str(im->queue), TEXT_ONE_LINE, &text);
    if (im->known > 0) {
        buf_add_str(&text, "; ");
        text_add_counted(im->known, "already exists and is skipped",
                         "already exist and are skipped", &text);
    }
    if (im->manifest.is_any_state) {
        buf_add_str(&text, "; all but dead letters will be delivered");
    } else if (im->renumbered > 0) {
        buf_add_str(&text, "; ");
        text_add_counted(im->renumbered, "gets a new id, because its own is taken",
                         "get new ids, because theirs are taken", &text);
    }
    buf_add_str(&text, ". Import?");
    buf_add_byte(&text, '\0');
    int code = ask_yes(cli, (const char *)text.p);
    buf_release(&text);
    return code;
}

static int import_all(struct remote *r, struct import *im) {
    int code = run_pass(r, im, false);
    if (code < 0 || im->imported == 0)
        return code;
    cli_error(r->cli, "%llu of %llu %s were imported; repeat the command to resume",
              (unsigned long long)im->imported, (unsigned long long)im->manifest.count,
              im->manifest.is_any_state ? "messages" : "dead letters");
    return CLI_PARTLY;
}

/* An import would create the queue with the default policy, and deliver the messages without their ordering. */
static int require_queue(struct remote *r, const char *queue) {
    remote_begin_queue(r, queue);
    remote_run(r, "GET", 0);
    if (r->status != 404)
        return -1;
    cli_error(r->cli,
              "%s: no such queue; create it first with the policy that `nixie dump QUEUE --from "
              "BACKUP` prints, or pass --queue to use the default policy",
              queue);
    return CLI_NOT_FOUND;
}

static int run(struct remote *r, struct import *im) {
    int code = letters_verify(r->cli, name_of(im), im->fd, &im->manifest);
    if (code < 0 && im->queue == NULL && im->manifest.is_any_state)
        code = require_queue(r, im->manifest.queue);
    if (code >= 0)
        return code;
    if (im->queue == NULL)
        im->queue = im->manifest.queue;
    do
        code = run_pass(r, im, true);
    while (code == BATCH_TOO_LARGE);
    bool is_due = code < 0 && !im->is_dry && im->imported > 0;
    if (is_due && !im->is_sure)
        code = confirm(r->cli, im);
    if (is_due && code < 0)
        code = import_all(r, im);
    if (code < 0 && !im->is_dry && im->renumbered > 0)
        cli_note(r->cli, "%llu of them have new ids: the old one is their origin_id",
                 (unsigned long long)im->renumbered);
    if (code >= 0)
        return code;
    if (im->elsewhere > 0)
        cli_error(r->cli,
                  "%llu skipped, because the server has them in another queue or as discarded; "
                  "nixie undiscard restores those that are discarded",
                  (unsigned long long)im->elsewhere);
    code = print_result(r->cli, im);
    return code == CLI_DONE && im->elsewhere > 0 ? CLI_PARTLY : code;
}

static struct import given = {.fd = -1, .batch_max = LIMIT_BATCH};

static const struct option_spec options[] = {
    {.name = "queue",
     .value = "QUEUE",
     .text = &given.queue,
     .help = "import into QUEUE instead of the original queue"},
    {.name = "dry-run",
     .flag = &given.is_dry,
     .help = "preview the import without changing anything"},
    OPTION_YES(&given.is_sure),
    OPTION_REASON(&given.reason),
    OPTION_END,
};

static int run_import(struct cli *cli, char **args) {
    int code = given.queue != NULL ? input_check_queue(cli, given.queue) : -1;
    if (code < 0 && !given.is_dry && !given.is_sure && !isatty(STDIN_FILENO))
        code = cli_usage_error(cli, "cannot prompt without a terminal; this needs --yes");
    if (code >= 0)
        return code;
    given.file = args[0];
    code = open_file(cli, &given);
    if (code < 0)
        code = run(cli->remote, &given);
    if (given.fd >= 0)
        (void)close(given.fd);
    return code;
}

const struct command import_command = {
    .name = "import",
    .summary = "Import the messages of an export file",
    .usage = "FILE|- [options]",
    .help =
        "The whole file is validated first, locally and in a dry run on the server; nothing is imported from\n"
        "a damaged file. Messages that the server already has are skipped, and the exit status is 3 if one\n"
        "of those is discarded or in another queue. A dead letter whose id is in use gets a new id.\n"
        "In a file exported from a backup, messages that were not dead are enqueued in their original order.\n",
    .examples = "  nixie import emails.ndjson --dry-run\n"
                "  nixie import emails.ndjson --queue emails-from-old-server --yes\n",
    .args_min = 1,
    .args_max = 1,
    .options = options,
    .run = run_import,
};
