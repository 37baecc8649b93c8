#include "api/admin/events.h"

#include "api/access.h"
#include "api/dead_letters/view_triage.h"
#include "api/front.h"
#include "api/parameters.h"
#include "api/view.h"

#include "alerts/alerts.h"
#include "base/kept.h"
#include "base/mem.h"
#include "base/number.h"
#include "diagnosis/fingerprint/title.h"
#include "engine/prefetch.h"
#include "http/stream.h"
#include "net/loop.h"
#include "net/refusals.h"

#include <inttypes.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LOOK_MS 1000
#define HEARTBEAT_MS 15000
#define RETRY_MS 2000    /* what a reader that was cut off waits before it comes again */
#define LINGER_MS 300000 /* after the last reader left */
enum {
    CHANGES_A_LOOK = 100,
    CAUSES_A_LOOK = 50,
    ALERTS_A_LOOK = 50,
    ALERT_BYTES = 64 * 1024, /* a larger one is none of ours */
    PIECE_BYTES = 32 * 1024,
};

struct happening {
    char *text;   /* as sent: "id: ...\nevent: ...\ndata: ...\n\n" */
    size_t bytes; /* of both texts */
    size_t
        full_bytes; /* of the first. A second one, if any, is for callers that may not read messages */
    struct span queue;  /* stored after the texts; empty for a server-wide event */
    enum action action; /* required to receive it */
};

struct reader {
    struct stream stream; /* first: see reader_of */
    struct events *events;
    struct reader *next, **link;
    uint64_t at;       /* the next event */
    struct kept queue; /* empty = all */
    struct principal principal;
    int64_t heard_at;
};

struct events {
    struct loop_timer timer; /* first: see on_timer */
    struct barrier_waiter commit;
    struct api *api;
    bool is_on, is_waiting;              /* waiting: what was found is not on disk yet */
    struct happening ring[LIMIT_EVENTS]; /* event n at (n % size) */
    uint64_t first, end;                 /* there are first..end - 1 */
    size_t bytes;                        /* of their texts */
    uint64_t told;                       /* those below may be told */
    struct reader *readers;
    unsigned reader_count;
    int64_t left_at; /* the last reader */
    /* -- what was seen */
    uint64_t position; /* the service's */
    uint64_t audit;    /* the newest entry */
    uint64_t alert;    /* the newest message */
    uint64_t breakers; /* engine_breakers_turned */
    int64_t looked_at;
    struct buf text;
};

/* -- the ring -------------------------------------------------------------------------------- */

static void forget_first(struct events *e) {
    struct happening *v = &e->ring[e->first++ % LIMIT_EVENTS];
    e->bytes -= v->bytes;
    free(v->text);
    *v = (struct happening){0};
}

/* An id names the run of the server, too: another one counts anew. */
static void add_id(const struct events *e, uint64_t n, struct buf *out) {
    buf_printf(out, "id: %" PRId64 "-%" PRIu64 "\n", e->api->started_at, n);
}

static void add_event(const struct events *e, const char *kind, struct span data, struct buf *out) {
    add_id(e, e->end, out);
    buf_printf(out, "event: %s\ndata: ", kind);
    buf_add_span(out, data);
    buf_add_str(out, "\n\n");
}

/* `data` is one line. Callers that may not read messages get `limited` instead, unless it is empty. */
static void put_versions(struct events *e, const char *kind, enum action action, struct span queue,
                         struct span data, struct span limited) {
    struct buf out;
    buf_init(&out, data.n + limited.n + queue.n + 400);
    add_event(e, kind, data, &out);
    const size_t full_bytes = out.n;
    if (limited.n > 0 && !span_equal(limited, data))
        add_event(e, kind, limited, &out);
    while (e->end - e->first == LIMIT_EVENTS ||
           (e->end > e->first && e->bytes + out.n > LIMIT_EVENTS_BYTES))
        forget_first(e);
    size_t bytes = out.n;
    buf_add_span(&out, queue);
    e->bytes += bytes;
    e->ring[e->end++ % LIMIT_EVENTS] = (struct happening){.text = (char *)out.p,
                                                          .bytes = bytes,
                                                          .full_bytes = full_bytes,
                                                          .queue = span_of(out.p + bytes, queue.n),
                                                          .action = action};
}

static void put(struct events *e, const char *kind, enum action action, struct span queue,
                struct span data) {
    put_versions(e, kind, action, queue, data, (struct span){0});
}

/* -- readers --------------------------------------------------------------------------------- */

static struct reader *reader_of(struct stream *s) {
    return (struct reader *)s;
}

static void leave(struct reader *r) {
    struct events *e = r->events;
    *r->link = r->next;
    if (r->next != NULL)
        r->next->link = r->link;
    e->reader_count--;
    e->left_at = loop_now(e->api->service->loop);
    free(r);
}

