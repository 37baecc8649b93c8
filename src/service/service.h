/* What every front end stands on, beside the verbs of the engine: the server's time, the loop, what it
 * was told at its start, and what the disk lets it do. Loop thread.
 *
 * A front end calls a verb, and tells what came of it when that is on disk:
 *
 *     enum err e = engine_enqueue(s->engine, service_now(s), ...);
 *     uint64_t position = service_position(s);
 *     if (service_is_committed(s, position)) ... else service_wait(s, &waiter);
 *
 * In each turn of the loop, after the sockets were served, the server moves what is due, wakes who
 * waits for a message, cleans a little, and hands what was appended to the log thread: a front end need
 * not tell it anything. */
#pragma once

#include "base/clock.h"
#include "base/err.h"
#include "model/certificate_status.h"
#include "model/scrub_status.h"
#include "net/budget.h"
#include "service/barrier.h"
#include "service/workers.h"

struct alerts;        /* alerts/alerts.h */
struct cluster_calls; /* service/cluster.h */
struct diagnoses;     /* service/diagnosis.h */
struct dispatcher;    /* service/dispatcher.h */
struct engine;        /* engine/engine.h */
struct failures;      /* service/failures.h */
struct history;       /* history/history.h */
struct identities;    /* service/identity.h */
struct log;           /* log/log.h: not for front ends */
struct loop;          /* net/loop.h */
struct settings;      /* service/settings.h */

struct http_server; /* http/server.h */

struct service_limits {
    size_t payload_bytes_max; /* of what is enqueued over HTTP */
    /* Of what comes by any other way: published, edited, imported. Not less than the other. */
    size_t payload_bytes_most;
    size_t body_bytes_max;
    unsigned connections_max, inflight_max;
    int64_t request_timeout_ms, idle_timeout_ms;
};

/* A number of a front end, for metrics. It is a counter if its name ends in "_total". */
struct gauge {
    const char *name, *help; /* "nixie_amqp_channels" */
    uint64_t value;
};
#define FRONT_GAUGES 12
#define SERVICE_GAUGES 108

struct service_listener {
    const char *protocol; /* "http", "amqp" or "amqps" */
    uint16_t port;
    bool is_tls, is_loopback;
};
#define SERVICE_LISTENERS 18

/* A second protocol on the AMQP listeners, chosen by the first eight bytes of a connection. */
struct amqp_guest {
    const struct protocol *protocol; /* net/conn.h; NULL: there is none */
    void *ctx;
    bool (*accepts)(struct span header);
};

struct service {
    struct engine *engine;
    struct log *log;
    struct barrier barrier;
    struct consumers *consumers; /* service/consumers/consumer.h */
    struct settler *settler;     /* service/consumers/settler.h */
    struct presences *presences; /* service/consumers/presence.h */
    struct workers workers;
    struct loop *loop;
    struct dispatcher *dispatcher;
    struct sources *sources;
    struct push *push;
    struct connection_directory *connections;             /* a list; service/connections.h */
    struct service_listener listeners[SERVICE_LISTENERS]; /* unused entries have port 0 */
    struct alerts *alerts;                                /* NULL: none are told */
    struct history *history;
    struct diagnoses *diagnoses;
    struct http_server *http; /* of Nixie's own API: others may share its port */
    struct amqp_guest amqp_guest;
    struct span amqp_product;            /* the name that both AMQP versions report */
    struct failures *failures;           /* for the log */
    const struct cluster_calls *cluster; /* NULL: it belongs to none */
    struct service_limits limits;
    struct scrub_status scrub;
    struct certificate_status certificate;
    struct budget bodies;   /* memory for the request bodies of all protocols */
    const char *data;       /* its directory */
    int64_t data_bytes_max; /* 0: the disk decides */
    struct identities *identities;
    int64_t reauthorize_at;          /* when the `reauthorize` hooks are due (service/front.h) */
    const struct settings *settings; /* what the server was told */
    bool is_open;                    /* no token, and other machines can reach it */
    const char *names; /* besides loopback's, that it may be asked by; NULL: any (http/origin.h) */
    struct span desk_url;       /* where browsers find this server; empty: nobody said */
    struct span pubsub_project; /* the Pub/Sub project that is the vhost "/" */
    bool test_clock;
    bool draining;
    bool is_outbound_off;             /* no alerts, pushes or connections to sources */
    void (*serve)(struct service *s); /* service_serve */
    /* Those of all front ends; returns how many. */
    unsigned (*gauges)(const struct service *s, struct gauge gauges[SERVICE_GAUGES]);
    /* The service_position that has to be on disk before work that takes several turns goes on. */
    uint64_t step_end;
    /* In this turn, a connection sent on while what it sent before waits for the disk. */
    bool is_streamed;
    /* The latest result of service_now. The test clock stands at it. */
    int64_t now;
    bool has_now; /* it is this turn's */
    /* Server time moved back in this loop iteration, so deadlines in memory may be too late. */
    bool is_time_reset;
    struct steady_clock clock;
};

