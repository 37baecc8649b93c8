#include "model/policy/resolve.h"

#include <assert.h>
#include <sys/param.h>

/* -- one setting ------------------------------------------------------------------------------- */

static bool is_double(const struct policy_field *f) {
    return (f->type == POLICY_NUMBER || f->type == POLICY_SHARE) && f->scale == 0;
}

double policy_resolved_value(const struct effective_policy *p, const struct policy_row *row) {
    const struct policy_field *f = row->field;
    const void *member = (const char *)p + f->effective.offset;
    if (is_double(f))
        return *(const double *)member;
    return (double)policy_integer_get(member, f->effective.size) / MAX(f->scale, 1U);
}

enum policy_origin policy_resolved_origin(const struct effective_policy *p,
                                          const struct policy_row *row) {
    return (enum policy_origin)p->resolved_origins[row->resolved];
}

static void set(struct effective_policy *p, const struct policy_row *row, double value,
                enum policy_origin origin) {
    const struct policy_field *f = row->field;
    void *member = (char *)p + f->effective.offset;
    if (is_double(f))
        *(double *)member = value;
    else
        policy_integer_set(member, f->effective.size, policy_field_scale(f, value));
    assert(row->resolved < RESOLVED_SETTINGS_MAX);
    p->resolved_origins[row->resolved] = (uint8_t)origin;
}

static struct policy_row row_of(const struct effective_policy *p, const void *member) {
    struct policy_row row = {0};
    while (policy_row_next(&row))
        if (row.field->effective.size > 0 &&
            (const char *)p + row.field->effective.offset == member)
            break;
    assert(row.field->name != NULL);
    return row;
}

static enum policy_origin origin_of(const struct effective_policy *p, const void *member) {
    const struct policy_row row = row_of(p, member);
    return policy_resolved_origin(p, &row);
}

void policy_use_built_in(struct effective_policy *p, const void *member) {
    const struct policy_row row = row_of(p, member);
    if (policy_resolved_origin(p, &row) != POLICY_FROM_QUEUE)
        set(p, &row, row.field->fallback, POLICY_FROM_DEFAULT);
}

/* -- all settings ------------------------------------------------------------------------------ */

/* The values of `document` get the origin `own_origin`. The others come from `defaults`, if that has them. */
static void resolve_rows(const struct json *document, enum policy_origin own_origin,
                         const struct effective_policy *defaults, struct effective_policy *p) {
    for (struct policy_row row = {0}; policy_row_next(&row);) {
        if (row.field->effective.size == 0)
            continue;
        const struct json *own = policy_row_value(&row, document);
        const enum policy_origin default_origin = policy_resolved_origin(defaults, &row);
        if (objective_is_off(own)) {
            set(p, &row, 0, POLICY_FROM_DEFAULT);
            p->objectives.declined |= (uint8_t)row.field->bit;
        } else if (own != NULL && !json_is(own, JSON_NULL)) {
            set(p, &row, json_is(own, JSON_BOOL) ? json_bool(own) : json_number(own), own_origin);
        } else if (row.field->is_inherited && default_origin != POLICY_FROM_DEFAULT) {
            set(p, &row, policy_resolved_value(defaults, &row), default_origin);
        } else {
            set(p, &row, row.field->fallback, POLICY_FROM_DEFAULT);
        }
    }
}

/* -- special cases ----------------------------------------------------------------------------- */

/* The share of failing messages whose attempts together reach the breaker's share. */
static uint32_t share_of_breaker(const struct effective_policy *p) {
    const uint64_t limit = MIN(p->base.max_retries, effective_delivery_limit(p, false));
    const double share = p->base.breaker.share_ppm / 1e6, attempts = (double)MIN(limit, 10);
    return (uint32_t)MAX(1e6 * share / (attempts * (1 - share) + share) + 0.5, 1000);
}

static void adjust_protection(struct effective_policy *p) {
    if (effective_is_dlq(p)) {
        policy_use_built_in(p, &p->protects);
        policy_use_built_in(p, &p->retries_rejected);
    }
    const bool is_declared = origin_of(p, &p->retries_rejected) != POLICY_FROM_DEFAULT;
    p->counts_requeues = is_declared ? p->retries_rejected : p->protects;
    if (p->base.breaker.is_on && !p->protects &&
        origin_of(p, &p->outage_share_ppm) != POLICY_FROM_QUEUE) {
        policy_use_built_in(p, &p->outage_share_ppm);
        p->outage_share_ppm = share_of_breaker(p);
    }
}

/* A consumer timeout or a webhook's own timeout comes before the default, and a declared lease is never cut short. */
static void adjust_time_limit(struct effective_policy *p) {
    if (p->ack_timeout_ms != 0 || p->is_push)
        policy_use_built_in(p, &p->attempt_max_ms);
    if (p->base.declared & MEMBER_LEASE && origin_of(p, &p->attempt_max_ms) == POLICY_FROM_SERVER)
        p->attempt_max_ms = MAX(p->attempt_max_ms, p->base.lease_ms);
}

/* Only one limit on deaths applies to a queue, and a default must not displace the queue's own. */
static void adjust_death_limits(struct effective_policy *p) {
    const struct objectives *o = &p->objectives;
    if (origin_of(p, &o->dead_per_hour) == POLICY_FROM_QUEUE)
        policy_use_built_in(p, &o->dead_share);
    if (o->dead_share == 0 && origin_of(p, &o->dead_share) == POLICY_FROM_QUEUE)
        policy_use_built_in(p, &o->dead_per_hour);
}

/* struct objectives is passed on without its policy, so it repeats what the origins say. */
static void summarize_objectives(struct effective_policy *p) {
    struct objectives *o = &p->objectives;
    unsigned present = 0, own = 0;
    for (struct policy_row row = {0}; policy_row_next(&row);) {
        if (row.parent == NULL || row.parent->members != objective_fields)
            continue;
        const enum policy_origin origin = policy_resolved_origin(p, &row);
        present |= origin != POLICY_FROM_DEFAULT ? row.field->bit : 0;
        own |= origin == POLICY_FROM_QUEUE ? row.field->bit : 0;
    }
    o->has_dead_share = present & OBJECTIVE_DEAD_SHARE;
    o->has_dead_per_hour = present & OBJECTIVE_DEAD_PER_HOUR;
    o->inherited = (uint8_t)(present & ~own);
}

/* -- queues and the server --------------------------------------------------------------------- */

static const struct policy_defaults no_defaults;

void policy_resolve(const struct json *extensions, const struct policy_defaults *defaults,
                    struct effective_policy *p) {
    const struct effective_policy *values = &(defaults != NULL ? defaults : &no_defaults)->values;
    resolve_rows(extensions, POLICY_FROM_QUEUE, values, p);
    adjust_protection(p);
    adjust_time_limit(p);
    adjust_death_limits(p);
    summarize_objectives(p);
}

struct policy_defaults policy_defaults_from_json(const struct json *document,
                                                 struct field_errors *errors) {
    struct buf memory = {.max = SIZE_MAX};
    struct policy_texts texts;
    struct policy_defaults d = {.values.base = policy_from_json(document, errors, &memory, &texts)};
    buf_release(&memory);
    if (errors->count > 0)
        return no_defaults;
    resolve_rows(document, POLICY_FROM_SERVER, &no_defaults.values, &d.values);
    summarize_objectives(&d.values);
    return d;
}
