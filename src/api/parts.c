#include "api/parts.h"

#include "api/access.h"
#include "api/view.h"

#include "base/mem.h"
#include "engine/kept_copies.h"
#include "engine/masking.h"
#include "engine/schemas.h"
#include "engine/uids.h"

#include <assert.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

struct part {
    struct part *next;
    struct log_part *payload;
    size_t place; /* in the text: the payload goes before this byte; 0 = it is not shown */
};

/* A reply that is being completed. */
struct filling {
    struct loop_aside aside; /* first: see fill */
    struct later later;
    struct barrier_waiter commit;
    struct reply_waiter memory;
    struct api *api;
    struct connection *connection; /* NULL: it is gone */
    struct reply reply;
    struct buf text, whole;
    struct parts parts;
    bool is_admitted, is_aside, is_damaged;
};

/* -- what a reply lacks ---------------------------------------------------------------------- */

static enum err read_shown(struct api *api, struct span queue, uint64_t id, unsigned flags,
                           bool is_sent, struct message_view *ret) {
    struct log_part *payload = NULL;
    bool is_shown = (flags & VIEW_NO_PAYLOAD) == 0;
    enum err e =
        engine_message_in_parts(api->service->engine, queue, id, ret, is_shown ? &payload : NULL);
    /* This restores the error, so it must precede the mask. */
    if (e == OK && is_sent)
        (void)engine_sent_view_as_dead(api->service->engine, ret);
    if (e == OK && (flags & VIEW_RESULT) != 0)
        engine_message_result(api->service->engine, ret);
    if (e == OK && (flags & VIEW_CLAIM) == 0) {
        const bool is_decoded = (flags & VIEW_DECODED) != 0;
        if (is_decoded || (ret->provenance.n > 0 && (flags & (VIEW_NO_PAYLOAD | VIEW_EXACT)) == 0))
            engine_decode(api->service->engine, ret);
        engine_mask(api->service->engine, ret);
        if (is_decoded)
            engine_unwrap(api->service->engine, ret);
    }
    if (e != OK || payload == NULL)
        return e;
    if (ret->payload.p != NULL) { /* a placeholder replaced it */
        log_part_free(payload);
        return OK;
    }
    struct part *p = mem_alloc(sizeof *p);
    p->payload = payload;
    ret->payload_place = &p->place;
    api->parts.bytes += ret->payload.n;
    if (api->parts.first == NULL)
        api->parts.first = p;
    else
        api->parts.last->next = p;
    api->parts.last = p;
    return OK;
}

size_t parts_bytes(const struct api *api) {
    return api->parts.bytes;
}

enum err parts_message(struct api *api, const struct principal *reader, struct span queue,
                       uint64_t id, unsigned flags, struct message_view *ret) {
    const enum err e = read_shown(api, queue, id, flags, false, ret);
    if (e == OK && ret->candidate_count > 0) {
        ret->candidate_count =
            permitted_queues(principal_queues(api->service, reader), ret->candidates,
                             ret->candidate_count, api->candidates);
        ret->candidates = api->candidates;
    }
    return e;
}

enum err parts_sent_letter(struct api *api, struct span queue, uint64_t id,
                           struct message_view *ret) {
    return read_shown(api, queue, id, VIEW_EXACT, true, ret);
}

void parts_are_all(struct api *api) {
    api->parts.are_raw = true;
}

void parts_finish(struct api *api, struct buf *body,
                  void (*finish)(void *context, struct buf *body), void *context,
                  size_t context_bytes) {
    if (api->parts.first == NULL) {
        finish(context, body);
        return;
    }
    api->parts.finish = finish;
    api->parts.finish_context = memcpy(mem_alloc(context_bytes), context, context_bytes);
}

void parts_release(struct parts *parts) {
    for (struct part *p = parts->first, *next; p != NULL; p = next) {
        next = p->next;
        log_part_free(p->payload);
        free(p);
    }
    free(parts->finish_context);
    *parts = (struct parts){0};
}

void parts_open(struct api *api, struct parts *parts) {
    for (struct part *p = parts->first; p != NULL; p = p->next)
        log_part_open(api->service->log, p->payload);
}

