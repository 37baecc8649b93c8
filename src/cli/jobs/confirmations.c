#include "cli/jobs/confirmations.h"

#include "base/clock.h"
#include "base/json_member.h"
#include "base/number.h"
#include "cli/jobs/job.h"
#include "cli/text.h"

#include <inttypes.h>
#include <poll.h>
#include <sys/param.h>

#define JOB_PATH "/redrives/"

enum { PAUSE_MIN_MS = 5, PAUSE_MAX_MS = 500 };

static bool has_status(const struct json *message, const char *status) {
    return span_equal_str(reply_text(message, "status"), status);
}

struct unconfirmed {
    uint64_t id;
    uint64_t job; /* that sends it to a topic of the operator's choice, or 0 */
};

void confirmations_add(struct buf *list, const struct remote *r) {
    struct unconfirmed letter = {.id = job_number(r->reply, "id")};
    struct curl_header *location;
    if (curl_easy_header(r->easy, "Location", 0, CURLH_HEADER, -1, &location) == CURLHE_OK &&
        span_starts_with(span_str(location->value), JOB_PATH))
        (void)number_parse(span_str(location->value + strlen(JOB_PATH)), UINT32_MAX, &letter.job);
    if (letter.job != 0 || has_status(r->reply, "sending"))
        buf_add(list, &letter, sizeof letter);
}

/* These return -1 or the exit code. A kept copy or a job may be gone already. */

static int fetch(struct remote *r, const char *queue) {
    remote_run(r, "GET", 0);
    return r->status == 404 ? -1 : remote_check(r, queue);
}

static int fetch_letter(struct remote *r, const char *queue, uint64_t id, const char *part) {
    remote_begin_queue(r, queue);
    buf_printf(&r->path, "/messages/%" PRIu64 "%s", id, part);
    return fetch(r, queue);
}

/* The reply is then the letter, unless its job has not come to it. */
static int check_sending(struct remote *r, const char *queue, struct unconfirmed letter,
                         bool *ret) {
    if (letter.job != 0) {
        remote_begin(r);
        buf_printf(&r->path, JOB_PATH "%" PRIu64, letter.job);
        const int code = fetch(r, queue);
        *ret = job_number(r->reply, "remaining") > 0 && !job_is_over(r->reply);
        if (code >= 0 || *ret)
            return code;
    }
    const int code = fetch_letter(r, queue, letter.id, "");
    *ret = has_status(r->reply, "sending");
    return code;
}

/* The letter is dead again. That is no failure of the send if its consumer was quick to reject it. */
static int check_withdrawal(struct remote *r, const char *queue, uint64_t id) {
    const int code = fetch_letter(r, queue, id, "/attempts");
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

static int await_sending(struct remote *r, const char *queue, struct unconfirmed letter) {
    const int64_t deadline = clock_awake_ms() + 1000 * r->cli->timeout_s;
    for (int pause_ms = PAUSE_MIN_MS; clock_awake_ms() < deadline;
         pause_ms = MIN(2 * pause_ms, PAUSE_MAX_MS)) {
        bool is_sending;
        const int code = check_sending(r, queue, letter, &is_sending);
        if (code >= 0 || !is_sending)
            return code;
        (void)poll(NULL, 0, pause_ms);
    }
    cli_error(r->cli,
              "%s %" PRIu64
              ": not sent yet, because its destination has no room, or its source is paused or "
              "disconnected; Nixie keeps trying, also for the later letters",
              queue, letter.id);
    return CLI_PARTLY;
}

int confirmations_await(struct remote *r, const char *queue, struct span list) {
    int result = CLI_DONE;
    for (size_t at = 0; at < list.n; at += sizeof(struct unconfirmed)) {
        struct unconfirmed letter;
        memcpy(&letter, list.p + at, sizeof letter);
        int code = await_sending(r, queue, letter);
        if (code >= 0)
            return code;
        if (has_status(r->reply, "dead") && (code = check_withdrawal(r, queue, letter.id)) >= 0)
            result = code;
    }
    return result;
}
