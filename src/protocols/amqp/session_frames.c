/* Passes each frame of a connection to its channel, the handshake or the connection itself. */
#include "protocols/amqp/front.h"

#include "base/be.h"

/* The rest of what a failed session sends: only an end is looked for. */
static void closing_frame(struct session *s, const struct frame *f) {
    if (f->type != FRAME_METHOD || f->channel != 0 || f->payload.n < 4)
        return;
    uint32_t id = be_get32(f->payload.p);
    if (id == AMQP_CONNECTION_CLOSE_METHOD)
        session_answer_close(s);
    else if (id == AMQP_CONNECTION_CLOSE_OK_METHOD)
        session_finish(s, CLOSE_DONE);
}

static void open_method(struct session *s, const struct method *m) {
    if (m->id == METHOD_UPDATE_SECRET)
        session_send(s, METHOD_UPDATE_SECRET_OK, NULL);
    else
        session_fail(s, CODE_CHANNEL_ERROR, m->id, "unexpected method in connection state running");
}

bool session_read_method(struct session *s, const struct frame *f, struct method *ret) {
    enum err e = method_read(s->amqp->pool, f->payload, ret);
    if (e == ERR_NO_MESSAGE)
        session_fail(s, CODE_COMMAND_INVALID, ret->id, "unknown class or method %u.%u",
                     METHOD_CLASS(ret->id), METHOD_NUMBER(ret->id));
    else if (e == ERR_CORRUPT)
        session_fail(s, CODE_FRAME_ERROR, ret->id, "malformed UTF-8 in a short string");
    else if (e != OK)
        session_fail(s, CODE_SYNTAX_ERROR, ret->id, "the method's arguments are ill-formed");
    return e == OK;
}

/* Channel 0 is the connection. */
static void own_method(struct session *s, const struct frame *f) {
    struct method m;
    if (!session_read_method(s, f, &m))
        return;
    if (m.id == AMQP_CONNECTION_CLOSE_METHOD)
        session_answer_close(s);
    else if (s->phase == OPEN)
        open_method(s, &m);
    else
        handshake_method(s, &m);
    method_pool_clear(s->amqp->pool);
}

static void unexpected_frame(struct session *s, const struct frame *f) {
    session_fail(s, CODE_UNEXPECTED_FRAME, 0, "unexpected frame of type %u on channel %u", f->type,
                 f->channel);
}

void session_take_frame(struct session *s, const struct frame *f) {
    if (s->phase == CLOSING)
        closing_frame(s, f);
    else if (f->type == FRAME_HEARTBEAT && f->channel == 0)
        return; /* its bytes were noted */
    else if (f->channel == 0 && f->type == FRAME_METHOD)
        own_method(s, f);
    else if (f->channel == 0 || f->type == FRAME_HEARTBEAT || s->phase != OPEN)
        unexpected_frame(s, f);
    else
        channel_frame(s, f);
}
