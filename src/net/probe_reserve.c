/* The reserve for connections that arrive at a limit (conn_use_reserve). Only its request shows whether such a connection is a
 * health check, so each gets a slot until then.
 *
 * P1 A full reserve gives up a connection that was answered, or else one that has been silent for GRACE_MS. A listener
 *    without a slot need not wait for that, so a flood on one port does not delay another.
 * P2 While there is no such connection, the listener does not accept, and newcomers wait in the kernel's queue.
 * P3 Silence in that queue counts. However many connections send nothing, they delay a health check by about GRACE_MS. */
#include "net/conn_internal.h"
#include "net/descriptors.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>
#include <sys/param.h>

enum { GRACE_MS = 500, SLOTS_MIN = 4, SLOTS_MAX = 64, DESCRIPTORS_PER_SLOT = 128 };

unsigned probe_reserve_slots(void) {
    return MAX(MIN(descriptors_max() / DESCRIPTORS_PER_SLOT, SLOTS_MAX), SLOTS_MIN);
}

static bool is_full(const struct loop *l) {
    return l->probe_count >= SLOTS_MIN && l->probe_count >= probe_reserve_slots();
}

/* One that has sent nothing goes before one that is in a handshake or waits for its reply. */
static bool is_more_expendable(const struct conn *a, const struct conn *b) {
    return a->has_input != b->has_input ? !a->has_input : a->heard_at < b->heard_at;
}

/* P1. NULL if all must stay. */
static struct conn *find_expendable(const struct listener *listener) {
    const struct loop *l = listener_loop(listener);
    struct conn *found = NULL;
    bool has_slot = false;
    for (struct conn *c = LIST_FIRST(&l->probes); c != NULL; c = LIST_NEXT(c, in_probes)) {
        if (c->finishing && conn_out_pending(c) == 0)
            return c;
        if (found == NULL || is_more_expendable(c, found))
            found = c;
        has_slot |= c->listener == listener;
    }
    return !has_slot || loop_now(l) - found->heard_at >= GRACE_MS ? found : NULL;
}

bool probe_reserve_has_room(const struct listener *l) {
    return !is_full(listener_loop(l)) || find_expendable(l) != NULL;
}

/* P3 */
static void note_time_in_queue(struct conn *c) {
    uv_os_fd_t fd;
    int unread = 0;
    struct tcp_info info = {0};
    socklen_t info_bytes = sizeof info;
    if (uv_fileno((uv_handle_t *)&c->tcp, &fd) == 0 && ioctl(fd, FIONREAD, &unread) == 0 &&
        unread == 0 && c->unread.n == 0)
        (void)getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &info_bytes);
    c->has_input = unread > 0 || c->unread.n > 0;
    c->heard_at = loop_now(c->loop) - info.tcpi_last_data_recv;
}

bool conn_use_reserve(struct conn *c) {
    struct loop *l = c->loop;
    if (c->is_in_reserve)
        return true;
    if (is_full(l)) {
        struct conn *expendable = find_expendable(c->listener);
        if (expendable == NULL)
            return false;
        conn_close(expendable, CLOSE_LIMIT);
    }
    note_time_in_queue(c);
    c->is_in_reserve = c->is_probe_only = true;
    LIST_INSERT_HEAD(&l->probes, c, in_probes);
    l->probe_count++;
    return true;
}

bool conn_is_probe_only(const struct conn *c) {
    return c->is_probe_only;
}

void probe_reserve_leave(struct conn *c) {
    if (!c->is_in_reserve)
        return;
    c->is_in_reserve = false;
    LIST_REMOVE(c, in_probes);
    c->loop->probe_count--;
}
