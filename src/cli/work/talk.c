#include "cli/work/work.h"

#include "base/clock.h"
#include "base/json_member.h"
#include "cli/servers.h"
#include "cli/text.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

/* -- requests -------------------------------------------------------------------------------- */

void work_talk_init(struct work *w) {
    w->multi = curl_multi_init();
    assert(w->multi != NULL);
    remote_init(&w->poll.remote, w->cli);
    remote_init(&w->settle.remote, w->cli);
    remote_init(&w->presence, w->cli);
    remote_init(&w->probe, w->cli);
    w->poll.remote.repeats_writes = w->settle.remote.repeats_writes = true;
    w->items_max = WORK_ITEMS_MAX;
}

static void leave(struct work *w, struct talk *x) {
    (void)curl_multi_remove_handle(w->multi, x->remote.easy);
    x->is_busy = false;
    if (w->probed == x)
        work_probe_cancel(w);
}

/* Nixie has answered the request, so its claim is not lost. */
static void end_claim(struct work *w, struct talk *x) {
    assert(x->reserved >= x->claim_count);
    x->reserved -= x->claim_count;
    w->reserved -= x->claim_count;
}

void work_talk_cancel_poll(struct work *w) {
    if (w->poll.is_busy)
        leave(w, &w->poll);
}

void work_talk_release(struct work *w) {
    work_talk_cancel_poll(w);
    if (w->settle.is_busy)
        leave(w, &w->settle);
    work_presence_close(w, 0);
    remote_release(&w->presence);
    remote_release(&w->probe);
    remote_release(&w->poll.remote);
    remote_release(&w->settle.remote);
    (void)curl_multi_cleanup(w->multi);
}

static bool has_failed(const struct task *task) {
    return task->outcome == OUTCOME_FAIL || task->outcome == OUTCOME_FAIL_PERMANENT;
}

static void put_result(struct json_writer *w, const struct task *task) {
    static const char *const actions[] = {
        [OUTCOME_SUCCEED] = "succeed",     [OUTCOME_FAIL] = "fail",
        [OUTCOME_FAIL_PERMANENT] = "fail", [OUTCOME_RELEASE] = "release",
        [OUTCOME_UNSTARTED] = "release",
    };
    assert(task->outcome != OUTCOME_LOST);
    json_name(w, "action");
    json_put_str(w, actions[task->outcome]);
    if (!has_failed(task))
        return;
    if (!task->omits_class) {
        json_name(w, "error_class");
        json_put_str(w, task->error_class);
    }
    json_name(w, "error");
    if (task->omits_texts)
        json_put_str(w, "a proxy refused the text of this error");
    else
        json_put_string(w, buf_span(&task->error));
    if (task->output.tail.n > 0 && !task->omits_texts) {
        struct buf detail;
        buf_init(&detail, 4 * (size_t)WORK_TAIL_BYTES);
        error_output_detail(&task->output, WORK_TAIL_BYTES, &detail);
        json_name(w, "detail");
        json_put_string(w, buf_span(&detail));
        buf_release(&detail);
    }
    if (task->outcome == OUTCOME_FAIL_PERMANENT) {
        json_name(w, "permanent");
        json_put_bool(w, true);
    }
}

static void put_item(struct json_writer *writer, const struct work *w, const struct talk *x,
                     const struct task *task, bool is_renewal) {
    json_begin(writer, '{');
    json_name(writer, "id");
    json_put_u64(writer, task->id);
    json_name(writer, "lease");
    json_put_str(writer, task->lease);
    if (is_renewal) {
        json_name(writer, "action");
        json_put_str(writer, "extend");
        body_put_number(writer, "lease_seconds", w->lease_s);
        if (x->tells_stop) {
            json_name(writer, "stopping");
            json_put_bool(writer, true);
        }
    } else {
        put_result(writer, task);
        body_put_flag(writer, "unstarted", task->outcome == OUTCOME_UNSTARTED);
        body_put_flag(writer, "stopping", x->tells_stop && task->outcome == OUTCOME_RELEASE);
    }
    json_end(writer, '}');
}

static void put_claim(struct json_writer *writer, const struct work *w, unsigned count,
                      int64_t wait_s) {
    json_name(writer, "claim");
    json_begin(writer, '{');
    body_put_number(writer, "count", count);
    body_put_number(writer, "lease_seconds", w->lease_s);
    body_put_number(writer, "wait_seconds", wait_s);
    body_put_text(writer, "worker", w->worker);
    body_put_text(writer, "worker_version", w->worker_version);
    json_end(writer, '}');
}

