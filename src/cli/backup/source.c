#include "cli/backup/source.h"

#include "base/clock.h"
#include "base/hash.h"
#include "log/format.h"

#include <assert.h>
#include <inttypes.h>
#include <unistd.h>

enum { MEGABYTE = 1000 * 1000, PROBLEM_BYTES_MAX = 64 * 1024, UNPINNED_ATTEMPTS_MAX = 3 };

void source_init(struct source *s, const struct cli *cli) {
    *s = (struct source){.cli = cli};
    ticker_init(&s->ticker, cli, "MB copied", 0);
}

void source_release(struct source *s) {
    verifier_free(s->verifier);
}

static void warn_if_unverified(const struct source *s) {
    if (backup_is_verified(&s->log))
        return;
    struct buf detail = {.max = SIZE_MAX};
    verifier_describe_unreplayed(s->verifier, &detail);
    cli_error(
        s->cli,
        "warning: the server is newer than this command, so the copy is not verified. Its checksums "
        "hold, but %.*s. Restore it with the server's version, and upgrade this command",
        (int)detail.n, (const char *)detail.p);
    buf_release(&detail);
}

static void warn_of_damage(const struct source *s) {
    const struct damaged_records *d = &s->verifier->stream.damaged;
    if (d->count > 0)
        cli_error(s->cli,
                  "warning: the server's log has records with damaged data (%" PRIu64
                  "), the first "
                  "in file segment-%016" PRIu64 ", offset %" PRIu64
                  "; see docs/operations/damaged-data.md",
                  d->count, d->first[0].segment, d->first[0].offset);
}

static int report_damage(struct source *s) {
    ticker_clear(&s->ticker);
    cli_error(s->cli,
              "the server's log failed verification: %s; no backup was made, and earlier backups "
              "are unchanged (see `nixie log --help`)",
              s->verifier->error);
    return CLI_FAILED;
}

/* -- segments -------------------------------------------------------------------------------- */

struct download {
    struct source *source;
    struct sink sink;
    uint64_t left;
    int code;
};

static int accept_piece(struct download *d, struct span piece) {
    struct source *s = d->source;
    if (piece.n > d->left) {
        cli_error(s->cli, "the server sent more than was requested");
        return CLI_FAILED;
    }
    d->left -= piece.n;
    s->received += piece.n;
    ticker_count(&s->ticker, s->received / MEGABYTE);
    return verifier_add(s->verifier, piece) ? d->sink.write(d->sink.ctx, piece) : report_damage(s);
}

static size_t on_piece(char *p, size_t size, size_t n, void *ctx) {
    struct download *d = ctx;
    struct remote *r = d->source->cli->remote;
    struct span piece = span_of(p, size * n);
    long status = 0;
    if (curl_easy_getinfo(r->easy, CURLINFO_RESPONSE_CODE, &status) == CURLE_OK && status == 200) {
        d->code = accept_piece(d, piece);
        return d->code < 0 ? piece.n : 0;
    }
    if (piece.n > PROBLEM_BYTES_MAX - r->received.n)
        return 0;
    buf_add_span(&r->received, piece);
    return piece.n;
}

/* Runs the request on a handle that streams the body and times out only when no data arrives. */
static void stream_request(struct remote *r, struct download *d) {
    CURL *shared = r->easy, *easy = curl_easy_duphandle(shared);
    assert(easy != NULL);
    r->easy = easy;
    remote_prepare(r, "GET", 0);
    bool is_set =
        curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, on_piece) == CURLE_OK &&
        curl_easy_setopt(easy, CURLOPT_WRITEDATA, d) == CURLE_OK &&
        curl_easy_setopt(easy, CURLOPT_TIMEOUT_MS, 0L) == CURLE_OK &&
        curl_easy_setopt(easy, CURLOPT_LOW_SPEED_LIMIT, 1L) == CURLE_OK &&
        curl_easy_setopt(easy, CURLOPT_LOW_SPEED_TIME, (long)r->cli->timeout_s) == CURLE_OK;
    assert(is_set);
    remote_complete(r, curl_easy_perform(easy));
    r->easy = shared;
    curl_easy_cleanup(easy);
}

static void begin_range(struct remote *r, uint64_t number, uint64_t from, uint64_t to) {
    remote_begin(r);
    buf_printf(&r->path, "/backup/segments/%" PRIu64 "?from=%" PRIu64 "&to=%" PRIu64, number, from,
               to);
}

static int check_range(const struct remote *r, uint64_t number, bool is_complete) {
    if (r->status == 200 && is_complete)
        return -1;
    if (r->status == 404)
        return SOURCE_COMPACTED;
    if (r->status != 0 && !remote_is_success(r))
        return remote_check(r, NULL);
    cli_error(r->cli, "segment %" PRIu64 " was cut off: %s; run the backup again to resume", number,
              r->status == 0 ? r->trouble : "the reply is too short");
    return CLI_UNREACHABLE;
}

int source_fetch(struct source *s, uint64_t number, uint64_t from, struct sink sink) {
    struct remote *r = s->cli->remote;
    uint64_t to = backup_segment_bytes(&s->log, number);
    struct download d = {.source = s, .sink = sink, .left = to - from, .code = -1};
    begin_range(r, number, from, to);
    stream_request(r, &d);
    ticker_clear(&s->ticker);
    int code = d.code >= 0 ? d.code : check_range(r, number, d.left == 0);
    return code == -1 && !verifier_end_segment(s->verifier) ? report_damage(s) : code;
}