void parts_forget(struct api *api) {
    parts_release(&api->parts);
}

/* -- completing it --------------------------------------------------------------------------- */

static void put(struct filling *f, struct log_part *payload) {
    struct buf bytes;
    size_t n = log_part_left(payload);
    buf_init(&bytes, n);
    f->is_damaged |= !log_part_read(payload, buf_reserve(&bytes, n), n);
    bytes.n = f->is_damaged ? 0 : n;
    if (f->parts.are_raw) {
        f->whole = bytes;
        return;
    }
    struct json_writer w;
    json_writer_init(&w, &f->whole);
    view_payload_value(&w, buf_span(&bytes));
    buf_release(&bytes);
}

static void fill(struct loop_aside *a) {
    struct filling *f = (struct filling *)a;
    size_t done = 0;
    for (const struct part *p = f->parts.first; p != NULL; p = p->next) {
        if (p->place == 0 && !f->parts.are_raw)
            continue;
        buf_add(&f->whole, f->text.p + done, p->place - done);
        done = p->place;
        put(f, p->payload);
    }
    buf_add(&f->whole, f->text.p + done, f->text.n - done);
    if (f->parts.finish != NULL)
        f->parts.finish(f->parts.finish_context, &f->whole);
    buf_release(&f->text);
    parts_release(&f->parts);
}

static void filling_free(struct filling *f) {
    reply_wait_cancel(&f->memory);
    parts_release(&f->parts);
    buf_release(&f->text);
    buf_release(&f->whole);
    free(f);
}

static void on_filled(struct loop_aside *a) {
    struct filling *f = (struct filling *)a;
    if (f->connection != NULL) {
        connection_set_later(f->connection, NULL);
        if (f->is_damaged) {
            buf_clear(&f->whole);
            reply_problem(&f->reply, 503, "damaged message",
                          "a payload is damaged on the disk and is being set aside; try again");
        }
        call_answer(f->connection, &f->reply);
    }
    filling_free(f);
}

static void on_closed(struct later *l) {
    struct filling *f = (struct filling *)(void *)((char *)l - offsetof(struct filling, later));
    f->connection = NULL;
    if (f->is_aside)
        return;
    barrier_cancel(&f->api->service->barrier, &f->commit);
    filling_free(f);
}

/* A delivery was admitted before its claim. A waiting reply is not charged, or waiters could block each other. */
static void admit(struct filling *f) {
    struct connection *k = f->connection;
    size_t bytes = f->text.n + f->parts.bytes;
    f->is_admitted =
        connection_is_delivering(k) || reply_admit(connection_account(k), bytes, &f->memory);
    connection_charge(k, f->is_admitted ? bytes : 0);
}

static void start_if_ready(struct filling *f) {
    if (!f->is_admitted || f->commit.link != NULL)
        return;
    f->is_aside = true;
    loop_aside(f->api->service->loop, &f->aside);
}

static void on_memory(struct reply_waiter *w) {
    struct filling *f = (struct filling *)(void *)((char *)w - offsetof(struct filling, memory));
    admit(f);
    start_if_ready(f);
}

static void on_commit(struct barrier_waiter *w) {
    struct filling *f = (struct filling *)(void *)((char *)w - offsetof(struct filling, commit));
    parts_open(f->api, &f->parts);
    start_if_ready(f);
}

void parts_fill(struct api *api, struct connection *k, const struct reply *r) {
    struct service *s = api->service;
    struct filling *f = mem_alloc(sizeof *f);
    f->aside = (struct loop_aside){.work = fill, .done = on_filled};
    f->later = (struct later){.closed = on_closed};
    f->commit.done = on_commit;
    f->memory.wake = on_memory;
    f->api = api;
    f->connection = k;
    f->reply = *r;
    f->text = *r->body;
    buf_init(r->body, f->text.max);
    buf_init(&f->whole, f->text.max);
    f->reply.body = &f->whole;
    f->parts = api->parts;
    api->parts = (struct parts){0};
    connection_set_later(k, &f->later);
    admit(f);
    if (!service_is_committed(s, service_position(s)))
        service_wait(s, &f->commit);
    else
        on_commit(&f->commit);
}