static void begin_claim(struct work *w, struct talk *x, unsigned count) {
    if (x->reserved > 0) {
        remote_header(&x->remote, "Nixie-Reclaim: ", x->claim_id);
        return;
    }
    (void)snprintf(x->claim_id, sizeof x->claim_id, "%s-%" PRIu64, w->process_id, ++w->claims);
    remote_header(&x->remote, "Nixie-Claim: ", x->claim_id);
    x->reserved = count;
    w->reserved += count;
}

/* Sends the request's items, and a claim of `count` (0: none), which repeats the lost one if there is one. */
static void start_talk(struct work *w, struct talk *x, unsigned count, int64_t wait_s,
                       int64_t now_ms) {
    struct json_writer writer;
    x->tells_stop = w->stops > 0 && !w->is_stop_unknown;
    remote_begin_queue(&x->remote, w->queue);
    buf_add_str(&x->remote.path, "/settle");
    remote_header(&x->remote, "Nixie-Process: ", w->process_id);
    if (count > 0)
        begin_claim(w, x, count);
    json_writer_init(&writer, &x->remote.body);
    json_begin(&writer, '{');
    json_name(&writer, "items");
    json_begin(&writer, '[');
    for (unsigned i = 0; i < x->item_count; i++)
        put_item(&writer, w, x, x->items[i].task, x->items[i].is_renewal);
    json_end(&writer, ']');
    if (count > 0 && !work_is_stopping(w)) /* a reclaim needs only its header */
        put_claim(&writer, w, count, wait_s);
    json_end(&writer, '}');

    remote_prepare(&x->remote, "POST", wait_s);
    CURLMcode added = curl_multi_add_handle(w->multi, x->remote.easy);
    assert(added == CURLM_OK);
    x->is_busy = true;
    x->sent_ms = now_ms;
    x->claim_count = count;
    x->overdue_at_ms = count > 0 ? now_ms + wait_s * 1000 + WORK_OVERDUE_MS : TIME_NEVER;
}

static unsigned count_free(const struct work *w) {
    unsigned n = 0;
    for (int64_t i = 0; i < w->task_count; i++)
        n += w->tasks[i].state == TASK_FREE;
    return n;
}

/* How many messages may be asked for when `freed` more tasks become free with the same reply. */
static unsigned claimable(const struct work *w, unsigned freed, int64_t now_ms) {
    if (work_is_stopping(w) || now_ms < w->claim_hold_until_ms)
        return 0;
    unsigned n = freed + count_free(w);
    n = n > w->reserved ? n - w->reserved : 0;
    if (w->is_once)
        return n > 0 && w->taken == 0 && w->reserved == 0 ? 1 : 0;
    return n;
}

/* Goes round the tasks from where the last request was full, so that none waits for ever. */
static void start_settle(struct work *w, int64_t now_ms) {
    struct talk *x = &w->settle;
    unsigned results = 0;
    int64_t i;
    x->item_count = 0;
    if (w->checks_due > 0) {
        start_talk(w, x, 0, 0, now_ms);
        return;
    }
    for (i = 0; i < w->task_count && x->item_count < w->items_max; i++) {
        struct task *task = &w->tasks[(w->next_task + i) % w->task_count];
        bool is_result = task->state == TASK_DONE;
        bool is_renewal =
            task->state == TASK_RUNNING && !task->is_lost && now_ms >= task->renew_at_ms;
        if (!is_result && !is_renewal)
            continue;
        x->items[x->item_count].task = task;
        x->items[x->item_count++].is_renewal = is_renewal;
        task->renew_at_ms = TIME_NEVER;
        results += is_result;
    }
    w->next_task = (w->next_task + i) % w->task_count;
    unsigned count = 0;
    if (x->reserved > 0) /* the lost claim may need the tasks of results that are still unsent */
        count = results + count_free(w) >= w->reserved ? x->reserved : 0;
    else if (results > 0)
        count = claimable(w, results, now_ms);
    if (x->item_count > 0 || count > 0)
        start_talk(w, x, count, 0, now_ms);
}

static void start_poll(struct work *w, int64_t now_ms) {
    unsigned count = claimable(w, 0, now_ms);
    int64_t wait_s = w->is_until_empty ? w->is_waiting : WORK_POLL_S;
    if (w->poll.reserved > 0)
        start_talk(w, &w->poll, w->poll.reserved, 0, now_ms);
    else if (count > 0 && !(w->is_until_empty && w->is_empty))
        start_talk(w, &w->poll, count, w->has_reached_nixie ? wait_s : 0, now_ms);
}

