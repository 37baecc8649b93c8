#include "cli/guard/journal.h"

#include "base/json.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define FILE_NAME "journal.json"
#define PART_NAME "journal.json.part"

enum { VERSION = 1, FILE_BYTES_MAX = 65536, HOUR_MS = 3600 * 1000 };

static bool read_number(const struct json *v, int64_t max, int64_t *ret) {
    if (!json_is(v, JSON_INTEGER) || json_integer(v) < 0 || json_integer(v) > max)
        return false;
    *ret = json_integer(v);
    return true;
}

static bool read_numbers(const struct json *v, size_t count_max, int64_t *items,
                         size_t *ret_count) {
    if (!json_is(v, JSON_ARRAY) || json_count(v) > count_max)
        return false;
    for (size_t i = 0; i < json_count(v); i++) {
        if (!read_number(json_at(v, i), INT64_MAX, &items[i]))
            return false;
    }
    *ret_count = json_count(v);
    return true;
}

bool journal_decode(struct span text, struct journal_state *state) {
    struct json_error error;
    struct json *v = json_parse(text, &error);
    int64_t version;
    bool ok = read_number(json_get(v, "version"), VERSION, &version) &&
              read_number(json_get(v, "trial"), INT64_MAX, &state->trial) &&
              read_number(json_get(v, "partition"), INT32_MAX, &state->partition) &&
              read_number(json_get(v, "suspect"), INT64_MAX, &state->suspect) &&
              read_number(json_get(v, "rounds"), INT32_MAX, &state->rounds) &&
              read_numbers(json_get(v, "cleared"), TRIAL_RECORDS_MAX, state->cleared,
                           &state->cleared_count) &&
              read_numbers(json_get(v, "verdicts_ms"), JOURNAL_VERDICTS_MAX, state->verdicts_ms,
                           &state->verdict_count);
    json_free(v);
    return ok;
}

static void put_number(struct json_writer *w, const char *name, int64_t value) {
    json_name(w, name);
    json_put_i64(w, value);
}

static void put_numbers(struct json_writer *w, const char *name, const int64_t *items,
                        size_t count) {
    json_name(w, name);
    json_begin(w, '[');
    for (size_t i = 0; i < count; i++)
        json_put_i64(w, items[i]);
    json_end(w, ']');
}

void journal_encode(const struct journal_state *state, struct buf *out) {
    struct json_writer w;
    json_writer_init(&w, out);
    json_begin(&w, '{');
    put_number(&w, "version", VERSION);
    put_number(&w, "trial", state->trial);
    put_number(&w, "partition", state->partition);
    put_number(&w, "suspect", state->suspect);
    put_number(&w, "rounds", state->rounds);
    put_numbers(&w, "cleared", state->cleared, state->cleared_count);
    put_numbers(&w, "verdicts_ms", state->verdicts_ms, state->verdict_count);
    json_end(&w, '}');
}

const char *journal_open(struct journal *j, const char *directory) {
    *j = (struct journal){.directory = -1};
    if (mkdir(directory, 0700) != 0 && errno != EEXIST)
        return strerror(errno);
    j->directory = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (j->directory < 0 || flock(j->directory, LOCK_EX | LOCK_NB) != 0)
        return errno == EWOULDBLOCK ? "in use by another guard" : strerror(errno);
    int fd = openat(j->directory, FILE_NAME, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return errno == ENOENT ? journal_save(j) : strerror(errno);
    uint8_t text[FILE_BYTES_MAX];
    ssize_t n = read(fd, text, sizeof text);
    const char *error = n < 0 ? strerror(errno) : NULL;
    (void)close(fd);
    if (n >= 0 && !journal_decode(span_of(text, (size_t)n), &j->state))
        return FILE_NAME " is damaged or from a newer version; deleting it loses no records";
    return error;
}

const char *journal_save(const struct journal *j) {
    int fd = openat(j->directory, PART_NAME, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0)
        return strerror(errno);
    struct buf text;
    buf_init(&text, FILE_BYTES_MAX);
    journal_encode(&j->state, &text);
    errno = ENOSPC; /* a short write does not set it */
    bool ok = write(fd, text.p, text.n) == (ssize_t)text.n && fdatasync(fd) == 0 &&
              renameat(j->directory, PART_NAME, j->directory, FILE_NAME) == 0 &&
              fsync(j->directory) == 0;
    const char *error = ok ? NULL : strerror(errno);
    buf_release(&text);
    (void)close(fd);
    return error;
}

void journal_close(struct journal *j) {
    if (j->directory >= 0)
        (void)close(j->directory);
    j->directory = -1;
}

size_t journal_recent_verdicts(struct journal_state *state, int64_t now_ms) {
    size_t kept = 0;
    for (size_t i = 0; i < state->verdict_count; i++) {
        if (state->verdicts_ms[i] > now_ms - HOUR_MS)
            state->verdicts_ms[kept++] = state->verdicts_ms[i];
    }
    state->verdict_count = kept;
    return kept;
}
