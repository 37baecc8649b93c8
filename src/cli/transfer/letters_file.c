#include "cli/transfer/letters_file.h"

#include "base/clock.h"
#include "base/encoding.h"
#include "cli/remote.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* -- reading --------------------------------------------------------------------------------- */

static int __attribute__((format(printf, 2, 3)))
refuse(const struct letters_reader *r, const char *format, ...) {
    char text[400];
    va_list ap;
    va_start(ap, format);
    (void)vsnprintf(text, sizeof text, format, ap);
    va_end(ap);
    cli_error(r->cli, "%s, line %llu: %s; nothing was imported", r->name,
              (unsigned long long)r->lines.count, text);
    return CLI_FAILED;
}

/* After the reader of lines has said why. */
static int refuse_unreadable(const struct letters_reader *r) {
    cli_error(r->cli, "%s: nothing was imported", r->name);
    return CLI_FAILED;
}

static int refuse_json(const struct letters_reader *r, const struct json_error *e) {
    return refuse(r, "at byte %d: %s", e->column, e->text);
}

/* -1 when `v` is a manifest, which is then taken over. */
static int take_manifest(struct letters_reader *r, const struct json *v) {
    struct span queue = reply_text(v, "queue"), exported_at = reply_text(v, "exported_at");
    int64_t version = reply_number(v, "nixie_export", -1), count = reply_number(v, "count", -1),
            fence = reply_number(v, "fence", -1);
    if (version < 1)
        return refuse(r, "not the manifest of a nixie export");
    if (version > LETTERS_FILE_VERSION)
        return refuse(r, "version %lld, but this nixie knows only up to %d", (long long)version,
                      LETTERS_FILE_VERSION);
    if (queue.n == 0 || queue.n > LIMIT_QUEUE_NAME || memchr(queue.p, '\0', queue.n) != NULL ||
        count < 0 || fence < 0 || time_parse(exported_at, &r->manifest.exported_at) != OK)
        return refuse(r, "the manifest is damaged");
    (void)snprintf(r->manifest.queue, sizeof r->manifest.queue, "%.*s", (int)queue.n,
                   (const char *)queue.p);
    r->manifest.count = (uint64_t)count;
    r->manifest.fence = (uint64_t)fence;
    const struct json *any_state = json_get(v, "any_state");
    r->manifest.is_any_state = json_is(any_state, JSON_BOOL) && json_bool(any_state);
    return -1;
}

/* What the checksum is over, and what it is. */
static int take_checksum(struct letters_reader *r, struct span line) {
    while (line.n > 0 && line.p[line.n - 1] == ' ')
        line.n--;
    if (line.n <= LETTERS_CHECKSUM_BYTES)
        return refuse(r, "the manifest is damaged");
    struct span head = span_of(line.p, line.n - LETTERS_CHECKSUM_BYTES);
    r->head = letters_hash(head);
    memcpy(r->checksum, line.p + head.n, LETTERS_CHECKSUM_BYTES);
    return -1;
}

int letters_reader_init(struct letters_reader *r, const struct cli *cli, const char *name, int fd) {
    *r = (struct letters_reader){.cli = cli, .name = name};
    input_lines_init(&r->lines, fd, INPUT_LINE_MAX);
    r->lines.name = name;
    if (lseek(fd, 0, SEEK_SET) != 0) {
        cli_error(cli, "%s: cannot be read from its beginning", name);
        return CLI_FAILED;
    }
    struct span line;
    struct json_error e;
    int got = input_lines_next(&r->lines, cli, &line);
    if (got < 0)
        return refuse_unreadable(r);
    if (got == 0) {
        cli_error(cli, "%s: empty; nothing was imported", name);
        return CLI_FAILED;
    }
    struct json *v = json_parse(line, &e);
    int code = v == NULL ? refuse_json(r, &e) : take_manifest(r, v);
    json_free(v);
    return code < 0 ? take_checksum(r, line) : code;
}

void letters_reader_release(struct letters_reader *r) {
    input_lines_release(&r->lines);
}

