/* Detects the death of a worker process from its presence connections: idle connections that its kernel closes when it dies.
 * Not durable. Loop thread.
 *
 * D1 A process is *silent* once the peer has closed its last connection. If the server closes it, the process is forgotten.
 * D2 A silent process that sends a request is forgotten. Requests in the first CLOSING_MS may have been sent before its death.
 * D3 A process that stays silent for SILENCE_MS is dead, and its HTTP deliveries end as `connection_lost`.
 * D4 A proxy that restarts closes the connections of living processes, and a blocked one cannot reconnect. Behind a proxy, D3 therefore
 *    needs a *witness*: an older connection through the same proxy that is still open. A newer one may belong to a reloaded proxy.
 * D5 A process that reconnects in spite of a witness shows that its proxy closes single connections. That proxy then has no witnesses
 *    for DISTRUST_MS.
 *
 * See src/engine/delivery/README.md#dead-processes. */
#pragma once

#include "base/bytes.h"

#include <sys/queue.h>

struct isolation;
struct presences;
struct service;

/* One connection. The front end embeds it. */
struct presence {
    /* Sends a few bytes, so that no proxy takes the connection for idle. It must not close a connection. */
    void (*heartbeat)(struct presence *p);

    /* Private. */
    struct watched_process *process;
    struct proxy *proxy; /* NULL if the connection is direct */
    uint64_t sequence;
    int64_t heartbeat_ms; /* of the next one, by loop_now */
    TAILQ_ENTRY(presence) in_all, in_proxy;
};

struct presences *presences_new(struct service *s, struct isolation *isolation);
void presences_free(struct presences *all); /* after all are closed; accepts NULL */
unsigned presences_count(const struct presences *all);

/* One host may run several proxies, so both addresses identify one. */
struct proxy_route {
    struct span source;      /* of the proxy's connection; empty if the process connects directly */
    struct span destination; /* that the process has dialed */
};

void presence_open(struct presences *all, struct presence *p, struct span process_id,
                   struct proxy_route route);
void presence_close(struct presences *all, struct presence *p, bool is_by_peer);

/* Shortens a long poll of a process with a connection by less than POLL_GRID_MS, so that the polls of idle workers end together. Waking
 * up for each of them would cost more than answering it. */
int64_t presences_align_wait_ms(const struct presences *all, struct span process_id,
                                int64_t wait_ms);

/* False if presences_note_request would have no effect. */
bool presences_has_silent(const struct presences *all);
void presences_note_request(struct presences *all, struct span process_id);
