#include "net/send_window.h"

#include <sys/param.h>

#define WINDOW_BYTES_MIN ((size_t)256 * 1024)
#define WINDOW_BYTES_MAX ((size_t)16 * 1024 * 1024)

static void resize(struct budget *b, struct send_window *w, size_t bytes) {
    b->window_bytes = b->window_bytes - w->bytes + bytes;
    w->bytes = bytes;
}

void send_window_grow(struct budget *b, struct send_window *w) {
    size_t total_max = b->bytes_max / 4;
    if (!w->has_ack || b->window_bytes > total_max)
        return;
    size_t wanted = MIN(MAX(2 * w->limit, WINDOW_BYTES_MIN), WINDOW_BYTES_MAX);
    w->limit = MIN(wanted, w->bytes + total_max - b->window_bytes);
    resize(b, w, MAX(w->bytes, w->limit));
    w->has_ack = false;
}

void send_window_decay(struct budget *b, struct send_window *w, size_t unsent_bytes) {
    w->limit = w->limit > WINDOW_BYTES_MIN ? w->limit / 2 : 0;
    resize(b, w, MAX(w->limit, MIN(unsent_bytes, w->bytes)));
}

void send_window_release(struct budget *b, struct send_window *w) {
    w->limit = 0;
    resize(b, w, 0);
}
