#include "cli/input.h"

#include "base/encoding.h"
#include "base/json.h"
#include "base/limits.h"
#include "cli/text.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

enum { READ_BYTES = 64 * 1024 };

/* 1: bytes came, 0: the end, -1: errno. At most n bytes. */
static int read_some(int fd, size_t n, struct buf *to) {
    for (;;) {
        ssize_t got = read(fd, buf_reserve(to, n), n);
        if (got > 0) {
            to->n += (size_t)got;
            return 1;
        }
        if (got == 0)
            return 0;
        if (errno != EINTR)
            return -1;
    }
}

int input_read_file(const struct cli *cli, const char *path, size_t bytes_max, struct buf *ret) {
    bool is_stdin = strcmp(path, "-") == 0;
    int fd = is_stdin ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        cli_error(cli, "%s: %s", path, strerror(errno));
        return CLI_FAILED;
    }
    int got = 1, code = -1;
    while (got > 0 && ret->n <= bytes_max) {
        size_t room = bytes_max + 1 - ret->n;
        got = read_some(fd, room < READ_BYTES ? room : READ_BYTES, ret);
    }
    if (got < 0) {
        cli_error(cli, "%s: %s", is_stdin ? "standard input" : path, strerror(errno));
        code = CLI_FAILED;
    } else if (ret->n > bytes_max) {
        cli_error(cli, "%s: longer than %zu bytes", is_stdin ? "standard input" : path, bytes_max);
        code = CLI_FAILED;
    }
    if (!is_stdin)
        (void)close(fd);
    return code;
}

int input_read_text(const struct cli *cli, const char *path, size_t bytes_max, struct buf *ret) {
    assert(ret->n == 0);
    const int code = input_read_file(cli, path, bytes_max, ret);
    if (code >= 0)
        return code;
    const struct file_text file = encoding_read(buf_span(ret));
    buf_consume(ret, ret->n - file.text.n);
    if (file.error == NULL)
        return -1;
    cli_error(cli, "%s: %s", strcmp(path, "-") == 0 ? "standard input" : path,
              encoding_describe(file).words);
    return CLI_FAILED;
}

int input_read_payload(const struct cli *cli, const char *path, size_t bytes_max, struct buf *ret) {
    assert(ret->n == 0);
    const int code = input_read_file(cli, path, bytes_max, ret);
    const struct span payload = buf_span(ret);
    if (code < 0 &&
        (encoding_skip_mark(payload).n < payload.n || span_starts_with(payload, "\xff\xfe") ||
         span_starts_with(payload, "\xfe\xff")))
        cli_note(cli, "the payload begins with a byte order mark and is sent unchanged");
    return code;
}

/* -- lines ----------------------------------------------------------------------------------- */

void input_lines_init(struct input_lines *in, int fd, size_t line_max) {
    *in = (struct input_lines){
        .fd = fd, .name = "standard input", .line_max = line_max, .separator = '\n'};
    buf_init(&in->pending, line_max + 1 + READ_BYTES);
}

void input_lines_release(struct input_lines *in) {
    buf_release(&in->pending);
}

/* The line has `n` bytes, and a newline after them unless it is the last. */
static int hand_out(struct input_lines *in, const struct cli *cli, size_t n, bool has_newline,
                    struct span *ret_line) {
    struct span line = span_of(in->pending.p + in->consumed, n);
    if (in->count == 0 && span_starts_with(line, "\x1f\x8b\x08")) {
        cli_error(cli, "%s is compressed with gzip; pipe it through zcat", in->name);
        return -1;
    }
    const bool is_payload = in->has_payloads && memchr(line.p, 0, line.n) == NULL;
    const char *error = is_payload ? NULL : encoding_read(line).error;
    if (error != NULL) {
        cli_error(cli, "%s: line %llu %s", in->name, (unsigned long long)in->count + 1, error);
        return -1;
    }
    if (in->count == 0)
        line = encoding_skip_mark(line);
    if (has_newline && line.n > 0 && line.p[line.n - 1] == '\r')
        line.n--;
    *ret_line = line;
    in->consumed += n + has_newline;
    in->scanned = 0;
    in->count++;
    return 1;
}

/* True if no line has ended with LF so far, but lines end with CR. */
static bool has_only_returns(const struct input_lines *in) {
    const struct span text = buf_span(&in->pending);
    return in->count == 0 && in->separator == '\n' && text.n > 0 &&
           memchr(text.p, '\n', text.n) == NULL && memchr(text.p, '\r', text.n) != NULL;
}