void work_talk_start(struct work *w, int64_t now_ms) {
    work_presence_keep(w, now_ms);
    work_probe_start(w, now_ms);
    if (now_ms < w->hold_until_ms)
        return;
    if (!w->settle.is_busy)
        start_settle(w, now_ms);
    if (!w->poll.is_busy)
        start_poll(w, now_ms);
}

/* -- replies --------------------------------------------------------------------------------- */

/* Says "ID: BEFORE: why". */
static void say_problem(const struct work *w, const struct task *task, const char *before,
                        const struct json *problem) {
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    remote_explain_problem(problem, &text);
    work_say(w, "%llu: %s: %.*s", (unsigned long long)task->id, before, (int)text.n,
             (const char *)text.p);
    buf_release(&text);
}

static void note_failure(const struct work *w, const struct task *task, const char *outcome) {
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    text_escape(buf_span(&task->error), TEXT_ONE_LINE, &text);
    work_note(w, "%llu: %s (%s: %.*s)", (unsigned long long)task->id, outcome, task->error_class,
              (int)text.n, (const char *)text.p);
    buf_release(&text);
}

static void lose(struct work *w, struct task *task, const struct json *problem, int64_t now_ms) {
    if (task->state == TASK_RUNNING) {
        say_problem(w, task, "no longer ours, terminating its command", problem);
        task->is_lost = true;
        task_terminate(task, now_ms);
        return;
    }
    say_problem(w, task,
                task->was_sent
                    ? "already settled, or its lease expired while the server was unreachable"
                    : "no longer ours, its result does not count",
                problem);
    w->lost++;
    task_free(task);
}

static void take_renewal(struct work *w, const struct talk *x, struct task *task,
                         const struct json *problem, int64_t now_ms) {
    int64_t status = member_integer(problem, "status", 0);
    if (task->state != TASK_RUNNING)
        return; /* its result comes next */
    bool knows_stop = x->tells_stop || w->stops == 0 || w->is_stop_unknown;
    if (problem == NULL)
        task->renew_at_ms = knows_stop ? x->sent_ms + w->lease_s * 1000 / 3 : now_ms;
    else if (status == 404 || status == 409)
        lose(w, task, problem, now_ms);
    else
        task->renew_at_ms = now_ms + WORK_ITEM_HOLD_MS;
}

static void take_result(struct work *w, struct task *task, const struct json *result,
                        const struct json *problem, int64_t now_ms) {
    int64_t status = member_integer(problem, "status", 0);
    const struct json *state = json_get(result, "status");
    bool is_dead = json_is(state, JSON_STRING) && span_equal_str(json_string(state), "dead");
    if (status == 429 || status >= 500) {
        w->hold_until_ms = now_ms + WORK_ITEM_HOLD_MS;
        return;
    }
    w->is_empty = false;
    if (status == 404 || status == 409) {
        lose(w, task, problem, now_ms);
        return;
    }
    if (problem != NULL) {
        say_problem(w, task, "its result was refused", problem);
        w->lost++;
    } else if (task->outcome == OUTCOME_SUCCEED) {
        w->succeeded++;
    } else if (!is_dead &&
               (task->outcome == OUTCOME_RELEASE || task->outcome == OUTCOME_UNSTARTED)) {
        w->released++;
    } else if (json_get(result, "counted") != NULL) {
        note_failure(w, task, "released, not counted");
        w->released++;
    } else {
        note_failure(w, task, is_dead ? "dead" : "failed, will be retried");
        *(is_dead ? &w->dead : &w->failed) += 1;
    }
    task_free(task);
}

/* Items of a request that got no usable answer: they are sent again. */
static void take_back(struct talk *x, int64_t now_ms) {
    for (unsigned i = 0; i < x->item_count; i++) {
        struct task *task = x->items[i].task;
        if (x->items[i].is_renewal) {
            task->renew_at_ms = task->state == TASK_RUNNING ? now_ms : TIME_NEVER;
        } else {
            task->was_sent = true;
        }
    }
}

