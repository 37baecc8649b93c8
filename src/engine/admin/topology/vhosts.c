/* Vhosts: each is there as long as its default exchange is, and what is set for it stands in that
 * exchange's record. */
#include "engine/admin/topology/vhosts.h"

#include "engine/store/append.h"
#include "engine/store/audit.h"
#include "engine/topology.h"
#include "engine/topology_checks.h"
#include "engine/vhosts.h"
#include "model/scope.h"

#include <assert.h>

static const struct {
    const char *name;
    enum exchange_type type;
    bool internal;
} predeclared[] = {
    {"", EXCHANGE_DIRECT, false},
    {"amq.direct", EXCHANGE_DIRECT, false},
    {"amq.fanout", EXCHANGE_FANOUT, false},
    {"amq.topic", EXCHANGE_TOPIC, false},
    {"amq.headers", EXCHANGE_HEADERS, false},
    {"amq.match", EXCHANGE_HEADERS, false},
    {"amq.rabbitmq.trace", EXCHANGE_TOPIC, true},
};
#define PREDECLARED (sizeof predeclared / sizeof predeclared[0])
static_assert(VHOST_NAME_MAX + sizeof "///amq.rabbitmq.trace" - 1 == LIMIT_QUEUE_NAME,
              "all of them have names");

bool vhost_predeclares(struct span name) {
    for (size_t i = 0; i < PREDECLARED; i++)
        if (span_equal_str(name, predeclared[i].name))
            return true;
    return false;
}

static const struct exchange *default_exchange(const struct engine *e, struct span vhost) {
    struct buf name;
    buf_init(&name, SIZE_MAX);
    const struct exchange *x = scope_name(vhost, (struct span){0}, &name)
                                   ? exchange_by_name(&e->st, buf_span(&name))
                                   : NULL;
    buf_release(&name);
    return x;
}

bool engine_vhost_is_there(const struct engine *e, struct span vhost) {
    return default_exchange(e, vhost) != NULL;
}

enum err engine_vhost(const struct engine *e, struct span vhost, struct vhost_settings *ret) {
    const struct exchange *x = default_exchange(e, vhost);
    *ret = (struct vhost_settings){.reads_deaths = x && x->image.reads_deaths,
                                   .default_type = x ? x->image.default_queue_type : QUEUE_CLASSIC};
    return x ? OK : ERR_NO_VHOST;
}

struct listing {
    bool (*f)(void *ctx, struct span vhost, const struct vhost_settings *settings);
    void *ctx;
    const struct engine *engine;
};

static bool list_one(void *ctx, const struct exchange_view *x) {
    const struct listing *l = ctx;
    struct span vhost, name;
    struct vhost_settings settings;
    scope_split(x->name, &vhost, &name);
    return name.n > 0 || engine_vhost(l->engine, vhost, &settings) != OK ||
           l->f(l->ctx, vhost, &settings);
}

void engine_vhosts(const struct engine *e,
                   bool (*f)(void *ctx, struct span vhost, const struct vhost_settings *settings),
                   void *ctx) {
    struct listing l = {.f = f, .ctx = ctx, .engine = e};
    engine_exchanges(e, list_one, &l);
}

/* The predeclared exchanges that it lacks, the default one first. */
static void append_all(struct engine *e, struct span vhost, const struct vhost_settings *s) {
    for (size_t i = 0; i < PREDECLARED; i++) {
        (void)scope_name(vhost, span_str(predeclared[i].name), &e->scoped);
        if (exchange_by_name(&e->st, buf_span(&e->scoped)))
            continue;
        const struct record_exchange r = {.exchange = e->st.topology.next_exchange,
                                          .type = predeclared[i].type,
                                          .internal = predeclared[i].internal,
                                          .reads_deaths = i == 0 && s->reads_deaths,
                                          .default_queue_type =
                                              i == 0 ? s->default_type : QUEUE_CLASSIC,
                                          .durable = true,
                                          .name = buf_span(&e->scoped)};
        append_exchange(e, &r);
    }
}

void engine_vhost_repair(struct engine *e, struct span scoped) {
    struct span vhost, name;
    scope_split(scoped, &vhost, &name);
    log_frame_begin(e->log, PREDECLARED * log_record_bytes(STATE_RECORD_BYTES, LIMIT_QUEUE_NAME));
    append_all(e, vhost, &(struct vhost_settings){.default_type = QUEUE_CLASSIC});
    log_frame_end(e->log);
}