int source_has_frame(struct source *s, uint64_t position, uint64_t sum, bool *ret) {
    struct remote *r = s->cli->remote;
    uint64_t number = position / s->log.segment_bytes, offset = position % s->log.segment_bytes;
    if (position + FRAME_HEADER_BYTES > backup_end(&s->log)) {
        *ret = false;
        return -1;
    }
    begin_range(r, number, offset, offset + FRAME_HEADER_BYTES);
    remote_run(r, "GET", 0);
    int code = check_range(r, number, r->received.n == FRAME_HEADER_BYTES);
    if (code == -1)
        *ret = frame_header_get(r->received.p).sum == sum;
    return code;
}

/* -- snapshots ------------------------------------------------------------------------------- */

static int describe(const struct source *s, struct backup *ret) {
    struct remote *r = s->cli->remote;
    remote_begin(r);
    buf_add_str(&r->path, "/backup");
    int code = remote_call(r, "GET", NULL);
    if (code >= 0 || backup_read(r->reply, ret))
        return code;
    cli_error(s->cli, "the reply of %s does not describe a log", s->cli->server);
    return CLI_FAILED;
}

/* The server at this address may have been replaced or restored between two requests. */
static int describe_again(const struct source *s, struct backup *ret) {
    int code = describe(s, ret);
    if (code >= 0 || (ret->log_id == s->log.log_id && ret->generation == s->log.generation))
        return code;
    cli_error(s->cli, "the server switched to another log during the backup");
    return CLI_CONFLICT;
}

static int report_compacted(const struct source *s, const struct buf *cause) {
    cli_error(s->cli,
              "the backup was slower than the server's compaction (%.*s); no backup was made, and "
              "earlier backups are unchanged",
              (int)cause->n, (const char *)cause->p);
    return CLI_FAILED;
}

/* After SOURCE_COMPACTED: returns -1 if the backup continues with a newer snapshot. */
static int restart(struct source *s, unsigned attempt) {
    struct backup latest;
    struct buf cause;
    buf_init(&cause, SIZE_MAX);
    remote_explain(s->cli->remote, &cause);
    int code = describe_again(s, &latest);
    if (code < 0 && latest.first_segment <= s->log.first_segment) {
        cli_error(s->cli, "the server has lost a segment of its log");
        code = CLI_FAILED;
    } else if (code < 0 && (s->pin != 0 || attempt == UNPINNED_ATTEMPTS_MAX)) {
        code = report_compacted(s, &cause);
    } else if (code < 0) {
        s->log = latest;
    }
    buf_release(&cause);
    return code;
}

static int copy_snapshot(struct source *s, int (*copy)(void *ctx), void *ctx) {
    int code = describe(s, &s->log);
    for (unsigned attempt = 1; code < 0; attempt++) {
        verifier_free(s->verifier);
        s->verifier = verifier_new(&s->log);
        s->verifier->accepts_newer = true;
        code = copy(ctx);
        if (code != SOURCE_COMPACTED)
            break;
        code = restart(s, attempt);
    }
    struct backup latest;
    return code < 0 ? describe_again(s, &latest) : code;
}

/* -- pins ------------------------------------------------------------------------------------ */

static struct remote *begin_pin(const struct source *s) {
    struct remote *r = s->cli->remote;
    remote_begin(r);
    buf_printf(&r->path, "/backup/pins/%016" PRIx64, s->pin);
    return r;
}

/* The pin comes before the snapshot, so it has no range yet. */
static int pin_all(struct source *s) {
    const int64_t unique[] = {clock_now_ms(), clock_monotonic_us(), getpid()};
    s->pin = hash64(span_of(unique, sizeof unique), 0) | 1;
    struct remote *r = begin_pin(s);
    buf_add_str(&r->body, "{}");
    remote_run(r, "PUT", 0);
    if (remote_is_success(r))
        return -1;
    s->pin = 0;
    bool is_older_server = r->status == 404;
    return is_older_server ? -1 : remote_check(r, NULL);
}

/* A failure shows when a segment is requested. */
void source_advance(struct source *s, uint64_t number) {
    if (s->pin == 0)
        return;
    struct remote *r = begin_pin(s);
    buf_printf(&r->body, "{\"first_segment\":%" PRIu64 ",\"last_segment\":%" PRIu64 "}", number,
               s->log.last_segment);
    remote_run(r, "PUT", 0);
}

int source_copy(struct source *s, int (*copy)(void *ctx), void *ctx) {
    int code = pin_all(s);
    if (code < 0)
        code = copy_snapshot(s, copy, ctx);
    if (s->pin != 0 && code != CLI_UNREACHABLE)
        remote_run(begin_pin(s), "DELETE", 0);
    if (code >= 0)
        return code;
    if (!verifier_finish(s->verifier, &s->log))
        return report_damage(s);
    warn_of_damage(s);
    warn_if_unverified(s);
    return -1;
}

uint64_t source_record(struct source *s) {
    if (!backup_is_verified(&s->log))
        return 0;
    struct remote *r = s->cli->remote;
    remote_begin(r);
    buf_add_str(&r->path, "/backup");
    buf_printf(&r->body,
               "{\"log_id\":\"%016" PRIx64 "\",\"backup_id\":\"%016" PRIx64 "\",\"at_ms\":%" PRId64
               "}",
               s->log.log_id, s->log.id, s->log.at);
    remote_run(r, "POST", 0);
    bool is_older_server = r->status == 405;
    if (is_older_server ||
        remote_check(r, "the backup is valid, but the server did not record it") >= 0)
        return 0;
    int64_t entry = reply_number(r->reply, "audit_entry", 0);
    return entry > 0 ? (uint64_t)entry : 0;
}
