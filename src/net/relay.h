/* Passes connections on to another server as they are: bytes, both ways, and the end of each way. One
 * relay for each listener of a standby; where it passes them on to is the leader's listener of the same
 * name. It ends no TLS, so its listener is plain. Loop thread.
 *
 * What is on its way is bounded: a side that does not read stops the other. */
#pragma once

#include "net/conn.h"

struct relay;

/* How long a connection waits for a leader that can be reached. */
#define RELAY_WAIT_MS 10000

/* Connections over the maximum are closed, or passed on for a health check if the fallback's protocol has those. Nobody leads yet. */
struct relay *relay_new(struct loop *l, unsigned connections_max, int64_t wait_ms);
/* Ends its connections; what came from the leader is still sent to them. The listener has another
 * protocol by then, or is stopped. */
void relay_free(struct relay *r);

/* Where the leader listens: "127.0.0.1:5672", "[::1]:5672" or "host:port"; NULL: nobody leads now. When
 * that changes, the connections that were passed on end, and those that wait go to the new leader. */
void relay_to(struct relay *r, const char *address);

/* Sets the time of the leader's latest report, on any clock; 0 if reports do not arrive. After a refused connection, the
 * relay waits for this time to change: until then, the address may belong to a restarted node that does not lead. */
void relay_set_leader_heard(struct relay *r, int64_t heard_ms);

/* Sets the leader's key for passing on client addresses (net/forwarded.h). Empty: it does not accept them. */
void relay_set_key(struct relay *r, const char *key);

/* Clients that have waited for a leader in vain go to this protocol instead of being disconnected. */
void relay_set_fallback(struct relay *r, const struct listener_config *config);
/* Sends the waiting clients to the fallback now, if there is one and no leader can be reached. */
void relay_stop_waiting(struct relay *r);
/* Moves the waiting clients to another protocol: this server has become the leader. */
void relay_transfer_waiting(struct relay *r, const struct listener_config *config);

/* True while clients wait for an unreachable leader. A loopback address does not count: it is unreachable from
 * other machines by configuration, which a change of leader would not repair. */
bool relay_is_cut_off(const struct relay *r);

extern const struct protocol relay_protocol; /* the listener's ctx is the relay */
