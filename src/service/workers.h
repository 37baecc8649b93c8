/* Workers: who claims from what, whatever protocol they speak, what they have in hand, and what became of it. A
 * front end says who somebody is (workers_ask, or workers_join for one who stays), and claims with the number it
 * gets; the engine tells the rest. Nothing here is durable, or decides anything. Loop thread.
 *
 * W1 A worker is in the table by who it is, or it stays (a consumer) and is only known by its number.
 * W2 It is in `idle` when it has nothing in hand and does not wait; only from there workers are forgotten: after
 *    LIMIT_WORKER_KEPT_MS, or when there are LIMIT_WORKERS and another one comes. */
#pragma once

#include "base/bytes.h"
#include "base/hash_table.h"
#include "base/limits.h"
#include "health/evidence.h"
#include "model/message.h"
#include "service/success_tally.h"

#include <stdbool.h>

struct engine;

/* Who somebody is. Texts may be empty, and are UTF-8. */
struct worker_who {
    const char *protocol; /* "http"; static */
    struct span queue;
    struct span name, version; /* as it calls itself; at most LIMIT_WORKER */
    struct span address;       /* where it connects from: "10.0.0.5:5555" */
    /* of one who stays: the program or library that it is, and its tag there */
    struct span client, tag;
    struct span process; /* the random id of its process; not kept */
    bool is_named; /* it is an HTTP worker with a name or an id, on any number of connections */
};

/* Hashes that identify the source of a claim (consumers/processes.h). */
struct worker_origin {
    uint64_t process;    /* 0 = unknown */
    uint64_t scope;      /* 0 = the server itself */
    uint64_t host;       /* the address, and a name without its process number */
    uint64_t connection; /* of the peer's address; 0 with `is_named` */
    uint16_t port;       /* of that connection, unless the worker's address includes it */
    bool is_named;
};

typedef void lease_ended(void *ctx, int64_t now, uint64_t id);

struct worker {
    struct hash_link by_who;        /* first */
    struct worker *previous, *next; /* in `idle` */
    uint32_t number;
    bool is_idle, stays, has_left;
    struct worker_who who; /* its texts are in `texts` */
    char *texts;
    struct worker_origin origin; /* of its latest request */
    int64_t since, heard_at, idle_at;
    uint32_t waits;                /* claims of it that wait for a message */
    uint32_t in_hand;              /* messages */
    uint64_t bytes_in_hand;        /* of their payloads */
    int64_t lease_ms, lease_until; /* given last; 0 = none that has a time */
    uint64_t succeeded, failed, released, expired;
    uint64_t tally_cursor;   /* see success_tally_add */
    lease_ended *on_settled; /* see workers_follow */
    void *ctx;
};

struct workers {
    struct hash_table by_who;
    struct worker **places; /* by number; 0 is unused */
    uint32_t count, cap;    /* of places */
    uint32_t *free;         /* numbers */
    uint32_t free_count;
    struct worker *idle_first, *idle_last; /* the first is idle for longest */
    struct success_tally successes;
};

/* The parts of "10.0.0.5:5555". */
struct span address_host(struct span address);
uint16_t address_port(struct span address);

/* Has the engine tell it of claims. */
void workers_init(struct workers *all, struct engine *engine);
void workers_release(struct workers *all);

/* Somebody asks for work: its number, for struct claim.holder; 0 = there are too many. Without a name it is known by
 * the host that it connects from. The number is good until the next one asks or joins, and longer while it has
 * a message or waits. */
uint32_t workers_ask(struct workers *all, int64_t now, const struct worker_who *who);
/* A claim of it waits for a message, or does no longer; 0 is fine. */
void workers_wait(struct workers *all, uint32_t number);
void workers_wait_no_more(struct workers *all, int64_t now, uint32_t number);

/* The same for one who gets messages until it leaves; its number is good as long. 0 as above. */
uint32_t workers_join(struct workers *all, int64_t now, const struct worker_who *who);
/* Calls f whenever a lease of a worker that joined ends, by any means, until it leaves. f runs inside an
 * engine operation and must not call another. The result is valid until the worker leaves. */
const struct worker *workers_follow(struct workers *all, uint32_t number, lease_ended *f,
                                    void *ctx);
void workers_leave(struct workers *all, uint32_t number); /* 0 is fine */

/* The origin of the worker's latest request. Accepts 0. */
struct worker_origin workers_origin(const struct workers *all, uint32_t number);
/* Valid until the next worker asks or joins. Accepts 0. */
struct span workers_address(const struct workers *all, uint32_t number);
/* The same; `number` is not 0. */
struct worker_identity workers_identity(const struct workers *all, uint32_t number);
/* The `told` callback of engine_follow_claims. `ctx` is the struct workers, and `holder` a worker's number. */
void workers_note_event(void *ctx, uint32_t holder, uint64_t id, enum event event, int64_t at,
                        int64_t until, uint32_t bytes);

enum worker_state {
    WORKER_WORKING, /* it has messages */
    WORKER_WAITING, /* it gets the next one that comes */
    WORKER_IDLE,    /* it asked, or reported, within LIMIT_WORKER_SEEN_MS */
    WORKER_SILENT,
};
const char *worker_state_name(enum worker_state s);
enum worker_state worker_state(const struct worker *w, int64_t now);

/* Call when server time has moved back: replaces the timestamps in the future. */
void workers_correct_times(struct workers *all, int64_t now);
/* Forgets who was idle for long. */
void workers_forget(struct workers *all, int64_t now);
/* Calls f for those with a higher number than `after`, until it says false or LIMIT_WORKERS_LOOKS were looked at.
 * Returns where to go on; 0 = that was all. */
uint32_t workers_walk(const struct workers *all, uint32_t after,
                      bool (*f)(void *ctx, const struct worker *w), void *ctx);