int input_lines_next(struct input_lines *in, const struct cli *cli, struct span *ret_line) {
    for (;;) {
        size_t left = in->pending.n - in->consumed;
        const uint8_t *start = left > 0 ? in->pending.p + in->consumed : NULL;
        const uint8_t *newline =
            left > 0 ? memchr(start + in->scanned, in->separator, left - in->scanned) : NULL;
        if (newline != NULL && (size_t)(newline - start) <= in->line_max)
            return hand_out(in, cli, (size_t)(newline - start), true, ret_line);
        in->scanned = left;
        if ((in->is_at_end || left > in->line_max) && has_only_returns(in)) {
            in->separator = '\r';
            in->scanned = 0;
            continue;
        }
        if (left > in->line_max) {
            cli_error(cli, "%s, line %llu: longer than %zu bytes", in->name,
                      (unsigned long long)in->count + 1, in->line_max);
            return -1;
        }
        if (in->is_at_end)
            return left > 0 ? hand_out(in, cli, left, false, ret_line) : 0;
        buf_consume(&in->pending, in->consumed);
        in->consumed = 0;
        int got = read_some(in->fd, READ_BYTES, &in->pending);
        if (got < 0) {
            cli_error(cli, "%s: %s", in->name, strerror(errno));
            return -1;
        }
        in->is_at_end = got == 0;
    }
}

/* -- ids ------------------------------------------------------------------------------------- */

void input_ids_release(struct input_ids *in) {
    if (in->is_reading)
        input_lines_release(&in->lines);
    buf_release(&in->lease);
}

bool input_parse_id(struct span text, uint64_t *ret) {
    int64_t v;
    if (text_number(text, 1, (int64_t)LIMIT_ID, &v) != OK)
        return false;
    *ret = (uint64_t)v;
    return true;
}

int input_ids_init(struct input_ids *in, const struct cli *cli, char **args) {
    for (size_t i = 0; args[i] != NULL; i++) {
        uint64_t id;
        if (strcmp(args[i], "-") != 0 && !input_parse_id(span_str(args[i]), &id))
            return cli_usage_error(cli, "%s: not an id (a whole number, 1 or more)%s", args[i],
                                   strcmp(cli->command->name, "replay") == 0 &&
                                           strchr(args[i], ':') != NULL
                                       ? "; nixie redrive takes filters"
                                       : "");
    }
    *in = (struct input_ids){.args = args};
    buf_init(&in->lease, INPUT_LINE_MAX);
    return -1;
}

/* A line as `nixie claim` or `nixie ls` prints it. */
static bool parse_object(struct input_ids *in, struct span line, struct input_id *ret) {
    struct json_error ignored;
    struct json *root = json_parse(line, &ignored);
    const struct json *id = json_get(root, "id"), *lease = json_get(root, "lease");
    bool is_good =
        json_is(id, JSON_INTEGER) && json_integer(id) >= 1 && json_integer(id) <= (int64_t)LIMIT_ID;
    if (is_good) {
        ret->id = (uint64_t)json_integer(id);
        if (json_is(lease, JSON_STRING))
            buf_add_span(&in->lease, json_string(lease));
    }
    json_free(root);
    ret->lease = buf_span(&in->lease);
    return is_good;
}

static int next_line_id(struct input_ids *in, const struct cli *cli, struct input_id *ret) {
    struct span line = {0};
    int got;
    do {
        got = input_lines_next(&in->lines, cli, &line);
        line = got > 0 ? encoding_trim(line) : line;
    } while (got > 0 && line.n == 0);
    if (got <= 0)
        return got;
    if (input_parse_id(line, &ret->id) || parse_object(in, line, ret))
        return 1;
    cli_error(cli, "standard input, line %llu: neither an id nor a JSON object with one",
              (unsigned long long)in->lines.count);
    return -1;
}

int input_ids_next(struct input_ids *in, const struct cli *cli, struct input_id *ret) {
    for (;;) {
        *ret = (struct input_id){.id = 0};
        buf_clear(&in->lease);
        if (in->is_reading) {
            int got = next_line_id(in, cli, ret);
            if (got != 0)
                return got;
            input_lines_release(&in->lines);
            in->is_reading = false;
        }
        if (*in->args == NULL)
            return 0;
        const char *arg = *in->args++;
        if (strcmp(arg, "-") == 0) {
            input_lines_init(&in->lines, STDIN_FILENO, INPUT_LINE_MAX);
            in->is_reading = true;
            continue;
        }
        bool is_id = input_parse_id(span_str(arg), &ret->id);
        assert(is_id); /* input_ids_init looked */
        return 1;
    }
}

/* -- checks ---------------------------------------------------------------------------------- */

int input_check_text(const struct cli *cli, const char *what, const char *text, size_t bytes_max) {
    if (text == NULL)
        return -1;
    if (!span_is_utf8(span_str(text)))
        return cli_usage_error(cli, "%s: not UTF-8", what);
    if (strlen(text) > bytes_max)
        return cli_usage_error(cli, "%s: longer than %zu bytes", what, bytes_max);
    return -1;
}

int input_check_topic(const struct cli *cli, const char *name) {
    if (name[0] == '\0')
        return cli_usage_error(cli, "the topic name is empty");
    return input_check_text(cli, "the topic name", name, LIMIT_QUEUE_NAME);
}

int input_check_queue(const struct cli *cli, const char *name) {
    if (name[0] == '\0')
        return cli_usage_error(cli, "the queue's name is empty");
    return input_check_text(cli, "the queue's name", name, LIMIT_QUEUE_NAME);
}