/* The time: a steady clock's, or the test clock's. A turn of the loop has one, so that
 * nothing runs out between two things that came together. */
int64_t service_now(struct service *s);
/* The system clock at that moment, or the test clock. For times that other parties set or check. */
int64_t service_system_time(struct service *s);

/* Gives what is ready to whoever waits for it, over any protocol; lengths hold for what is left. Done
 * in every turn, and before what would see that it was not done yet: to a client, a message goes to a
 * free consumer when it arrives. */
void service_serve(struct service *s);

/* -- the disk -------------------------------------------------------------------------------- */

/* Where the record of what was done so far ends. Positions only grow. */
uint64_t service_position(const struct service *s);
/* True when everything below the position is on disk: what was done there may be told. */
bool service_is_committed(const struct service *s, uint64_t position);
/* The highest position for which that is true; 0 if there is none. */
uint64_t service_committed(const struct service *s);
/* Calls w->done when all that was done so far is on disk; barrier_cancel ends the wait. */
void service_wait(struct service *s, struct barrier_waiter *w);
/* Call after a step of work that takes several loop iterations. Moves `step_end` once enough has been written, so that
 * other clients never wait for the disk behind much of it. */
void service_step_done(struct service *s);
/* False: the disk is full. No new messages are accepted; settling goes on from a reserve. */
bool service_has_room(const struct service *s);
/* True when so much waits for the disk that nothing more should be taken in. */
bool service_is_behind(const struct service *s);
/* The same for work that writes without a new request. It stops first, which leaves room for clients. */
bool service_defers_background(const struct service *s);
/* True while a write or sync is overdue (log/log_health.h). Reading from the disk would block the loop. */
bool service_is_hung(const struct service *s);
/* Writes to the log, so that even an idle server notices a hung disk. */
void service_probe_disk(struct service *s);
/* The same on a full disk too. Returns the position after the write, or 0 if not even an alert would fit. */
uint64_t service_write_mark(struct service *s);

/* For metrics. */
#define DISK_SYNC_BUCKETS 16
/* The longest time that counts in a bucket; 0 for the last, which takes all. */
int64_t disk_sync_edge_us(unsigned bucket);
struct disk_view {
    uint64_t bytes; /* what the log takes */
    /* What it may take: what it takes and what is free there, but at most --data-max-bytes; 0 when the
     * system does not tell. */
    uint64_t capacity_bytes;
    int64_t wait_ms;                       /* of the current write or sync */
    uint64_t syncs, written_bytes, frames; /* totals since the start */
    uint64_t sync_us;                      /* of all syncs */
    uint64_t syncs_by_time[DISK_SYNC_BUCKETS];
    uint64_t segments_made, segments_removed;
};
struct disk_view service_disk(const struct service *s);
