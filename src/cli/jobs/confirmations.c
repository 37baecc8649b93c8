#include "cli/jobs/confirmations.h"

#include "base/clock.h"
#include "base/json_member.h"
#include "cli/jobs/job.h"
#include "cli/text.h"

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <sys/param.h>

enum { PAUSE_MIN_MS = 5, PAUSE_MAX_MS = 500 };

static bool has_status(const struct json *message, const char *status) {
    return span_equal_str(reply_text(message, "status"), status);
}

void confirmations_add(struct buf *ids, const struct json *message) {
    const uint64_t id = job_number(message, "id");
    if (has_status(message, "sending"))
        buf_add(ids, &id, sizeof id);
}

/* Returns -1 or the exit code. */
static int fetch(struct remote *r, const char *queue, uint64_t id, const char *part) {
    char what[LIMIT_QUEUE_NAME + 32];
    (void)snprintf(what, sizeof what, "%s %" PRIu64, queue, id);
    remote_begin_queue(r, queue);
    buf_printf(&r->path, "/messages/%" PRIu64 "%s", id, part);
    remote_run(r, "GET", 0);
    return r->status == 404 ? -1 : remote_check(r, what); /* a kept copy may be gone already */
}

/* The letter is dead again. That is no failure of the send if its consumer was quick to reject it. */
static int check_withdrawal(struct remote *r, const char *queue, uint64_t id) {
    const int code = fetch(r, queue, id, "/attempts");
    const struct json *history = code < 0 ? member_array(r->reply, "attempts") : NULL;
    const struct json *last =
        json_count(history) > 0 ? json_at(history, json_count(history) - 1) : NULL;
    if (!span_equal_str(reply_text(last, "event"), "withdrawn"))
        return code;
    struct buf reason = {.max = TEXT_BYTES_MAX};
    text_escape(reply_text(last, "error"), TEXT_ONE_LINE, &reason);
    cli_error(r->cli, "%s %" PRIu64 ": not sent, and still a dead letter: %.*s", queue, id,
              (int)reason.n, (const char *)reason.p);
    buf_release(&reason);
    return CLI_PARTLY;
}

/* Returns -1 with the message in the reply, or the exit code. */
static int await_change(struct remote *r, const char *queue, uint64_t id) {
    const int64_t deadline = clock_awake_ms() + 1000 * r->cli->timeout_s;
    int code;
    for (int pause_ms = PAUSE_MIN_MS;
         (code = fetch(r, queue, id, "")) < 0 && has_status(r->reply, "sending") &&
         clock_awake_ms() < deadline;
         pause_ms = MIN(2 * pause_ms, PAUSE_MAX_MS))
        (void)poll(NULL, 0, pause_ms);
    return code;
}

int confirmations_await(struct remote *r, const char *queue, struct span ids) {
    int result = CLI_DONE;
    for (size_t at = 0; at < ids.n; at += sizeof(uint64_t)) {
        uint64_t id;
        memcpy(&id, ids.p + at, sizeof id);
        int code = await_change(r, queue, id);
        if (code < 0 && has_status(r->reply, "sending")) {
            cli_error(
                r->cli,
                "%s %" PRIu64
                ": not sent yet, because its destination has no room, or its source is paused or "
                "disconnected; Nixie keeps trying, also for the later letters",
                queue, id);
            return CLI_PARTLY;
        }
        if (code < 0 && has_status(r->reply, "dead"))
            code = check_withdrawal(r, queue, id);
        if (code >= 0 && code != CLI_PARTLY)
            return code;
        result = code >= 0 ? code : result;
    }
    return result;
}