static void trouble(struct work *w, struct talk *x, int64_t now_ms) {
    take_back(x, now_ms);
    if (!w->is_unreachable) {
        struct buf text;
        buf_init(&text, TEXT_BYTES_MAX);
        remote_explain(&x->remote, &text);
        work_say(w, "%.*s; trying again until it answers", (int)text.n, (const char *)text.p);
        buf_release(&text);
    }
    w->is_unreachable = true;
    w->reclaim_until_ms = 0;
    if (now_ms < w->hold_until_ms)
        return; /* the other request met the same trouble */
    w->backoff_ms = w->backoff_ms == 0 ? WORK_BACKOFF_FIRST_MS : w->backoff_ms * 2;
    if (w->backoff_ms > WORK_BACKOFF_MAX_MS)
        w->backoff_ms = WORK_BACKOFF_MAX_MS;
    w->hold_until_ms = now_ms + w->backoff_ms;
}

static void is_back(struct work *w) {
    if (w->is_unreachable)
        work_note(w, "the server is reachable again");
    w->is_unreachable = false;
    w->backoff_ms = 0;
}

/* The whole request was refused, and would be again. */
static void refused(struct work *w, struct talk *x, int64_t now_ms) {
    const struct json *problem = x->remote.reply;
    if (x->tells_stop && x->remote.status == 422) {
        /* Release 0.11, which may still lead during a rolling upgrade, refuses `stopping` in a release. */
        w->is_stop_unknown = true;
        take_back(x, now_ms);
        return;
    }
    for (unsigned i = 0; i < x->item_count; i++) {
        struct task *task = x->items[i].task;
        if (x->remote.status == 404 && x->items[i].is_renewal) {
            take_renewal(w, x, task, problem, now_ms);
        } else if (x->items[i].is_renewal) {
            task->renew_at_ms = now_ms + w->lease_s * 1000 / 3;
        } else {
            take_result(w, task, NULL, problem, now_ms);
        }
    }
    if (x->remote.status == 404 && x->item_count > 0)
        return; /* the queue was deleted; the next claim makes it again */
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    remote_explain(&x->remote, &text);
    work_say(w, "%.*s", (int)text.n, (const char *)text.p);
    buf_release(&text);
    w->failure = remote_exit_code(x->remote.status);
    work_talk_cancel_poll(w);
}

static struct task *free_task(struct work *w) {
    for (int64_t i = 0; i < w->task_count; i++) {
        if (w->tasks[i].state == TASK_FREE)
            return &w->tasks[i];
    }
    return NULL;
}

static void take_messages(struct work *w, const struct talk *x, int64_t now_ms) {
    const struct json *messages = json_get(x->remote.reply, "messages");
    size_t n = json_is(messages, JSON_ARRAY) ? json_count(messages) : 0;
    if (x->claim_count > 0 && n == 0 && json_get(x->remote.reply, "reclaimed") == NULL)
        w->is_empty = true;
    if (n > 0)
        w->is_waiting = false;
    if (n > x->claim_count) {
        work_say(w,
                 "the server sent %zu messages but %u were requested: the extra leases will expire",
                 n, x->claim_count);
        n = x->claim_count;
    }
    for (size_t i = 0; i < n; i++) {
        struct task *task = free_task(w);
        if (task == NULL) {
            work_say(w, "no free slot for a claimed message: its lease will expire");
            return;
        }
        w->taken++;
        if (!task_start(w, task, json_at(messages, i), now_ms))
            work_say(w, "the server sent something that is not a claimed message");
    }
}

/* The results were accepted, but the claim in the same request was refused. */
static void take_claim_error(struct work *w, const struct json *problem, int64_t now_ms) {
    int status = (int)member_integer(problem, "status", 0);
    if (status == 429 || status >= 500) {
        w->claim_hold_until_ms = now_ms + WORK_ITEM_HOLD_MS;
        return;
    }
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    remote_explain_problem(problem, &text);
    work_say(w, "%.*s", (int)text.n, (const char *)text.p);
    buf_release(&text);
    w->failure = remote_exit_code(status);
    work_talk_cancel_poll(w);
}

/* An answer for each item, in order. */
static bool results_fit(const struct talk *x) {
    const struct json *results = json_get(x->remote.reply, "results");
    if (!json_is(results, JSON_ARRAY) || json_count(results) != x->item_count)
        return false;
    for (unsigned i = 0; i < x->item_count; i++) {
        if (member_integer(json_at(results, i), "id", 0) != (int64_t)x->items[i].task->id)
            return false;
    }
    return true;
}

static bool has_only_problem_members(const struct json *body) {
    static const char *const names[] = {"type", "title", "status", "detail", "errors"};
    size_t known = 0;
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        known += json_get(body, names[i]) != NULL;
    return known == json_count(body);
}

