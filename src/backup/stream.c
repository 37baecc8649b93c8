#include "backup/stream.h"

#include "backup/files.h"
#include "base/mem.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

enum { PIECE_BYTES = 256 * 1024, SIZE_AT = 124, SIZE_DIGITS = 11, SUM_AT = 148, SUM_BYTES = 8 };

static const char not_a_backup[] = "is not a finished backup: it has no valid " BACKUP_FILE;

/* -- folders --------------------------------------------------------------------------------- */

struct segment_reading {
    const struct backup_stream *stream;
    uint64_t number, offset;
};

static int pass_piece(void *ctx, struct span piece) {
    struct segment_reading *r = ctx;
    if (!r->stream->needs(r->stream->ctx, r->number))
        return -ECANCELED;
    r->stream->piece(r->stream->ctx, r->number, r->offset, piece);
    r->offset += piece.n;
    return 0;
}

static const char *read_folder(int dir, const struct backup_stream *stream, struct backup *ret) {
    const int e = backup_manifest_hold(dir, ret);
    if (e < 0)
        return e == -ENOENT || e == -EBADMSG ? not_a_backup : strerror(-e);
    for (uint64_t number = ret->first_segment; number <= ret->last_segment; number++) {
        struct segment_reading r = {.stream = stream, .number = number};
        if (stream->needs(stream->ctx, number))
            (void)backup_segment_read(dir, number, backup_segment_bytes(ret, number), pass_piece,
                                      &r);
    }
    return NULL;
}

/* -- archives -------------------------------------------------------------------------------- */

static bool parse_octal(const uint8_t *p, size_t digits, uint64_t *ret) {
    uint64_t value = 0;
    for (size_t i = 0; i < digits; i++) {
        if (p[i] < '0' || p[i] > '7')
            return false;
        value = value * 8 + (uint64_t)(p[i] - '0');
    }
    *ret = value;
    return true;
}

bool tar_header_parse(const uint8_t block[static TAR_BLOCK_BYTES], struct tar_entry *ret) {
    uint64_t stated, sum = 0, bytes;
    for (size_t i = 0; i < TAR_BLOCK_BYTES; i++)
        sum += i >= SUM_AT && i < SUM_AT + SUM_BYTES ? (uint8_t)' ' : block[i];
    if (!parse_octal(block + SUM_AT, SUM_BYTES - 2, &stated) || stated != sum ||
        !parse_octal(block + SIZE_AT, SIZE_DIGITS, &bytes))
        return false;
    *ret = (struct tar_entry){.bytes = bytes};
    memcpy(ret->name, block, sizeof ret->name - 1);
    return true;
}

static bool parse_manifest(struct span text, struct backup *ret) {
    struct json_error error;
    struct json *v = json_parse(text, &error);
    const bool is_valid = backup_read(v, ret);
    json_free(v);
    return is_valid;
}

/* Reads to the end of the input, so that a program that writes into the pipe does not fail. */
static const char *read_archive(FILE *f, const struct backup_stream *stream, struct backup *ret) {
    uint8_t *p = mem_grow(NULL, PIECE_BYTES);
    bool has_manifest = false;
    struct tar_entry entry;
    while (fread(p, TAR_BLOCK_BYTES, 1, f) == 1 && tar_header_parse(p, &entry)) {
        struct segment_reading r = {.stream = stream};
        const bool is_segment = backup_segment_number(entry.name, &r.number);
        for (uint64_t left = entry.bytes, n; left > 0; left -= n) {
            n = MIN(left, PIECE_BYTES);
            if (fread(p, (size_t)roundup(n, (uint64_t)TAR_BLOCK_BYTES), 1, f) != 1)
                break;
            if (is_segment)
                (void)pass_piece(&r, span_of(p, (size_t)n));
            else if (strcmp(entry.name, BACKUP_FILE) == 0)
                has_manifest = parse_manifest(span_of(p, (size_t)n), ret);
        }
    }
    while (has_manifest && !feof(f) && !ferror(f))
        (void)!fread(p, 1, PIECE_BYTES, f);
    free(p);
    return ferror(f)      ? "cannot be read"
           : has_manifest ? NULL
                          : "is not a complete, uncompressed archive of nixie backup";
}

const char *backup_stream_read(const char *path, const struct backup_stream *stream,
                               struct backup *ret_manifest) {
    if (strcmp(path, "-") == 0)
        return read_archive(stdin, stream, ret_manifest);
    const int dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir >= 0) {
        const char *error = read_folder(dir, stream, ret_manifest);
        close(dir);
        return error;
    }
    FILE *f = fopen(path, "re");
    if (f == NULL)
        return strerror(errno);
    const char *error = read_archive(f, stream, ret_manifest);
    fclose(f);
    return error;
}
