#include "app/fronts.h"

#include "api/api.h"
#include "base/bytes.h"
#include "base/limits.h"
#include "base/logging.h"
#include "base/mem.h"
#include "base/notify.h"
#include "desk/desk.h"
#include "net/conn.h"
#include "net/forwarded.h"
#include "net/relay.h"
#include "protocols/amqp/amqp.h"
#include "protocols/otlp/otlp.h"
#include "protocols/pubsub/pubsub.h"
#include "protocols/servicebus/servicebus.h"
#include "protocols/sqs/sqs.h"
#include "push/push.h"
#include "sources/runner/sources.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* A protocol is a folder, and a line here; whoever shares a port stands behind whose it is. */
static const struct front *const fronts[] = {
    &api_front,  &amqp_front, &servicebus_front, &sqs_front,     &pubsub_front,
    &otlp_front, &desk_front, &push_front,       &sources_front,
};
#define FRONTS (sizeof fronts / sizeof fronts[0])
static_assert(FRONTS <= FRONTS_MAX, "there is room for all of them");

/* -- settings -------------------------------------------------------------------------------- */

void fronts_init(struct fronts *f, struct identities *who) {
    *f = (struct fronts){.count = FRONTS};
    for (unsigned i = 0; i < FRONTS; i++) {
        struct front_at_work *a = &f->all[i];
        a->front = fronts[i];
        a->settings = a->front->settings_new != NULL ? a->front->settings_new(who) : NULL;
    }
}

void fronts_source_is_read(struct fronts *f) {
    for (unsigned i = 0; i < f->count; i++) {
        const struct front_at_work *a = &f->all[i];
        if (a->front->source_is_read != NULL)
            a->front->source_is_read(a->settings);
    }
}

bool fronts_check(struct fronts *f, const struct common_settings *common, struct trouble *t) {
    unsigned n = 0;
    for (unsigned i = 0; i < f->count; i++) {
        if (f->all[i].front->start != NULL)
            f->all[n++] = f->all[i];
    }
    f->count = n;
    for (unsigned i = 0; i < f->count; i++) {
        const struct front *front = f->all[i].front;
        if (front->check != NULL && !front->check(f->all[i].settings, common, t))
            return false;
    }
    return true;
}

void fronts_reload(struct fronts *f, struct fronts *next, struct tls_context *tls) {
    assert(f->count == next->count);
    for (unsigned i = 0; i < f->count; i++) {
        struct front_at_work *a = &f->all[i], *n = &next->all[i];
        if (a->front->reload != NULL && !f->is_standing_by)
            a->front->reload(a->self, n->settings);
        void *before = a->settings;
        a->settings = n->settings;
        n->settings = before;
        for (unsigned k = 0; k < FRONT_DOORS; k++) {
            if (a->listeners[k] != NULL && a->is_tls[k] && !f->is_standing_by)
                listener_set_tls(a->listeners[k], tls);
        }
    }
}

static void stand_by_no_more(struct fronts *f) {
    for (unsigned i = 0; i < f->count; i++) {
        for (unsigned k = 0; k < FRONT_DOORS; k++) {
            relay_free(f->all[i].relays[k]);
            f->all[i].relays[k] = NULL;
        }
    }
    f->is_standing_by = false;
}

void fronts_stop(struct fronts *f) {
    stand_by_no_more(f);
    for (unsigned i = 0; i < f->count; i++) {
        for (unsigned k = 0; k < FRONT_DOORS; k++) {
            listener_free(f->all[i].listeners[k]);
            f->all[i].listeners[k] = NULL;
        }
    }
    for (unsigned i = 0; i < f->count; i++) {
        struct front_at_work *a = &f->all[i];
        if (a->self != NULL && a->front->free != NULL)
            a->front->free(a->self);
        a->self = NULL;
    }
}

void fronts_free(struct fronts *f) {
    fronts_stop(f);
    for (unsigned i = 0; i < f->count; i++) {
        if (f->all[i].settings != NULL)
            f->all[i].front->settings_free(f->all[i].settings);
    }
}

/* -- listening ------------------------------------------------------------------------------- */

/* What the connections of a door get when its front end has started. */
static struct listener_config config_of(const struct front_at_work *a, unsigned n,
                                        const struct service *s, struct tls_context *tls) {
    return (struct listener_config){
        .protocol = a->front->protocol,
        .ctx = a->self,
        .tls = a->is_tls[n] ? tls : NULL,
        .in_bytes_max = LIMIT_HEAD + s->limits.body_bytes_max,
    };
}

static bool open_door(struct front_at_work *a, unsigned n, const struct door *door,
                      const struct service *s, struct tls_context *tls) {
    char error[256]; /* with the address */
    a->names[n] = door->name;
    a->is_tls[n] = door->is_tls;
    struct listener_config config = config_of(a, n, s, tls);
    if (a->relays[n] != NULL)
        config = (struct listener_config){.protocol = &relay_protocol, .ctx = a->relays[n]};
    config.host = door->host;
    config.port = door->port;
    a->listeners[n] = listener_new(s->loop, &config, error, sizeof error);
    if (a->listeners[n] != NULL)
        return true;
    if (door->instead != NULL)
        log_warn("%s: %s", error, door->instead);
    else
        log_error("%s", error);
    return door->instead != NULL;
}

