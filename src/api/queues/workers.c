/* GET /workers: who claims from what (service/workers.h). */
#include "api/access.h"
#include "api/front.h"
#include "api/parameters.h"
#include "api/view.h"

struct page {
    struct json_writer w;
    struct span queue; /* empty: all */
    struct span permitted;
    bool without_silent;
    int64_t now;
    uint64_t count, limit;
};

static void put_lease(struct json_writer *w, const struct worker *worker) {
    json_name(w, "lease_seconds");
    if (worker->lease_ms > 0)
        json_put_i64(w, worker->lease_ms / 1000);
    else
        json_put_null(w);
    view_time_or_null(w, "lease_expires_at", worker->in_hand > 0 ? worker->lease_until : 0);
}

static void put_worker(struct json_writer *w, const struct worker *worker, int64_t now) {
    const struct worker_who *who = &worker->who;
    json_begin(w, '{');
    view_number(w, "id", worker->number);
    view_text(w, "queue", who->queue);
    view_str(w, "protocol", who->protocol);
    view_text_or_null(w, "worker", who->name);
    view_text_or_null(w, "worker_version", who->version);
    view_text(w, "address", who->address);
    view_text_or_null(w, "client", who->client);
    view_text_or_null(w, "consumer_tag", who->tag);
    view_str(w, "state", worker_state_name(worker_state(worker, now)));
    view_time(w, "since", worker->since);
    view_time(w, "heard_at", worker->heard_at);
    view_number(w, "in_hand", worker->in_hand);
    put_lease(w, worker);
    view_number(w, "succeeded", worker->succeeded);
    view_number(w, "failed", worker->failed);
    view_number(w, "released", worker->released);
    view_number(w, "expired", worker->expired);
    json_end(w, '}');
}

static bool add_worker(void *ctx, const struct worker *worker) {
    struct page *page = ctx;
    if ((page->queue.n > 0 && !span_equal(page->queue, worker->who.queue)) ||
        !queue_patterns_match(page->permitted, worker->who.queue) ||
        (page->without_silent && worker_state(worker, page->now) == WORKER_SILENT))
        return true;
    put_worker(&page->w, worker, page->now);
    return ++page->count < page->limit;
}

void handle_workers(struct call *c) {
    static const char *const names[] = {"queue", "limit", "after", "silent", NULL};
    struct span values[4];
    struct field_errors *errors = &c->api->errors;
    query_read(c->request->query, names, values, &c->api->scratch, errors);
    struct page page = {
        .queue = parameter_text(values[0], "queue", LIMIT_QUEUE_NAME, errors),
        .limit = parameter_number(values[1], "limit", 1, LIMIT_BATCH, 100, errors),
        .without_silent = values[3].p != NULL && !parameter_flag(values[3], "silent", errors),
        .permitted = call_queues(c),
        .now = c->now,
    };
    uint64_t after = parameter_number(values[2], "after", 0, UINT32_MAX, 0, errors);
    if (!call_is_valid(c) || !call_require_if_named(c, ACTION_MONITOR, page.queue))
        return;
    struct workers *all = &c->service->workers;
    workers_forget(all, c->now);
    struct json_writer *w = &page.w;
    json_writer_init(w, c->reply.body);
    json_begin(w, '{');
    json_name(w, "workers");
    json_begin(w, '[');
    uint32_t next = workers_walk(all, (uint32_t)after, add_worker, &page);
    json_end(w, ']');
    view_number(w, "count", page.count);
    view_number_or_null(w, "next", next);
    json_end(w, '}');
}