static void say(struct reader *r, const char *text) {
    r->heard_at = loop_now(r->events->api->service->loop);
    stream_write(&r->stream, span_str(text));
}

static void send_away(struct reader *r, const char *reason, enum stream_ending ending) {
    char text[100];
    snprintf(text, sizeof text, "event: end\ndata: {\"reason\":\"%s\"}\n\n", reason);
    say(r, text);
    stream_end(&r->stream, ending);
    leave(r);
}

static struct span text_for(const struct reader *r, const struct happening *v) {
    if (v->full_bytes == v->bytes ||
        authorize(r->events->api->service, &r->principal, ACTION_READ, v->queue))
        return span_of(v->text, v->full_bytes);
    return span_of(v->text + v->full_bytes, v->bytes - v->full_bytes);
}

/* Writes what it has not got, several events at once. */
static void write_on(struct reader *r) {
    struct events *e = r->events;
    struct buf piece;
    buf_init(&piece, SIZE_MAX);
    while (r->at < e->told && r->at >= e->first && stream_has_room(&r->stream)) {
        while (r->at < e->told && piece.n < PIECE_BYTES) {
            const struct happening *v = &e->ring[r->at++ % LIMIT_EVENTS];
            if ((r->queue.n == 0 || span_equal(kept(&r->queue), v->queue)) &&
                authorize(e->api->service, &r->principal, v->action, v->queue))
                buf_add_span(&piece, text_for(r, v));
        }
        if (piece.n > 0)
            r->heard_at = loop_now(e->api->service->loop);
        stream_write(&r->stream, buf_span(&piece));
        buf_clear(&piece);
    }
    buf_release(&piece);
    if (r->at < e->first)
        send_away(r, "too slow", STREAM_IS_LAST);
}

static void on_more(struct stream *s) {
    write_on(reader_of(s));
}

static void on_closed(struct stream *s) {
    leave(reader_of(s));
}

static void on_drain(struct stream *s) {
    send_away(reader_of(s), "the server stops", STREAM_LEAVES);
}

static void tell(struct events *e) {
    e->told = e->end;
    int64_t now = loop_now(e->api->service->loop);
    for (struct reader *r = e->readers, *next; r != NULL; r = next) {
        next = r->next;
        if (r->at < e->told)
            write_on(r);
        else if (now - r->heard_at >= HEARTBEAT_MS && stream_has_room(&r->stream))
            say(r, ":\n\n");
    }
}

/* -- looking --------------------------------------------------------------------------------- */

static struct json_writer begin(struct events *e) {
    struct json_writer w;
    buf_clear(&e->text);
    json_writer_init(&w, &e->text);
    return w;
}

static void on_entry(void *ctx, const struct audit_entry *entry) {
    struct events *e = ctx;
    struct json_writer w = begin(e);
    view_audit_entry(entry, &w);
    put(e, "change", ACTION_READ, entry->queue, buf_span(&e->text));
    e->audit = entry->number;
}

static uint64_t newest_entry(const struct events *e) {
    const struct engine_stats s = engine_stats(e->api->service->engine);
    return s.audit_entries > 0 ? s.audit_first + s.audit_entries - 1 : 0;
}

/* Of many at once, the first are told, and how many more there are. */
static void look_at_audit(struct events *e) {
    uint64_t newest = newest_entry(e), next;
    if (newest <= e->audit)
        return;
    const struct audit_query query = {.after = e->audit, .limit = CHANGES_A_LOOK};
    engine_audit(e->api->service->engine, &query, on_entry, e, &next);
    if (newest > e->audit) {
        struct json_writer w = begin(e);
        json_begin(&w, '{');
        view_number(&w, "count", newest - e->audit);
        view_number(&w, "after", e->audit);
        json_end(&w, '}');
        put(e, "more_changes", ACTION_READ, span_of(NULL, 0), buf_span(&e->text));
    }
    e->audit = newest;
}

static void on_group(void *ctx, const struct group_view *g) {
    struct events *e = ctx;
    if (g->last_seen < e->looked_at)
        return;
    struct json_writer w = begin(e);
    struct distinctions d = {.engine = e->api->service->engine};
    struct buf limited = {.max = SIZE_MAX};
    view_group(g, false, &d, &w);
    json_writer_init(&w, &limited);
    view_group(g, true, &d, &w);
    distinctions_release(&d);
    put_versions(e, "deaths", ACTION_MONITOR, g->queue, buf_span(&e->text), buf_span(&limited));
    buf_release(&limited);
}