static size_t vhost_bytes(void) {
    return PREDECLARED * log_record_bytes(STATE_RECORD_BYTES, LIMIT_QUEUE_NAME);
}

enum err engine_vhost_check(const struct engine *e, struct span vhost) {
    const bool is_new = default_exchange(e, vhost) == NULL;
    if (is_new && (!scope_vhost_is_valid(vhost) || vhost.n > VHOST_NAME_MAX))
        return ERR_INVALID;
    if (is_new && e->st.topology.live_exchanges + PREDECLARED > LIMIT_EXCHANGES)
        return ERR_TOO_MANY_EXCHANGES;
    return log_has_room(e->log, LOG_USE_ACCEPT, vhost_bytes()) ? OK : ERR_DISK_FULL;
}

enum err engine_vhost_put(struct engine *e, int64_t now, struct span vhost,
                          const struct vhost_settings *s, const struct act *act) {
    const struct exchange *x = default_exchange(e, vhost);
    if (x && x->image.reads_deaths == s->reads_deaths &&
        x->image.default_queue_type == s->default_type)
        return OK;
    const enum err err = engine_vhost_check(e, vhost);
    if (err != OK)
        return err;
    struct act who = act ? act_cut(act) : (struct act){0};
    const struct audit_entry entry = {.at = now,
                                      .action = AUDIT_VHOST_CHANGED,
                                      .scope = vhost,
                                      .actor = who.actor,
                                      .reason = who.reason};
    size_t bytes = vhost_bytes() + audit_bytes(&entry);
    if (!log_has_room(e->log, LOG_USE_ACCEPT, bytes))
        return ERR_DISK_FULL;
    log_frame_begin(e->log, bytes);
    if (act)
        append_audit(e, &entry);
    if (x) {
        struct record_exchange r = x->image;
        r.reads_deaths = s->reads_deaths;
        r.default_queue_type = s->default_type;
        append_exchange(e, &r);
    } else {
        append_all(e, vhost, s);
    }
    log_frame_end(e->log);
    return OK;
}

/* -- deleting one ------------------------------------------------------------------------------ */

static bool is_of(struct span scoped, struct span vhost) {
    struct span its, name;
    scope_split(scoped, &its, &name);
    return span_equal(its, vhost);
}

static bool has_queue(const struct engine *e, struct span vhost) {
    for (uint32_t i = e->st.oldest_queue; i; i = queue_at(&e->st, i)->newer) {
        const struct queue *q = queue_at(&e->st, i);
        if (q->name && !q->dropping && is_of(span_of(q->name, q->name_bytes), vhost))
            return true;
    }
    return false;
}

static enum err delete_policies(struct engine *e, int64_t now, struct span vhost,
                                const struct act *act) {
    enum err err = OK;
    for (uint32_t i = e->st.topology.pattern_count; i > 0 && err == OK; i--) {
        const struct pattern_policy *p = &e->st.topology.patterns[i - 1]->image.policy;
        if (span_equal(p->vhost, vhost))
            err = engine_pattern_policy_delete(e, now, vhost, p->name, act);
    }
    return err;
}

/* The default one is the vhost: it goes last. */
static enum err delete_exchanges(struct engine *e, int64_t now, struct span vhost) {
    const struct exchange *last = default_exchange(e, vhost);
    enum err err = OK;
    for (uint32_t i = 1; i <= e->st.topology.exchange_count && err == OK; i++) {
        const struct exchange *x = exchange_at(&e->st, i);
        if (x && x != last && is_of(x->image.name, vhost))
            err = engine_exchange_delete(e, now, x->image.name, false);
    }
    return err == OK ? engine_exchange_delete(e, now, last->image.name, false) : err;
}

enum err engine_vhost_delete(struct engine *e, int64_t now, struct span vhost,
                             const struct act *act) {
    if (!engine_vhost_is_there(e, vhost))
        return ERR_NO_VHOST;
    if (span_equal_str(vhost, "/"))
        return ERR_REFUSED;
    if (has_queue(e, vhost))
        return ERR_IN_USE;
    struct act who = act_cut(act);
    const struct audit_entry entry = {.at = now,
                                      .action = AUDIT_VHOST_CHANGED,
                                      .scope = vhost,
                                      .actor = who.actor,
                                      .reason = who.reason,
                                      .result = span_str("deleted")};
    enum err err = emit_audit_entry(e, LOG_USE_SETTLE, &entry);
    if (err == OK)
        err = delete_policies(e, now, vhost, &who);
    return err == OK ? delete_exchanges(e, now, vhost) : err;
}
