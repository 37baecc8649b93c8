/* A front end: one protocol, as the server sees it. Each fills in a table, and src/app/fronts.c lists
 * them: nothing else of the server knows what protocols there are.
 *
 *     settings_new -> set ... -> check -> start -> (it listens at its doors)
 *         -> each turn of the loop: work, turn (reload) -> drain -> free, settings_free
 *
 * `self` is what start returned. Loop thread. Where it says "may be NULL", a front end has nothing to do
 * there. */
#pragma once

#include "service/service.h"
#include "service/setting.h"

struct protocol; /* net/conn.h */

/* Where it listens. */
struct door {
    const char *name; /* as in "listening NAME ADDR:PORT" */
    const char *host, *port;
    bool is_tls; /* when the server has a certificate */
    /* NULL: the server does not start without it. Else what it says when it does. */
    const char *instead;
};
#define FRONT_DOORS 2

/* What was said to the server as a whole, for `check`. */
struct common_settings {
    bool has_tls, is_insecure;
};

struct front {
    const char *name;

    /* What `nixie serve` is told of it. `set` and `check` return false when the trouble says what is wrong.
     * The texts live as long as the settings. */
    const struct setting *rows; /* the last has no name */
    void *(*settings_new)(
        struct identities *who); /* users may be added to it until `check` is done */
    bool (*set)(void *settings, int id, const char *text, struct trouble *t);
    /* A file was read, or the environment; what is set from now on goes before it. May be NULL. */
    void (*source_is_read)(void *settings);
    /* All was said. May be NULL. */
    bool (*check)(void *settings, const struct common_settings *common, struct trouble *t);
    /* Fills in where to listen; returns how many. NULL: it shares another's port. */
    unsigned (*doors)(const void *settings, struct door doors[FRONT_DOORS]);
    void (*settings_free)(void *settings);

    /* The settings outlive it, or others take their place. NULL: the program was built without it, and
     * there are nothing but rows and what refuses them. */
    void *(*start)(struct service *s, const void *settings);
    /* They were read again: what may change while it runs does, and nobody is disconnected for it. What
     * the service says has changed already. The old settings go, with their texts and identities. May be NULL. */
    void (*reload)(void *self, const void *settings);
    /* A credential was revoked, expired or reloaded: ends the streams, polls and connections that are
 * no longer authorized. May be NULL. */
    void (*reauthorize)(void *self);
    const struct protocol *protocol; /* of its connections; the listeners' ctx is self */
    /* First in a turn: does what the input amounts to, and goes on with what was begun. May be NULL. */
    void (*work)(void *self);
    /* Last in a turn; returns when to be called again at the latest (TIME_NEVER: no need). May be NULL. */
    int64_t (*turn)(void *self, int64_t now);
    /* Something became ready after `turn`: there should be another one. May be NULL. */
    bool (*is_busy)(const void *self);
    /* Nothing new is begun, and connections end when they were answered. NULL: they end when what was written
     * to them is sent. */
    void (*drain)(void *self);
    unsigned (*inflight)(const void *self); /* what is not answered yet; may be NULL */
    /* Fills in numbers for metrics; returns how many. May be NULL. */
    unsigned (*gauges)(const void *self, struct gauge gauges[FRONT_GAUGES]);
    void (*free)(void *self); /* its connections are closed; NULL is fine, and it may be NULL */
};