bool work_is_nixie_error(const struct remote *r) {
    const struct span type = reply_text(r->reply, "type");
    return r->status >= 400 && reply_number(r->reply, "status", 0) == r->status &&
           reply_text(r->reply, "title").n > 0 && has_only_problem_members(r->reply) &&
           (type.n == 0 || span_equal_str(type, "about:blank"));
}

/* Before Nixie has answered, the error of another server means that the address is wrong. */
static bool is_outage(const struct work *w, const struct talk *x) {
    const struct remote *r = &x->remote;
    if (remote_is_success(r))
        return !results_fit(x);
    if (r->status == 0 || r->status == 408 || r->status == 429 || r->status >= 500)
        return true;
    return w->has_reached_nixie && !work_is_nixie_error(r);
}

/* Sets up the next request if the outage may be a proxy's refusal of this body. False if it is not, or if the body cannot be reduced. */
static bool handle_refusal(struct work *w, struct talk *x, int64_t now_ms) {
    const long status = x->remote.status;
    if (status / 100 != 4 || status == 408 || status == 429 || x->item_count == 0)
        return false;
    struct task *first = x->items[0].task;
    if (x->item_count == 1 && (x->items[0].is_renewal || !has_failed(first) || first->omits_class))
        return false;
    take_back(x, now_ms);
    w->next_task = first - w->tasks;
    if (status != 413 && w->refusals < WORK_CHECK_ROUNDS) {
        w->checks_due = ++w->refusals;
        return true;
    }
    w->refusals = 0;
    w->items_max = MAX(1, x->item_count / 2);
    if (x->item_count == 1) {
        work_say(w,
                 "%" PRIu64 ": a proxy refused the failure, so it is sent with less text: HTTP %ld",
                 first->id, status);
        first->omits_class = first->omits_texts;
        first->omits_texts = true;
    }
    return true;
}

static void on_reply(struct work *w, struct talk *x, CURLcode result, int64_t now_ms) {
    const struct remote *r = &x->remote;
    leave(w, x);
    remote_complete(&x->remote, result);
    if (remote_refresh_token(&x->remote)) {
        take_back(x, now_ms);
        return;
    }
    if (is_outage(w, x)) {
        if (handle_refusal(w, x, now_ms))
            return;
        if (x == &w->settle)
            w->refusals = w->checks_due = 0;
        if (!work_is_nixie_error(r))
            servers_skip(w->cli->servers, r->server);
        trouble(w, x, now_ms);
        return;
    }
    if (x == &w->settle) {
        if (w->checks_due > 0) {
            w->checks_due--;
            return;
        }
        w->refusals = 0;
        w->items_max = MIN(2 * w->items_max, WORK_ITEMS_MAX);
    }
    w->has_reached_nixie |= remote_is_success(r);
    end_claim(w, x);
    is_back(w);
    if (!remote_is_success(r)) {
        refused(w, x, now_ms);
        return;
    }
    const struct json *results = json_get(r->reply, "results");
    for (unsigned i = 0; i < x->item_count; i++) {
        const struct json *item = json_at(results, i), *problem = json_get(item, "error");
        if (x->items[i].is_renewal)
            take_renewal(w, x, x->items[i].task, problem, now_ms);
        else
            take_result(w, x->items[i].task, item, problem, now_ms);
    }
    const struct json *claim_error = json_get(r->reply, "claim_error");
    if (claim_error != NULL)
        take_claim_error(w, claim_error, now_ms);
    else
        take_messages(w, x, now_ms);
}

static void on_probe(struct work *w, CURLcode result, int64_t now_ms) {
    struct talk *lost = work_probe_complete(w, result, now_ms);
    if (lost == NULL)
        return;
    work_say(w, "no reply to a claim from %s; asking for its messages again", lost->remote.server);
    leave(w, lost);
    take_back(lost, now_ms);
}

void work_talk_turn(struct work *w) {
    int running, left;
    (void)curl_multi_perform(w->multi, &running);
    const CURLMsg *message;
    while ((message = curl_multi_info_read(w->multi, &left)) != NULL) {
        if (message->msg != CURLMSG_DONE)
            continue;
        const CURL *easy = message->easy_handle;
        const int64_t now_ms = clock_monotonic_us() / 1000;
        if (easy == w->presence.easy)
            work_presence_close(w, now_ms);
        else if (easy == w->probe.easy)
            on_probe(w, message->data.result, now_ms);
        else
            on_reply(w, easy == w->poll.remote.easy ? &w->poll : &w->settle, message->data.result,
                     now_ms);
    }
}
