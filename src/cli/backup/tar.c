/* A backup as a tar archive (POSIX ustar) on standard output. The manifest comes last and is written
 * only after verification, so the output of a failed run cannot be mistaken for a backup. */
#include "cli/backup/targets.h"

#include "base/clock.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { BLOCK_BYTES = 512, HEADER_SUM_AT = 148 };

struct tar {
    struct source *source;
    uint64_t number; /* of the segment being copied */
    bool has_header; /* its header is written */
    int64_t now_s;
};

static int fail(const struct tar *t) {
    cli_error(t->source->cli, "standard output: %s", strerror(errno));
    return CLI_FAILED;
}

static int put(const struct tar *t, const void *p, size_t n) {
    return fwrite(p, 1, n, stdout) == n ? -1 : fail(t);
}

/* Numbers are octal; the sum counts its own field as spaces. */
static int put_header(const struct tar *t, const char *name, uint64_t bytes) {
    char h[BLOCK_BYTES] = {0};
    unsigned sum = 0;
    (void)snprintf(h, 100, "%s", name);
    (void)snprintf(h + 100, 8, "%07o", 0600U);
    (void)snprintf(h + 108, 8, "%07o", 0U);
    (void)snprintf(h + 116, 8, "%07o", 0U);
    (void)snprintf(h + 124, 12, "%011llo", (unsigned long long)bytes);
    (void)snprintf(h + 136, 12, "%011llo", (unsigned long long)t->now_s);
    memset(h + HEADER_SUM_AT, ' ', 8);
    h[156] = '0'; /* a file */
    memcpy(h + 257,
           "ustar\0"
           "00",
           8);
    for (size_t i = 0; i < sizeof h; i++)
        sum += (unsigned char)h[i];
    (void)snprintf(h + HEADER_SUM_AT, 8, "%06o", sum);
    return put(t, h, sizeof h);
}

/* Up to a whole block. */
static int put_rest(const struct tar *t, uint64_t bytes) {
    static const char zeros[BLOCK_BYTES];
    size_t over = (size_t)(bytes % BLOCK_BYTES);
    return over == 0 ? -1 : put(t, zeros, BLOCK_BYTES - over);
}

/* The header waits for the first piece: until then the segment may turn out to be compacted. */
static int put_piece(void *ctx, struct span piece) {
    struct tar *t = ctx;
    int code = -1;
    if (!t->has_header) {
        char name[BACKUP_NAME_BYTES];
        backup_segment_name(name, t->number);
        code = put_header(t, name, backup_segment_bytes(&t->source->log, t->number));
        t->has_header = true;
    }
    return code < 0 ? put(t, piece.p, piece.n) : code;
}

static int put_segments(void *ctx) {
    struct tar *t = ctx;
    const struct backup *log = &t->source->log;
    int code = -1;
    for (t->number = log->first_segment; code == -1 && t->number <= log->last_segment;
         t->number++) {
        t->has_header = false;
        source_advance(t->source, t->number);
        code = source_fetch(t->source, t->number, 0, (struct sink){put_piece, t});
        if (code == -1)
            code = put_rest(t, backup_segment_bytes(log, t->number));
    }
    return code;
}

static int finish(const struct tar *t) {
    static const char zeros[2 * BLOCK_BYTES];
    struct buf text;
    buf_init(&text, 1024);
    backup_write(&t->source->log, &text);
    int code = put_header(t, BACKUP_FILE, text.n);
    if (code < 0)
        code = put(t, text.p, text.n);
    if (code < 0)
        code = put_rest(t, text.n);
    if (code < 0)
        code = put(t, zeros, sizeof zeros);
    buf_release(&text);
    /* EINVAL: a pipe cannot be synced. */
    if (code < 0 && (fflush(stdout) != 0 || (fsync(STDOUT_FILENO) != 0 && errno != EINVAL)))
        code = fail(t);
    return code;
}

int backup_to_tar(struct source *source) {
    if (isatty(STDOUT_FILENO))
        return cli_usage_error(source->cli,
                               "-: standard output is a terminal; send it to a file or a program");
    struct tar t = {.source = source, .now_s = clock_now_ms() / 1000};
    int code = source_copy(source, put_segments, &t);
    if (code < 0)
        code = finish(&t);
    if (code < 0)
        (void)source_record(source, &source->log);
    return code;
}
