/* nixie export. The file is written in one go, its first line last: room is left for it, since only
 * at the end it is known how many letters there are. */
#include "backup/export.h"
#include "base/clock.h"
#include "cli/commands/commands.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/shared/letters.h"
#include "cli/shared/spool.h"
#include "cli/shared/ticker.h"
#include "cli/text.h"
#include "cli/transfer/letters_file.h"
#include "cli/when.h"
#include "model/message.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { PATH_BYTES = 4096 };

struct export {
    bool has_masked, is_sent;
    const char *from; /* a backup; NULL: the server */
    struct option_list states;
    bool has_omissions; /* damaged messages or parked keys, which were reported */
    int64_t in_flight;  /* letters that consumers held when the export began */
    struct subject subject;
    const char *to;        /* NULL: standard output */
    char part[PATH_BYTES]; /* the file's name until it is whole */
    FILE *file;
    size_t room; /* bytes left for the manifest */
    struct manifest manifest;
    struct letters_sum sum;
    int64_t until_ms; /* the newest death when it began */
    struct ticker ticker;
};

/* -- the file -------------------------------------------------------------------------------- */

static int fail_file(const struct cli *cli, const struct export *e) {
    cli_error(cli, "%s: %s", e->to != NULL ? e->to : "a temporary file", strerror(errno));
    return CLI_FAILED;
}

static void add_manifest(const struct export *e, struct buf *out) {
    manifest_write(&e->manifest, &e->sum, out);
}

/* Leaves room for the longest manifest that can be. */
static int write_room(const struct cli *cli, struct export *e) {
    struct buf longest;
    buf_init(&longest, TEXT_BYTES_MAX);
    e->manifest.count = e->manifest.fence = UINT64_MAX;
    add_manifest(e, &longest);
    e->manifest.count = e->manifest.fence = 0;
    e->room = longest.n;
    buf_release(&longest);
    int written = fprintf(e->file, "%*s\n", (int)e->room, "");
    return written < 0 ? fail_file(cli, e) : -1;
}