static bool open_doors(struct fronts *f, const struct service *s, struct tls_context *tls) {
    for (unsigned i = 0; i < f->count; i++) {
        struct front_at_work *a = &f->all[i];
        struct door doors[FRONT_DOORS];
        unsigned n = a->front->doors != NULL ? a->front->doors(a->settings, doors) : 0;
        for (unsigned k = 0; k < n; k++) {
            if (f->is_standing_by)
                a->relays[k] = relay_new(s->loop, s->limits.connections_max, RELAY_WAIT_MS);
            if (!open_door(a, k, &doors[k], s, tls))
                return false;
        }
    }
    return true;
}

/* From the relays to the front ends. */
static void turn_over(struct fronts *f, const struct service *s, struct tls_context *tls) {
    for (unsigned i = 0; i < f->count; i++) {
        struct front_at_work *a = &f->all[i];
        for (unsigned k = 0; k < FRONT_DOORS; k++) {
            const struct listener_config config = config_of(a, k, s, tls);
            if (a->listeners[k] == NULL)
                continue;
            listener_change(a->listeners[k], &config);
            relay_transfer_waiting(a->relays[k], &config);
        }
    }
    stand_by_no_more(f);
}

static_assert(FRONTS_MAX * FRONT_DOORS <= SERVICE_LISTENERS, "all listeners fit");

static void list_listeners(const struct fronts *f, bool has_tls, struct service_listener *ret) {
    for (const struct front_at_work *a = f->all; a < f->all + f->count; a++) {
        for (unsigned k = 0; k < FRONT_DOORS; k++) {
            if (a->listeners[k] == NULL)
                continue;
            const char *address = listener_address(a->listeners[k]);
            const char *port = strrchr(address, ':') + 1;
            *ret++ =
                (struct service_listener){a->names[k], (uint16_t)strtoul(port, NULL, 10),
                                          has_tls && a->is_tls[k], address_is_loopback(address)};
        }
    }
}

bool fronts_start(struct fronts *f, struct service *s, struct tls_context *tls) {
    for (unsigned i = 0; i < f->count; i++)
        f->all[i].self = f->all[i].front->start(s, f->all[i].settings);
    if (f->is_standing_by)
        turn_over(f, s, tls);
    else if (!open_doors(f, s, tls))
        return false;
    list_listeners(f, tls != NULL, s->listeners);
    return true;
}

/* -- standing by ----------------------------------------------------------------------------- */

bool fronts_stand_by(struct fronts *f, struct service *s) {
    f->is_standing_by = true;
    return open_doors(f, s, NULL);
}

/* The address in the line "NAME ADDRESS:PORT" of that name, as a string that the caller frees; NULL: there is
 * none. */
static char *address_of(const char *addresses, const char *name) {
    size_t name_bytes = strlen(name);
    for (const char *line = addresses; line != NULL && *line != '\0';) {
        size_t n = strcspn(line, "\n");
        if (n > name_bytes + 1 && line[name_bytes] == ' ' && memcmp(line, name, name_bytes) == 0) {
            char *address = mem_strdup(line + name_bytes + 1);
            address[n - name_bytes - 1] = '\0';
            return address;
        }
        line += line[n] == '\n' ? n + 1 : n;
    }
    return NULL;
}

bool fronts_are_cut_off(const struct fronts *f) {
    bool is_cut_off = false;
    for (unsigned i = 0; i < f->count; i++) {
        for (unsigned k = 0; k < FRONT_DOORS; k++)
            is_cut_off |= f->all[i].relays[k] != NULL && relay_is_cut_off(f->all[i].relays[k]);
    }
    return is_cut_off;
}

void fronts_trust_relays(struct fronts *f, const char *key) {
    for (unsigned i = 0; i < f->count; i++) {
        for (unsigned k = 0; k < FRONT_DOORS; k++) {
            if (f->all[i].listeners[k] != NULL)
                listener_trust_relays(f->all[i].listeners[k], key);
        }
    }
}

void fronts_set_fallback(struct fronts *f, const struct listener_config *config) {
    for (unsigned i = 0; i < f->count; i++) {
        for (unsigned k = 0; k < FRONT_DOORS; k++) {
            if (f->all[i].relays[k] != NULL && f->all[i].front->protocol == config->protocol)
                relay_set_fallback(f->all[i].relays[k], config);
        }
    }
}

void fronts_stop_waiting(struct fronts *f) {
    for (unsigned i = 0; i < f->count; i++) {
        for (unsigned k = 0; k < FRONT_DOORS; k++) {
            if (f->all[i].relays[k] != NULL)
                relay_stop_waiting(f->all[i].relays[k]);
        }
    }
}

void fronts_set_leader_heard(struct fronts *f, int64_t heard_ms) {
    for (unsigned i = 0; i < f->count; i++) {
        for (unsigned k = 0; k < FRONT_DOORS; k++) {
            if (f->all[i].relays[k] != NULL)
                relay_set_leader_heard(f->all[i].relays[k], heard_ms);
        }
    }
}

