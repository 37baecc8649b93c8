/* The server's side of engine/clock_guard.h: starts it, compares the system clock with the other nodes, and logs
 * each change. Loop thread. */
#pragma once

#include "engine/clock_guard.h"
#include "service/service.h"

/* Starts zeroed. */
struct clock_watch {
    struct clock_status logged;
    uint64_t times_back;
    unsigned seconds_ahead; /* of all other nodes, without interruption */
};

/* Sets the server's time when it begins to serve. */
void clock_watch_start(struct clock_watch *w, struct service *s, int64_t grace_ms);
/* Call once a second while it serves. */
void clock_watch_turn(struct clock_watch *w, struct service *s, int64_t grace_ms);