static void look_at_causes(struct events *e, int64_t now) {
    const struct group_query query = {.order = GROUPS_BY_LAST_SEEN, .limit = CAUSES_A_LOOK};
    uint64_t ignored;
    engine_groups(e->api->service->engine, now, &query, on_group, e, &ignored);
}

static void on_breaker(void *ctx, const struct queue_view *q) {
    struct events *e = ctx;
    struct json_writer w = begin(e);
    json_begin(&w, '{');
    view_text(&w, "queue", q->name);
    json_name(&w, "breaker");
    view_breaker(q, &w);
    view_number(&w, "ready", q->ready);
    json_end(&w, '}');
    put(e, "breaker", ACTION_MONITOR, q->name, buf_span(&e->text));
}

static void ignore_breaker(void *ctx, const struct queue_view *q) {
    (void)ctx;
    (void)q;
}

static void write_title(struct span title, struct buf *out) {
    struct json_writer w;
    buf_add_str(out, "\"title\":");
    json_writer_init(&w, out);
    json_put_string(&w, title);
}

/* Copies the text of an alert up to the last of these causes, without the values in their titles. Returns the rest. */
static struct span write_limited_causes(struct span text, const struct json *causes,
                                        struct buf *out) {
    struct buf member = {.max = SIZE_MAX}, hidden = {.max = SIZE_MAX};
    for (size_t i = 0; json_is(causes, JSON_ARRAY) && i < json_count(causes); i++) {
        const struct json *cause = json_at(causes, i);
        if (!json_is(cause, JSON_OBJECT) || json_get(cause, "key") == NULL ||
            !json_is(json_get(cause, "title"), JSON_STRING))
            continue;
        const struct span title = json_string(json_get(cause, "title"));
        buf_clear(&member);
        write_title(title, &member);
        const uint8_t *at = memmem(text.p, text.n, member.p, member.n);
        if (at == NULL) /* the server did not write it */
            break;
        buf_add(out, text.p, (size_t)(at - text.p));
        title_hide_values(title, &hidden);
        write_title(buf_span(&hidden), out);
        text = span_of(at + member.n, text.n - (size_t)(at - text.p) - member.n);
    }
    buf_release(&member);
    buf_release(&hidden);
    return text;
}

/* Anybody can put anything into the queue of alerts. */
static bool is_an_alert(struct span payload, struct buf *queue, struct buf *limited) {
    for (size_t i = 0; i < payload.n; i++)
        if (payload.p[i] < ' ')
            return false;
    struct json_error ignored;
    struct json *v = span_is_utf8(payload) ? json_parse(payload, &ignored) : NULL;
    bool is_one = json_is(v, JSON_OBJECT) && json_is(json_get(v, "queue"), JSON_STRING);
    if (is_one) {
        buf_add_span(queue, json_string(json_get(v, "queue")));
        const struct span rest =
            write_limited_causes(payload, json_get(v, "retrying_causes"), limited);
        buf_add_span(limited, write_limited_causes(rest, json_get(v, "causes"), limited));
    }
    json_free(v);
    return is_one;
}

static void look_at_alerts(struct events *e, const uint64_t *ids, size_t n) {
    struct engine *engine = e->api->service->engine;
    for (size_t i = 0; i < n; i++) {
        struct message_view m;
        struct buf queue;
        e->alert = ids[i];
        if (engine_message(engine, span_str(ALERTS_QUEUE), ids[i], &m) != OK ||
            m.created_at < e->looked_at || m.payload.n > ALERT_BYTES)
            continue;
        buf_init(&queue, SIZE_MAX);
        buf_clear(&e->text);
        if (is_an_alert(m.payload, &queue, &e->text))
            put_versions(e, "alert", ACTION_MONITOR, buf_span(&queue), m.payload,
                         buf_span(&e->text));
        buf_release(&queue);
    }
}

static void look(struct events *e) {
    struct service *s = e->api->service;
    int64_t now = service_now(s);
    if (service_position(s) == e->position)
        return;
    uint64_t alerts[ALERTS_A_LOOK];
    size_t count = 0;
    const struct list list = {.state = -1, .after = e->alert, .limit = ALERTS_A_LOOK};
    engine_list(s->engine, span_str(ALERTS_QUEUE), &list, alerts, &count);
    if (!engine_prefetch(s->engine, alerts, count, PREFETCH_VIEW))
        return;
    e->position = service_position(s);
    look_at_audit(e);
    look_at_causes(e, now);
    engine_breakers_turned(e->api->service->engine, &e->breakers, on_breaker, e);
    look_at_alerts(e, alerts, count);
    e->looked_at = now;
}

/* -- its life -------------------------------------------------------------------------------- */

static void on_commit(struct barrier_waiter *w) {
    struct events *e = (struct events *)(void *)((char *)w - offsetof(struct events, commit));
    e->is_waiting = false;
    tell(e);
}

