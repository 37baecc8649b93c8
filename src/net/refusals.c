#include "net/refusals.h"

#include "net/conn_internal.h"

#include <stdio.h>
#include <string.h>

enum {
    MINUTE_MS = 60 * 1000,
    LASTING_MS = 5 * MINUTE_MS,
    LASTING_MINUTES = 3,           /* two brief peaks are not yet a lasting problem */
    PAUSE_MAX_MS = 10 * MINUTE_MS, /* a producer may connect only every few minutes */
    /* Oversized messages are single errors of a client, which add up to a problem only if they come every minute. */
    SIZE_PAUSE_MAX_MS = 90 * 1000,
    TALLY_INTERVAL_MS = 10 * 1000, /* a tally visits all connections */
};

static void tally_add(struct client_tally *t, const char *peer) {
    const char *colon = strrchr(peer, ':');
    char host[CLIENT_HOST_SIZE];
    snprintf(host, sizeof host, "%.*s",
             (int)(colon != NULL ? (size_t)(colon - peer) : strlen(peer)), peer);
    struct client_count *unused = NULL;
    for (struct client_count *c = t->items; c < t->items + CLIENT_TALLY_SIZE; c++) {
        if (c->count == 0) {
            unused = c;
        } else if (strcmp(c->host, host) == 0) {
            c->count++;
            return;
        }
    }
    if (unused != NULL) {
        memcpy(unused->host, host, sizeof host);
        unused->count = 1;
        return;
    }
    for (size_t i = 0; i < CLIENT_TALLY_SIZE; i++)
        t->items[i].count--;
}

static struct refusal_episode *count(struct loop *l, enum server_limit limit) {
    struct refusal_episode *episode = &l->refusals[limit];
    episode->count++;
    episode->has_undated = true;
    return episode;
}

void refusal_note(struct loop *l, enum server_limit limit, const char *peer) {
    tally_add(&count(l, limit)->clients, peer);
}

bool server_limit_of(enum err e, enum server_limit *ret) {
    if (e == ERR_TOO_MANY_QUEUES)
        *ret = SERVER_LIMIT_QUEUES;
    else if (e == ERR_TOO_MANY_EXCHANGES)
        *ret = SERVER_LIMIT_EXCHANGES;
    else if (e == ERR_TOO_MANY_BINDINGS)
        *ret = SERVER_LIMIT_BINDINGS;
    else if (e == ERR_TOO_MANY_JOBS)
        *ret = SERVER_LIMIT_JOBS;
    else
        return false;
    return true;
}

void refusal_note_error(struct loop *l, enum err e, const char *peer) {
    enum server_limit limit;
    if (server_limit_of(e, &limit))
        refusal_note(l, limit, peer);
}

struct connection_tally {
    struct client_tally *clients;
    const struct conn *refused;
};

static void tally_connection(struct conn *c, void *ctx) {
    const struct connection_tally *t = ctx;
    if (c != t->refused && !c->is_probe_only)
        tally_add(t->clients, c->peer);
}

static void note_at_listener(struct listener *listener, enum server_limit limit,
                             const struct conn *refused) {
    struct loop *l = listener_loop(listener);
    struct refusal_episode *episode = count(l, limit);
    if (episode->count > 1 && loop_now(l) - episode->tallied_at < TALLY_INTERVAL_MS)
        return;
    episode->tallied_at = loop_now(l);
    episode->clients = (struct client_tally){0};
    listener_each(listener, tally_connection,
                  &(struct connection_tally){&episode->clients, refused});
}

void refusal_note_connection(struct conn *c, bool lacks_descriptors) {
    note_at_listener(c->listener,
                     lacks_descriptors ? SERVER_LIMIT_DESCRIPTORS : SERVER_LIMIT_CONNECTIONS, c);
}

void refusal_note_descriptors(struct listener *l) {
    note_at_listener(l, SERVER_LIMIT_DESCRIPTORS, NULL);
}

void refusals_advance(struct loop *l, int64_t now) {
    for (enum server_limit limit = 0; limit < SERVER_LIMITS; limit++) {
        struct refusal_episode *x = &l->refusals[limit];
        const int64_t pause_max_ms = limit == SERVER_LIMIT_SIZE && !refusals_lasting(l, limit)
                                         ? SIZE_PAUSE_MAX_MS
                                         : PAUSE_MAX_MS;
        const bool is_over = now < x->last_at || now - x->last_at > pause_max_ms;
        if (!x->has_undated) {
            if (x->count > 0 && is_over)
                *x = (struct refusal_episode){0};
            continue;
        }
        if (x->minutes == 0 || is_over) {
            x->first_at = now;
            x->minutes = 1;
        } else {
            x->minutes += now / MINUTE_MS != x->last_at / MINUTE_MS;
        }
        x->last_at = now;
        x->has_undated = false;
    }
}

const struct refusal_episode *refusals_lasting(const struct loop *l, enum server_limit limit) {
    const struct refusal_episode *x = &l->refusals[limit];
    return x->last_at - x->first_at >= LASTING_MS && x->minutes >= LASTING_MINUTES ? x : NULL;
}

struct client_count refusals_largest_client(const struct refusal_episode *episode) {
    struct client_count largest = {0};
    for (size_t i = 0; i < CLIENT_TALLY_SIZE; i++) {
        if (episode->clients.items[i].count > largest.count)
            largest = episode->clients.items[i];
    }
    return largest;
}
