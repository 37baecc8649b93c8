#include "cli/backup/source.h"

#include "base/clock.h"
#include "base/hash.h"
#include "log/format.h"

#include <assert.h>
#include <inttypes.h>
#include <sys/param.h>
#include <unistd.h>

enum { MEGABYTE = 1000 * 1000, PROBLEM_BYTES_MAX = 64 * 1024 };
enum { PINNED_AHEAD_MIN = 4 }; /* segments */

void source_init(struct source *s, const struct cli *cli) {
    const int64_t unique[] = {clock_now_ms(), clock_monotonic_us(), getpid()};
    *s = (struct source){.cli = cli, .pin = hash64(span_of(unique, sizeof unique), 0)};
    ticker_init(&s->ticker, cli, "MB copied", 0);
}

void source_release(struct source *s) {
    curl_easy_cleanup(s->downloads);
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

void source_warn_of_damage(const struct source *s, const struct verifier *v) {
    const struct damaged_records *d = &v->stream.damaged;
    if (d->count > 0)
        cli_error(s->cli,
                  "warning: the server's log has records with damaged data (%" PRIu64
                  "), the first "
                  "in file segment-%016" PRIu64 ", offset %" PRIu64
                  "; see docs/operations/damaged-data.md",
                  d->count, d->first[0].segment, d->first[0].offset);
}

int source_report_damage(struct source *s, const struct verifier *v) {
    ticker_clear(&s->ticker);
    cli_error(s->cli,
              "the server's log failed verification: %s; no backup was made, and earlier backups "
              "are unchanged (see `nixie log --help`)",
              v->error);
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
    return d->sink.write(d->sink.ctx, piece);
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

/* Runs the request on a second connection, which streams the body and times out only when no data arrives. */
static void stream_request(struct remote *r, struct download *d) {
    if (d->source->downloads == NULL)
        d->source->downloads = curl_easy_duphandle(r->easy);
    CURL *shared = r->easy, *easy = d->source->downloads;
    assert(easy != NULL);
    r->easy = easy;
    remote_prepare(r, "GET", 0);
    bool is_set =
        (r->token == NULL ||
         curl_easy_setopt(easy, CURLOPT_XOAUTH2_BEARER, r->token) == CURLE_OK) &&
        curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, on_piece) == CURLE_OK &&
        curl_easy_setopt(easy, CURLOPT_WRITEDATA, d) == CURLE_OK &&
        curl_easy_setopt(easy, CURLOPT_TIMEOUT_MS, 0L) == CURLE_OK &&
        curl_easy_setopt(easy, CURLOPT_LOW_SPEED_LIMIT, 1L) == CURLE_OK &&
        curl_easy_setopt(easy, CURLOPT_LOW_SPEED_TIME, (long)r->cli->timeout_s) == CURLE_OK;
    assert(is_set);
    remote_complete(r, curl_easy_perform(easy));
    r->easy = shared;
}

static void begin_range(struct remote *r, uint64_t number, uint64_t from, uint64_t to) {
    remote_begin(r);
    buf_printf(&r->path, "/backup/segments/%" PRIu64 "?from=%" PRIu64 "&to=%" PRIu64, number, from,
               to);
}

static int check_range(const struct source *s, uint64_t number, bool is_complete) {
    const struct remote *r = s->cli->remote;
    if (r->status == 200 && is_complete)
        return -1;
    if (r->status == 404)
        return SOURCE_COMPACTED;
    if (r->status != 0 && !remote_is_success(r))
        return remote_check(r, NULL);
    cli_error(r->cli, "segment %" PRIu64 " was cut off: %s%s", number,
              r->status == 0 ? r->trouble : "the reply is too short",
              s->follows ? "" : "; run the backup again to resume");
    return CLI_UNREACHABLE;
}

int source_download(struct source *s, uint64_t number, uint64_t from, struct sink sink) {
    struct remote *r = s->cli->remote;
    uint64_t to = backup_segment_bytes(&s->log, number);
    struct download d = {.source = s, .sink = sink, .left = to - from, .code = -1};
    begin_range(r, number, from, to);
    stream_request(r, &d);
    ticker_clear(&s->ticker);
    return d.code >= 0 ? d.code : check_range(s, number, d.left == 0);
}

struct verifying_sink {
    struct source *source;
    struct sink next;
};

static int verify_piece(void *ctx, struct span piece) {
    const struct verifying_sink *v = ctx;
    struct source *s = v->source;
    return verifier_add(s->verifier, piece) ? v->next.write(v->next.ctx, piece)
                                            : source_report_damage(s, s->verifier);
}

int source_fetch(struct source *s, uint64_t number, uint64_t from, struct sink sink) {
    struct verifying_sink verifying = {s, sink};
    const struct sink outer = {verify_piece, &verifying};
    int code = source_download(s, number, from, outer);
    if (code == -1 && !verifier_end_segment(s->verifier))
        return source_report_damage(s, s->verifier);
    return code;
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
    int code = check_range(s, number, r->received.n == FRAME_HEADER_BYTES);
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

int source_describe(struct source *s) {
    return describe(s, &s->log);
}

int source_confirm(const struct source *s) {
    struct backup latest;
    return describe_again(s, &latest);
}

/* After SOURCE_COMPACTED, which the pin should have prevented. */
static int report_missing_segment(const struct source *s) {
    struct backup latest;
    struct buf cause;
    buf_init(&cause, SIZE_MAX);
    remote_explain(s->cli->remote, &cause);
    const int code = describe_again(s, &latest);
    if (code < 0 && latest.first_segment <= s->log.first_segment)
        cli_error(s->cli, "the server has lost a segment of its log");
    else if (code < 0)
        cli_error(
            s->cli,
            "the backup was slower than the server's compaction (%.*s); no backup was made, and "
            "earlier backups are unchanged",
            (int)cause.n, (const char *)cause.p);
    buf_release(&cause);
    return code < 0 ? CLI_FAILED : code;
}

static int copy_snapshot(struct source *s, int (*copy)(void *ctx), void *ctx) {
    int code = source_describe(s);
    if (code >= 0)
        return code;
    verifier_free(s->verifier);
    s->verifier = verifier_new(&s->log);
    s->verifier->accepts_newer = true;
    code = copy(ctx);
    if (code == SOURCE_COMPACTED)
        return report_missing_segment(s);
    return code < 0 ? source_confirm(s) : code;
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
    struct remote *r = begin_pin(s);
    buf_add_str(&r->body, "{}");
    remote_run(r, "PUT", 0);
    return remote_check(r, NULL);
}

/* A follower also needs the segments that are written meanwhile. The limit bounds the space that a dead follower holds. */
static uint64_t last_pinned(const struct source *s) {
    const uint64_t ahead = MAX(s->log.last_segment - s->log.first_segment, PINNED_AHEAD_MIN);
    return s->log.last_segment + (s->follows ? ahead : 0);
}

/* A failure shows when a segment is requested. */
void source_advance(struct source *s, uint64_t number) {
    struct remote *r = begin_pin(s);
    buf_printf(&r->body, "{\"first_segment\":%" PRIu64 ",\"last_segment\":%" PRIu64 "}", number,
               last_pinned(s));
    remote_run(r, "PUT", 0);
}

int source_copy(struct source *s, int (*copy)(void *ctx), void *ctx) {
    int code = pin_all(s);
    if (code >= 0)
        return code;
    code = copy_snapshot(s, copy, ctx);
    if (code != CLI_UNREACHABLE && (code >= 0 || !s->follows))
        remote_run(begin_pin(s), "DELETE", 0);
    if (code >= 0)
        return code;
    if (!verifier_finish(s->verifier, &s->log))
        return source_report_damage(s, s->verifier);
    source_warn_of_damage(s, s->verifier);
    warn_if_unverified(s);
    return -1;
}

/* -- reports ----------------------------------------------------------------------------------- */

static struct remote *post_backup(const struct source *s, const struct backup *b, bool is_audited) {
    struct remote *r = s->cli->remote;
    struct json_writer w;
    remote_begin(r);
    buf_add_str(&r->path, "/backup");
    json_writer_init(&w, &r->body);
    json_begin(&w, '{');
    backup_id_put(&w, "log_id", b->log_id);
    if (is_audited)
        backup_id_put(&w, "backup_id", b->id);
    body_put_number(&w, "at_ms", b->at);
    body_put_flag(&w, "follow", s->follows);
    if (s->follows) {
        body_put_text(&w, "follower", s->follower.name);
        backup_id_put(&w, "folder_id", s->follower.folder_id);
    }
    if (s->upload[0] != '\0')
        body_put_text(&w, "upload", s->upload);
    json_end(&w, '}');
    remote_run(r, "POST", 0);
    return r;
}

int source_announce_upload(struct source *s) {
    const int code = source_describe(s);
    if (code >= 0)
        return code;
    const struct remote *r = post_backup(s, &(struct backup){.log_id = s->log.log_id}, false);
    (void)remote_check(r, "warning: the server did not record that this backup has an upload");
    return -1;
}

void source_report_progress(struct source *s, const struct backup *b) {
    const struct backup report = {.log_id = s->log.log_id, .at = backup_is_verified(b) ? b->at : 0};
    const struct remote *r = post_backup(s, &report, false);
    if (r->status != s->report_status && r->status != 0)
        (void)remote_check(r, "warning: the server does not show the lag of this backup");
    s->report_status = r->status != 0 ? r->status : s->report_status;
}

uint64_t source_record(struct source *s, const struct backup *b) {
    if (!backup_is_verified(b))
        return 0;
    const struct remote *r = post_backup(s, b, true);
    if (remote_check(r, "the backup is valid, but the server did not record it") >= 0)
        return 0;
    int64_t entry = reply_number(r->reply, "audit_entry", 0);
    return entry > 0 ? (uint64_t)entry : 0;
}