int letters_reader_next(struct letters_reader *r, struct span *ret_line) {
    for (;;) {
        struct span line;
        int got = input_lines_next(&r->lines, r->cli, &line);
        if (got <= 0)
            return got;
        bool is_past_letters = r->lines.count > r->manifest.count + 1;
        if (is_past_letters && encoding_trim(line).n == 0) /* editors add blank lines */
            continue;
        *ret_line = line;
        return 1;
    }
}

uint64_t letters_reader_line(const struct letters_reader *r) {
    return r->lines.count;
}

/* -- verifying ------------------------------------------------------------------------------- */

struct verification {
    struct letters_reader reader;
    struct letters_sum sum;
    uint64_t letters;
    int64_t died_at_ms, dead_seq, dead_seq_max; /* of the letter before; the highest of all */
};

/* What every letter has, and the order they stand in. The server judges the rest. */
static int check_letter(struct verification *v, const struct json *letter) {
    const struct letters_reader *r = &v->reader;
    if (r->manifest.is_any_state)
        return json_is(letter, JSON_OBJECT) ? -1 : refuse(r, "not a message");
    int64_t id = reply_number(letter, "id", -1),
            died_at_ms = reply_number(letter, "died_at_ms", -1),
            dead_seq = reply_number(json_get(letter, "death"), "dead_seq", -1);
    if (id < 1 || died_at_ms < 0 || dead_seq < 1 ||
        (json_get(letter, "payload") == NULL && json_get(letter, "payload_base64") == NULL))
        return refuse(r, "not a dead letter");
    if (died_at_ms < v->died_at_ms || (died_at_ms == v->died_at_ms && dead_seq <= v->dead_seq))
        return refuse(r, "out of order: older than the dead letter on the previous line");
    if ((uint64_t)dead_seq > r->manifest.fence)
        return refuse(r, "the dead letter is newer than the fence in the manifest");
    v->died_at_ms = died_at_ms;
    v->dead_seq = dead_seq;
    v->dead_seq_max = dead_seq > v->dead_seq_max ? dead_seq : v->dead_seq_max;
    return -1;
}

static int check_line(struct verification *v, struct span line) {
    struct json_error e;
    if (++v->letters > v->reader.manifest.count)
        return refuse(&v->reader, "more dead letters than the %llu declared in the manifest",
                      (unsigned long long)v->reader.manifest.count);
    struct json *letter = json_parse(line, &e);
    int code = letter == NULL ? refuse_json(&v->reader, &e) : check_letter(v, letter);
    json_free(letter);
    letters_sum_add(&v->sum, line);
    return code;
}

static int check_letters(struct verification *v) {
    struct span line;
    int got, code = -1;
    while (code < 0 && (got = letters_reader_next(&v->reader, &line)) != 0)
        code = got < 0 ? refuse_unreadable(&v->reader) : check_line(v, line);
    if (code < 0 && v->letters < v->reader.manifest.count)
        code = refuse(&v->reader, "the file is truncated after %llu of %llu dead letters",
                      (unsigned long long)v->letters, (unsigned long long)v->reader.manifest.count);
    if (code < 0 && (uint64_t)v->dead_seq_max != v->reader.manifest.fence)
        code = refuse(&v->reader, "no dead letter matches the fence in the manifest");
    return code;
}

static int check_sum(const struct verification *v) {
    struct buf expected;
    buf_init(&expected, LETTERS_CHECKSUM_BYTES);
    letters_checksum_write(v->sum, &v->reader.head, &expected);
    bool is_right =
        span_equal(buf_span(&expected), span_of(v->reader.checksum, LETTERS_CHECKSUM_BYTES));
    buf_release(&expected);
    if (is_right)
        return -1;
    cli_error(v->reader.cli,
              "%s: the checksum in line 1 does not match: the file was changed after it was "
              "written; nothing was imported",
              v->reader.name);
    return CLI_FAILED;
}

int letters_verify(const struct cli *cli, const char *name, int fd, struct manifest *ret) {
    struct verification v = {.letters = 0};
    int code = letters_reader_init(&v.reader, cli, name, fd);
    if (code < 0)
        code = check_letters(&v);
    if (code < 0)
        code = check_sum(&v);
    if (code < 0)
        *ret = v.reader.manifest;
    letters_reader_release(&v.reader);
    return code;
}
