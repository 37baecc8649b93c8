/* The front ends of this program (service/front.h), and all of them as one. Loop thread. */
#pragma once

#include "service/front.h"

#define FRONTS_MAX 9

struct buf;
struct listener;
struct listener_config;
struct relay;
struct tls_context;

struct fronts {
    struct front_at_work {
        const struct front *front;
        void *settings;
        void *self; /* NULL: not started */
        struct listener *listeners[FRONT_DOORS];
        struct relay *relays[FRONT_DOORS]; /* of the listeners, while standing by */
        const char *names[FRONT_DOORS];    /* of the listeners */
        bool is_tls[FRONT_DOORS];          /* the same, when there is a certificate */
    } all[FRONTS_MAX];
    unsigned count;
    bool is_standing_by;
};

/* With the settings that hold when nothing is said. Users that they are told go to `who`, which outlives
 * them. */
void fronts_init(struct fronts *f, struct identities *who);
void fronts_free(struct fronts *f);
/* Closes listeners and connections but keeps the settings, so that the front ends can start again. */
void fronts_stop(struct fronts *f);

void fronts_source_is_read(struct fronts *f);
/* False when `t` says what is wrong. Forgets those that the program was built without. */
bool fronts_check(struct fronts *f, const struct common_settings *common, struct trouble *t);

/* Starts them and listens; tls may be NULL. False when that was told. After fronts_stand_by the listeners stay
 * open, and give the connections that come from now on to the front ends. */
bool fronts_start(struct fronts *f, struct service *s, struct tls_context *tls);

/* Listens where they would, and passes connections on to the leader (net/relay.h). Of the service it needs the
 * loop and the limits. False when that was told. Until fronts_start, only fronts_lead_to, _addresses, _say_where,
 * _reload, _drain, _inflight, _connections and _free may follow. */
bool fronts_stand_by(struct fronts *f, struct service *s);
/* Where the leader listens: what its fronts_addresses says; NULL: nobody leads now. `relay_key` is the leader's. */
void fronts_lead_to(struct fronts *f, const char *addresses, const char *relay_key);
/* Applies relay_set_leader_heard to all listeners. */
void fronts_set_leader_heard(struct fronts *f, int64_t heard_ms);
/* Apply listener_trust_relays, relay_set_fallback (to one protocol's listeners) and relay_stop_waiting. */
void fronts_trust_relays(struct fronts *f, const char *key);
void fronts_set_fallback(struct fronts *f, const struct listener_config *config);
void fronts_stop_waiting(struct fronts *f);
/* Clients wait here for a leader that can't be reached. */
bool fronts_are_cut_off(const struct fronts *f);
/* Appends a line "NAME ADDRESS:PORT" for each listener, with `host` (a name or an address) where it listens on
 * all interfaces. Others are told only after fronts_start: two nodes that take each other for the leader would
 * pass connections on in circles. */
void fronts_addresses(const struct fronts *f, const char *host, struct buf *out);
/* Those that work take over the settings of `next`, and it gets theirs, to be freed. */
void fronts_reload(struct fronts *f, struct fronts *next, struct tls_context *tls);
/* "listening ..." on standard output; and to systemd, that the server is ready. */
void fronts_say_where(const struct fronts *f);

void fronts_reauthorize(struct fronts *f);
void fronts_work(struct fronts *f);
int64_t fronts_turn(struct fronts *f, int64_t now);
bool fronts_are_busy(const struct fronts *f);

/* Takes no new connections, and has the others end. */
void fronts_drain(struct fronts *f);
unsigned fronts_inflight(const struct fronts *f);
unsigned fronts_connections(const struct fronts *f);
unsigned fronts_gauges(const struct fronts *f, struct gauge gauges[SERVICE_GAUGES]);