void fronts_lead_to(struct fronts *f, const char *addresses, const char *relay_key) {
    for (unsigned i = 0; i < f->count; i++) {
        const struct front_at_work *a = &f->all[i];
        for (unsigned k = 0; k < FRONT_DOORS; k++) {
            if (a->relays[k] == NULL)
                continue;
            char *address = address_of(addresses, a->names[k]);
            relay_set_key(a->relays[k], relay_key);
            relay_to(a->relays[k], address);
            free(address);
        }
    }
}

void fronts_addresses(const struct fronts *f, const char *host, struct buf *out) {
    bool needs_brackets = strchr(host, ':') != NULL && host[0] != '[';
    for (unsigned i = 0; i < f->count; i++) {
        const struct front_at_work *a = &f->all[i];
        for (unsigned k = 0; k < FRONT_DOORS; k++) {
            if (a->listeners[k] == NULL)
                continue;
            const char *address = listener_address(a->listeners[k]);
            bool is_everywhere =
                strncmp(address, "0.0.0.0:", 8) == 0 || strncmp(address, "[::]:", 5) == 0;
            if (is_everywhere)
                buf_printf(out, needs_brackets ? "%s [%s]%s\n" : "%s %s%s\n", a->names[k], host,
                           strrchr(address, ':'));
            else
                buf_printf(out, "%s %s\n", a->names[k], address);
        }
    }
}

void fronts_say_where(const struct fronts *f) {
    for (unsigned i = 0; i < f->count; i++) {
        const struct front_at_work *a = &f->all[i];
        for (unsigned k = 0; k < FRONT_DOORS; k++) {
            if (a->listeners[k] != NULL)
                printf("listening %s %s\n", a->names[k], listener_address(a->listeners[k]));
        }
    }
    fflush(stdout);
    notify("READY=1\nSTATUS=serving");
}

/* -- each turn ------------------------------------------------------------------------------- */

void fronts_reauthorize(struct fronts *f) {
    for (unsigned i = 0; i < f->count; i++) {
        if (f->all[i].front->reauthorize != NULL)
            f->all[i].front->reauthorize(f->all[i].self);
    }
}

void fronts_work(struct fronts *f) {
    for (unsigned i = 0; i < f->count; i++) {
        if (f->all[i].front->work != NULL)
            f->all[i].front->work(f->all[i].self);
    }
}

int64_t fronts_turn(struct fronts *f, int64_t now) {
    int64_t first = TIME_NEVER;
    for (unsigned i = 0; i < f->count; i++) {
        const struct front_at_work *a = &f->all[i];
        int64_t due = a->front->turn != NULL ? a->front->turn(a->self, now) : TIME_NEVER;
        first = due < first ? due : first;
    }
    return first;
}

bool fronts_are_busy(const struct fronts *f) {
    for (unsigned i = 0; i < f->count; i++) {
        if (f->all[i].front->is_busy != NULL && f->all[i].front->is_busy(f->all[i].self))
            return true;
    }
    return false;
}

/* -- the end --------------------------------------------------------------------------------- */

static void end_conn(struct conn *c, void *ctx) {
    (void)ctx;
    conn_close_after_flush(c, CLOSE_SHUTDOWN);
}

static void drain(struct front_at_work *a) {
    if (a->front->drain != NULL && a->self != NULL) {
        a->front->drain(a->self);
        return;
    }
    for (unsigned k = 0; k < FRONT_DOORS; k++) {
        if (a->listeners[k] != NULL)
            listener_each(a->listeners[k], end_conn, NULL);
    }
}

void fronts_drain(struct fronts *f) {
    for (unsigned i = 0; i < f->count; i++) {
        for (unsigned k = 0; k < FRONT_DOORS; k++) {
            if (f->all[i].listeners[k] != NULL)
                listener_stop(f->all[i].listeners[k]);
        }
    }
    stand_by_no_more(f);
    for (unsigned i = 0; i < f->count; i++)
        drain(&f->all[i]);
}

unsigned fronts_inflight(const struct fronts *f) {
    unsigned n = 0;
    for (unsigned i = 0; i < f->count; i++) {
        if (f->all[i].front->inflight != NULL && f->all[i].self != NULL)
            n += f->all[i].front->inflight(f->all[i].self);
    }
    return n;
}

unsigned fronts_connections(const struct fronts *f) {
    unsigned n = 0;
    for (unsigned i = 0; i < f->count; i++) {
        for (unsigned k = 0; k < FRONT_DOORS; k++)
            n += f->all[i].listeners[k] != NULL ? listener_count(f->all[i].listeners[k]) : 0;
    }
    return n;
}

static_assert(FRONTS_MAX * FRONT_GAUGES <= SERVICE_GAUGES, "there is room for all of them");

unsigned fronts_gauges(const struct fronts *f, struct gauge gauges[SERVICE_GAUGES]) {
    unsigned n = 0;
    for (unsigned i = 0; i < f->count; i++) {
        if (f->all[i].front->gauges != NULL)
            n += f->all[i].front->gauges(f->all[i].self, gauges + n);
    }
    return n;
}