static int open_file(const struct cli *cli, struct export *e) {
    int fd;
    if (e->to == NULL) {
        fd = spool_open(cli);
        if (fd < 0)
            return CLI_FAILED;
    } else {
        struct stat there;
        int n = snprintf(e->part, sizeof e->part, "%s.part", e->to);
        if (n >= (int)sizeof e->part)
            return cli_usage_error(cli, "--to: the name is too long");
        if (stat(e->to, &there) == 0 && !S_ISREG(there.st_mode))
            return cli_usage_error(cli, "--to %s: not a regular file; use standard output", e->to);
        fd = open(e->part, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
        if (fd < 0)
            return fail_file(cli, e);
    }
    e->file = fdopen(fd, "w+");
    if (e->file == NULL) {
        (void)close(fd);
        return fail_file(cli, e);
    }
    return write_room(cli, e);
}

/* The first line, and then the file where it belongs. */
static int finish_file(const struct cli *cli, struct export *e) {
    struct buf line;
    if (fflush(e->file) != 0)
        return fail_file(cli, e);
    buf_init(&line, TEXT_BYTES_MAX);
    add_manifest(e, &line);
    ssize_t written = pwrite(fileno(e->file), line.p, line.n, 0);
    bool is_written = written == (ssize_t)line.n;
    buf_release(&line);
    if (!is_written)
        return fail_file(cli, e);
    if (e->to != NULL)
        return fsync(fileno(e->file)) != 0 || rename(e->part, e->to) != 0 ? fail_file(cli, e) : -1;
    if (lseek(fileno(e->file), 0, SEEK_SET) != 0)
        return fail_file(cli, e);
    return spool_copy(cli, fileno(e->file), "a temporary file", STDOUT_FILENO, "standard output");
}

static void close_file(struct export *e, bool is_whole) {
    if (e->file != NULL)
        (void)fclose(e->file);
    if (e->file != NULL && e->to != NULL && !is_whole)
        (void)unlink(e->part);
}

/* -- the letters ----------------------------------------------------------------------------- */

static int write_line(const struct cli *cli, struct export *e, struct span json) {
    struct buf line;
    buf_init(&line, TEXT_BYTES_MAX);
    text_add_json(json, false, 0, &line);
    letters_sum_add(&e->sum, buf_span(&line));
    buf_add_byte(&line, '\n');
    size_t written = fwrite(line.p, 1, line.n, e->file);
    bool is_written = written == line.n;
    buf_release(&line);
    return is_written ? -1 : fail_file(cli, e);
}

static int write_letter(const struct cli *cli, struct export *e, const struct json *letter) {
    struct buf json;
    buf_init(&json, TEXT_BYTES_MAX);
    json_dump_exact(letter, &json);
    int code = write_line(cli, e, buf_span(&json));
    buf_release(&json);
    return code;
}

/* Writes the letters of a page; *ret_is_end when those that come died after the export began. */
static int write_page(const struct cli *cli, struct export *e, const struct json *letters,
                      bool *ret_is_end) {
    for (size_t i = 0; i < json_count(letters); i++) {
        const struct json *letter = json_at(letters, i), *seq = letter_death(letter, "dead_seq");
        int64_t died_at_ms = reply_number(letter, "died_at_ms", -1);
        if (died_at_ms < 0 || !json_is(seq, JSON_INTEGER) || json_integer(seq) < 1) {
            cli_error(cli, "the server sent an invalid dead letter");
            return CLI_FAILED;
        }
        if (died_at_ms > e->until_ms) {
            *ret_is_end = true;
            return -1;
        }
        if (json_get(letter, "damaged") != NULL) {
            cli_error(cli, "dead letter %" PRId64 " is damaged on the server and is not exported",
                      reply_number(letter, "id", 0));
            e->has_omissions = true;
            continue;
        }
        e->has_masked |= json_get(letter, "masked") != NULL;
        int code = write_letter(cli, e, letter);
        if (code >= 0)
            return code;
        if ((uint64_t)json_integer(seq) > e->manifest.fence)
            e->manifest.fence = (uint64_t)json_integer(seq);
        ticker_count(&e->ticker, ++e->manifest.count);
    }
    return -1;
}

/* Letters may go on dying faster than they are written: those that are dead now are the ones. */
static int find_newest(struct remote *r, struct export *e) {
    struct subject any = {.queue = e->subject.queue};
    struct letters newest = {.subject = &any, .is_exact = true};
    const struct json *letters;
    int code = letters_check_queue(r, e->subject.queue);
    if (code >= 0)
        return code;
    e->in_flight = reply_number(r->reply, "dead_letters_in_flight", 0);
    code = letters_next(&newest, r, 1, &letters);
    if (code < 0)
        e->until_ms =
            json_count(letters) > 0 ? reply_number(json_at(letters, 0), "died_at_ms", 0) : 0;
    return code;
}

static int write_letters(struct remote *r, struct export *e) {
    struct letters pages = {
        .subject = &e->subject, .is_oldest_first = true, .has_payload = true, .is_exact = true};
    bool is_end = false;
    int code = -1;
    ticker_init(&e->ticker, r->cli, "exported", 0);
    while (code < 0 && !is_end && !pages.is_last) {
        const struct json *letters;
        code = letters_next(&pages, r, LIMIT_BATCH, &letters);
        if (code < 0)
            code = write_page(r->cli, e, letters, &is_end);
        if (code < 0) /* also after a page without a match */
            ticker_count(&e->ticker, e->manifest.count);
    }
    ticker_clear(&e->ticker);
    return code;
}

/* Writes the letters of a page of GET /queues/{queue}/export. Its last line has the next cursor, or is the manifest. */
static int write_sent_page(const struct cli *cli, struct export *e, struct span page,
                           struct buf *cursor) {
    int code = -1;
    buf_clear(cursor);
    while (code < 0 && page.n > 0) {
        const uint8_t *end = memchr(page.p, '\n', page.n);
        size_t n = end ? (size_t)(end - page.p) + 1 : page.n;
        struct json *line = json_parse(span_of(page.p, n), &(struct json_error){0});
        page = span_of(page.p + n, page.n - n);
        if (line == NULL) {
            cli_error(cli, "the server sent an invalid export");
            code = CLI_FAILED;
        } else if (page.n == 0) {
            buf_add_span(cursor, reply_text(line, "next"));
            const int64_t damaged = reply_number(line, "damaged", 0);
            if (damaged > 0) {
                cli_error(cli, "damaged on the server and not exported: %" PRId64, damaged);
                e->has_omissions = true;
            }
        } else {
            e->has_masked |= json_get(line, "masked") != NULL;
            code = write_letter(cli, e, line);
            e->manifest.fence = ++e->manifest.count;
        }
        json_free(line);
    }
    buf_add_byte(cursor, '\0');
    return code;
}

static int write_sent(struct remote *r, struct export *e) {
    struct buf cursor = {.max = SIZE_MAX};
    int code;
    ticker_init(&e->ticker, r->cli, "exported", 0);
    do {
        remote_begin_queue(r, e->subject.queue);
        buf_add_str(&r->path, "/export?sent=yes");
        remote_query(r, "cursor", (const char *)cursor.p);
        remote_run(r, "GET", 0);
        code = remote_is_success(r) ? write_sent_page(r->cli, e, buf_span(&r->received), &cursor)
                                    : remote_check(r, e->subject.queue);
        ticker_count(&e->ticker, e->manifest.count);
    } while (code < 0 && cursor.n > 1 && cursor.n <= LETTERS_CURSOR_MAX);
    ticker_clear(&e->ticker);
    buf_release(&cursor);
    return code;
}

/* -- from a backup --------------------------------------------------------------------------- */

static unsigned selected_states(const struct option_list *names) {
    unsigned states = names->n > 0 ? 0 : ~(1U << STATE_SUCCEEDED | 1U << STATE_DISCARDED);
    for (size_t i = 0; i < names->n; i++) {
        int state = state_parse(span_str(names->items[i]));
        if (state < 0)
            return 0;
        states |= 1U << state;
    }
    return states;
}

struct output {
    const struct cli *cli;
    struct export *export;
};

static bool write_message(void *ctx, struct span message) {
    const struct output *o = ctx;
    ticker_count(&o->export->ticker, ++o->export->manifest.count);
    return write_line(o->cli, o->export, message) < 0;
}

static void skip_message(void *ctx, uint64_t id) {
    const struct output *out = ctx;
    cli_error(out->cli, "message %" PRIu64 " is damaged in the backup and is not exported", id);
    out->export->has_omissions = true;
}

static void note_backup_time(const struct cli *cli, int64_t at) {
    char utc[TIME_TEXT_SIZE];
    struct buf local = {.max = SIZE_MAX};
    time_format(at, utc);
    when_add(span_str(utc), &local);
    cli_note(cli, "the backup is of %.*s", (int)local.n, (const char *)local.p);
    buf_release(&local);
}

static int write_backup(const struct cli *cli, struct export *e) {
    struct backup_export x = {.queue = span_str(e->subject.queue),
                              .states = selected_states(&e->states),
                              .write = write_message,
                              .skip = skip_message,
                              .ctx = &(struct output){cli, e}};
    ticker_init(&e->ticker, cli, "exported", 0);
    enum err err = backup_export(&x, e->from);
    ticker_clear(&e->ticker);
    if (err == OK) {
        note_backup_time(cli, x.backup_at);
        e->has_omissions |= x.keys_parked_by_hand > 0;
        if (x.keys_parked_by_hand > 0)
            cli_error(
                cli,
                "warning: the export omits the keys that were parked with nixie park (%" PRIu64
                "); park them in the destination before the import",
                x.keys_parked_by_hand);
        return -1;
    }
    if (err == ERR_NO_QUEUE) {
        cli_error(cli, "%s: the backup has no such queue", e->subject.queue);
        return CLI_NOT_FOUND;
    }
    if (err != ERR_REFUSED)
        cli_error(cli, "%s: %s", e->from, x.error);
    return CLI_FAILED;
}

/* -- the command ----------------------------------------------------------------------------- */

static void say_exported(const struct cli *cli, const struct export *e) {
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    text_add_counted(e->manifest.count, e->from ? "message" : "letter",
                     e->from ? "messages" : "letters", &text);
    cli_note(cli, "%s: %.*s exported%s%s", e->subject.queue, (int)text.n, (const char *)text.p,
             e->to != NULL ? " to " : "", e->to != NULL ? e->to : "");
    if (e->has_masked)
        cli_error(cli, "warning: the export lacks masked values, so it cannot be imported; "
                       "export from a backup with --from instead");
    if (e->in_flight > 0)
        cli_error(
            cli,
            "warning: the export omits letters while consumers of the dead-letter queue hold them; they held %lld at its start",
            (long long)e->in_flight);
    buf_release(&text);
}

static int run(struct remote *r, struct export *e) {
    int code = e->is_sent || e->from != NULL ? -1 : find_newest(r, e);
    if (code < 0)
        code = open_file(r->cli, e);
    if (code < 0)
        code = e->from != NULL ? write_backup(r->cli, e)
               : e->is_sent    ? write_sent(r, e)
                               : write_letters(r, e);
    if (code < 0)
        code = finish_file(r->cli, e);
    close_file(e, code < 0);
    if (code >= 0)
        return code;
    say_exported(r->cli, e);
    const bool is_partial = e->has_omissions || e->has_masked || e->in_flight > 0;
    return is_partial ? CLI_PARTLY : CLI_DONE;
}

static struct export given;
static const char *queue;

static const struct option_spec options[] = {
    OPTION_QUEUE(&queue),
    {.name = "to",
     .value = "FILE",
     .text = &given.to,
     .help = "write to FILE, replacing it only when the export is complete"},
    {.name = "sent",
     .flag = &given.is_sent,
     .help = "export the kept copies of letters that were sent to a source's broker"},
    {.name = "from",
     .value = "BACKUP",
     .text = &given.from,
     .help = "export unfinished messages and dead letters from a backup, without a server"},
    {.name = "state",
     .value = "STATE",
     .list = &given.states,
     .help = "with --from, export this state instead, such as succeeded (repeatable)"},
    OPTION_END,
};

/* Unlike subject_read, this never asks a server whether an argument is a queue. */
static int read_backup_subject(const struct cli *cli, char **args) {
    const char *name = queue != NULL ? queue : args[0];
    if (given.is_sent || (name != NULL && args[queue == NULL] != NULL))
        return cli_usage_error(cli, "--from takes no filter or --sent");
    if (selected_states(&given.states) == 0)
        return cli_usage_error(
            cli, "--state: must be pending, processing, parked, dead, succeeded or discarded");
    int code = subject_set(&given.subject, cli, name, "");
    return code < 0 && name != NULL ? input_check_queue(cli, name) : code;
}

static int run_export(struct cli *cli, char **args) {
    if (given.from == NULL && given.states.n > 0)
        return cli_usage_error(cli, "--state needs --from");
    int code = given.from != NULL ? read_backup_subject(cli, args)
                                  : subject_read(&given.subject, cli, queue, args);
    if (code < 0 && given.subject.queue == NULL)
        code = cli_usage_error(cli, "which queue?");
    if (code < 0 && given.is_sent && subject_has_filter(&given.subject))
        code = cli_usage_error(cli, "--sent takes no filter");
    if (code < 0) {
        struct manifest *m = &given.manifest;
        (void)snprintf(m->queue, sizeof m->queue, "%s", given.subject.queue);
        m->filter = subject_has_filter(&given.subject) ? subject_filter(&given.subject) : NULL;
        m->is_any_state = given.from != NULL;
        m->exported_at = clock_now_ms();
        code = run(cli->remote, &given);
    }
    subject_release(&given.subject);
    return code;
}

const struct command export_command = {
    .name = "export",
    .summary = "Export dead letters, or a queue from a backup",
    .usage = "QUEUE [FILTER] [options]",
    .help =
        "The first line is a manifest with a count and a checksum, followed by one dead letter per line.\n"
        "The dead letters remain in the queue. The exit status is 3 if the file lacks a letter or a part of\n"
        "one, such as a masked value.\n",
    .examples = "  nixie export emails > emails.ndjson\n"
                "  nixie export emails error:Timeout --to timeouts.ndjson\n"
                "  nixie export emails --from /backup/nixie --to emails.ndjson\n",
    .args_max = -1,
    .options = options,
    .run = run_export,
};
