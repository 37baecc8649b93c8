/* Large payloads on their way to a client: read from the log frame by frame as the connection drains,
 * so that none is in memory whole, however many clients get it. */
#include "protocols/amqp/front.h"
#include "wire/amqp/content.h"

#include "base/mem.h"
#include "engine/prefetch.h"

#include <stdlib.h>

#define AT_ONCE (1024 * 1024) /* of a session, in one turn */

struct body {
    struct body *next;
    struct log_part *payload;
    size_t after; /* bytes at the front of `held` that go before it */
    uint16_t channel;
};

void body_add(struct session *s, uint16_t channel, struct log_part *payload) {
    struct body *b = mem_alloc(sizeof *b), **last = &s->bodies;
    while (*last != NULL)
        last = &(*last)->next;
    *last = b;
    b->payload = payload;
    b->after = byte_queue_size(&s->held);
    b->channel = channel;
    s->body_count++;
}

static void drop_first(struct session *s) {
    struct body *b = s->bodies;
    s->bodies = b->next;
    s->body_count--;
    log_part_free(b->payload);
    free(b);
}

void bodies_release(struct session *s) {
    while (s->bodies != NULL)
        drop_first(s);
}

void bodies_on_disk(struct session *s, size_t n) {
    for (struct body *b = s->bodies; b != NULL && b->after <= n; b = b->next)
        log_part_open(s->amqp->service->log, b->payload);
}

void bodies_moved(struct session *s, size_t n) {
    for (struct body *b = s->bodies; b != NULL; b = b->next)
        b->after -= n;
}

size_t bodies_first(const struct session *s) {
    return s->bodies != NULL ? s->bodies->after : SIZE_MAX;
}

/* The body is damaged. AMQP can withdraw a delivery that has begun only by closing the connection. */
static void abandon(struct session *s) {
    bodies_release(s);
    while (byte_queue_size(&s->held) > 0)
        (void)byte_queue_take(&s->held, SIZE_MAX);
    s->held_free = s->held_covered = 0;
    session_finish(s, CLOSE_ERROR);
}

bool bodies_send(struct session *s) {
    struct log_part *payload = s->bodies->payload;
    struct buf *out = conn_out(s->conn);
    const size_t most = s->frame_max - FRAME_OVERHEAD, begin = out->n;
    size_t left;
    s->awaits_body = !engine_prefetch_part(payload, CONN_OUT_HIGH + most);
    if (s->awaits_body)
        return false;
    while ((left = log_part_left(payload)) > 0) {
        if (out->n - begin >= AT_ONCE || conn_out_pending(s->conn) > CONN_OUT_HIGH)
            return false;
        size_t n = left < most ? left : most,
               mark = frame_begin(out, FRAME_BODY, s->bodies->channel);
        if (!log_part_read(payload, buf_reserve(out, n), n)) {
            out->n = mark;
            abandon(s);
            return false;
        }
        out->n += n;
        frame_end(out, mark);
    }
    drop_first(s);
    return true;
}