static void on_timer(struct loop_timer *t) {
    struct events *e = (struct events *)t;
    struct service *s = e->api->service;
    if (e->reader_count == 0 && loop_now(s->loop) - e->left_at > LINGER_MS) {
        while (e->first < e->end)
            forget_first(e);
        e->first = e->end = e->told = e->end + 1; /* nobody saw what comes next */
        e->is_on = false;
        return;
    }
    loop_timer_start(t, LOOK_MS);
    if (e->is_waiting)
        return;
    look(e);
    e->is_waiting = !service_is_committed(s, service_position(s));
    if (e->is_waiting)
        service_wait(s, &e->commit);
    else
        tell(e);
}

static void begin_looking(struct events *e) {
    struct service *s = e->api->service;
    if (e->is_on)
        return;
    e->is_on = true;
    e->position = service_position(s);
    e->looked_at = service_now(s);
    e->audit = newest_entry(e);
    engine_breakers_turned(s->engine, &e->breakers, ignore_breaker, NULL);
    loop_timer_start(&e->timer, LOOK_MS);
}

struct events *events_new(struct api *api) {
    struct events *e = mem_alloc(sizeof *e);
    e->api = api;
    e->first = e->end = e->told = 1;
    e->commit.done = on_commit;
    buf_init(&e->text, SIZE_MAX);
    loop_timer_init(api->service->loop, &e->timer, on_timer);
    return e;
}

void events_free(struct events *e) {
    while (e->first < e->end)
        forget_first(e);
    barrier_cancel(&e->api->service->barrier, &e->commit);
    loop_timer_close(&e->timer);
    buf_release(&e->text);
    free(e);
}

/* -- the route ------------------------------------------------------------------------------- */

/* "RUN-NUMBER", as in add_id. True when it is one of this run. */
static bool read_id(const struct events *e, struct span text, uint64_t *ret_number) {
    const uint8_t *dash = text.n > 0 ? memchr(text.p, '-', text.n) : NULL;
    uint64_t run;
    return dash != NULL && number_parse(span_of(text.p, (size_t)(dash - text.p)), LIMIT_ID, &run) &&
           (int64_t)run == e->api->started_at &&
           number_parse(span_of(dash + 1, text.n - (size_t)(dash - text.p) - 1), LIMIT_ID,
                        ret_number) &&
           *ret_number < e->end;
}

static void add_reader(struct events *e, struct reader *r) {
    r->events = e;
    r->next = e->readers;
    if (r->next != NULL)
        r->next->link = &r->next;
    r->link = &e->readers;
    e->readers = r;
    e->reader_count++;
}

void handle_events(struct call *c) {
    static const char *const names[] = {"queue", "after", NULL};
    struct events *e = c->api->events;
    struct span values[2];
    struct field_errors *errors = &c->api->errors;
    query_read(c->request->query, names, values, &c->api->scratch, errors);
    struct span queue = parameter_text(values[0], "queue", LIMIT_QUEUE_NAME, errors);
    struct span after = c->request->headers[HEADER_LAST_EVENT_ID];
    after = after.n > 0 ? after : values[1];
    if (!call_is_valid(c) || !call_require_if_named(c, ACTION_MONITOR, queue))
        return;
    if (e->reader_count >= LIMIT_EVENTS_READERS) {
        refusal_note(c->service->loop, SERVER_LIMIT_EVENT_STREAMS, connection_peer(c->connection));
        reply_problem(&c->reply, 503, "too many readers",
                      "the limit of %d event streams is reached", LIMIT_EVENTS_READERS);
        c->reply.retry_after_s = 5;
        return;
    }
    begin_looking(e);
    struct reader *r = mem_alloc(sizeof *r);
    r->stream = (struct stream){
        .more = on_more, .closed = on_closed, .drain = on_drain, .ends_with_peer = true};
    keep(&r->queue, queue);
    r->principal = c->principal;
    r->heard_at = loop_now(c->service->loop);
    uint64_t seen = 0;
    bool is_known = after.n > 0 && read_id(e, after, &seen) && seen + 1 >= e->first;
    r->at = is_known ? seen + 1 : e->told;
    add_reader(e, r);
    c->reply.content_type = "text/event-stream";
    reply_header(&c->reply, "Cache-Control", "no-store");
    reply_header(&c->reply, "X-Accel-Buffering", "no"); /* of a proxy before it */
    buf_printf(c->reply.body, "retry: %d\n", RETRY_MS);
    add_id(e, r->at - 1, c->reply.body);
    if (after.n > 0 && !is_known)
        buf_add_str(c->reply.body, "event: gap\ndata: {}\n");
    buf_add_str(c->reply.body, "\n");
    c->reply.stream = &r->stream;
}
