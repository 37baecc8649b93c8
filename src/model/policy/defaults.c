#include "model/policy/defaults.h"

#include "base/json_member.h"
#include "base/json_merge.h"

#include <string.h>

#define BACKOFF "backoff"

static const struct member {
    enum policy_member bit;
    const char *path;
} members_by_path[] = {
    {MEMBER_MAX_RETRIES, "max_retries"},
    {MEMBER_BACKOFF_KIND, BACKOFF ".kind"},
    {MEMBER_BACKOFF_LIST, BACKOFF ".list_seconds"},
    {MEMBER_BACKOFF_BASE, BACKOFF ".base_seconds"},
    {MEMBER_BACKOFF_FACTOR, BACKOFF ".factor"},
    {MEMBER_BACKOFF_CAP, BACKOFF ".cap_seconds"},
    {MEMBER_BACKOFF_JITTER, BACKOFF ".jitter"},
    {MEMBER_LEASE, "lease_seconds"},
    {0},
};

/* -- inheritance ------------------------------------------------------------------------------- */

static unsigned differing_members(const struct policy *a, const struct policy *b) {
    const struct backoff *x = &a->backoff, *y = &b->backoff;
    return (a->max_retries != b->max_retries ? MEMBER_MAX_RETRIES : 0U) |
           (x->kind != y->kind ? MEMBER_BACKOFF_KIND : 0U) |
           (x->list_count != y->list_count ? MEMBER_BACKOFF_LIST : 0U) |
           (x->base_ms != y->base_ms ? MEMBER_BACKOFF_BASE : 0U) |
           (x->factor_milli != y->factor_milli ? MEMBER_BACKOFF_FACTOR : 0U) |
           (x->cap_ms != y->cap_ms ? MEMBER_BACKOFF_CAP : 0U) |
           (x->jitter != y->jitter ? MEMBER_BACKOFF_JITTER : 0U) |
           (a->lease_ms != b->lease_ms ? MEMBER_LEASE : 0U);
}

static void copy_members(struct policy *to, const struct policy *from, unsigned members) {
    if (members & MEMBER_MAX_RETRIES)
        to->max_retries = from->max_retries;
    if (members & MEMBER_BACKOFF_KIND)
        to->backoff.kind = from->backoff.kind;
    if (members & MEMBER_BACKOFF_LIST) {
        to->backoff.list_count = from->backoff.list_count;
        memcpy(to->backoff.list_seconds, from->backoff.list_seconds,
               sizeof to->backoff.list_seconds);
    }
    if (members & MEMBER_BACKOFF_BASE)
        to->backoff.base_ms = from->backoff.base_ms;
    if (members & MEMBER_BACKOFF_FACTOR)
        to->backoff.factor_milli = from->backoff.factor_milli;
    if (members & MEMBER_BACKOFF_CAP)
        to->backoff.cap_ms = from->backoff.cap_ms;
    if (members & MEMBER_BACKOFF_JITTER)
        to->backoff.jitter = from->backoff.jitter;
    if (members & MEMBER_LEASE)
        to->lease_ms = from->lease_ms;
}

/* The members that have no meaning with a kind of backoff. */
static unsigned members_foreign_to(enum backoff_kind kind) {
    static const unsigned foreign[] = {
        [BACKOFF_EXPONENTIAL] = MEMBER_BACKOFF_LIST,
        [BACKOFF_FIXED] = MEMBER_BACKOFF_LIST | MEMBER_BACKOFF_FACTOR | MEMBER_BACKOFF_CAP,
        [BACKOFF_LIST] = MEMBER_BACKOFF_BASE | MEMBER_BACKOFF_FACTOR | MEMBER_BACKOFF_CAP,
    };
    return foreign[kind];
}

struct policy policy_own(const struct policy *p) {
    const struct policy built_in = policy_default();
    struct policy own = *p;
    copy_members(&own, &built_in, p->inherited);
    own.inherited = 0;
    own.declared = (uint8_t)((own.declared | differing_members(&own, &built_in)) &
                             ~members_foreign_to(own.backoff.kind));
    return own;
}

struct policy policy_inherit(const struct policy *p, const struct policy *defaults) {
    struct policy result = policy_own(p);
    unsigned inherited = defaults->declared & ~(unsigned)result.declared;
    /* With the default's kind, a member that the queue declares would have no effect. */
    if (result.declared & members_foreign_to(defaults->backoff.kind))
        inherited &= ~(unsigned)MEMBER_BACKOFF_KIND;
    const struct backoff *backoff =
        inherited & MEMBER_BACKOFF_KIND ? &defaults->backoff : &result.backoff;
    result.inherited = (uint8_t)(inherited & ~members_foreign_to(backoff->kind));
    copy_members(&result, defaults, result.inherited);
    return result;
}

/* -- documents --------------------------------------------------------------------------------- */

/* The member's name in its object. */
static const char *name_of(const struct member *m) {
    return m->bit & MEMBERS_BACKOFF ? m->path + sizeof BACKOFF : m->path;
}

static const struct json *value_of(const struct member *m, const struct json *document) {
    return json_get(m->bit & MEMBERS_BACKOFF ? json_get(document, BACKOFF) : document, name_of(m));
}

unsigned policy_members_of(const char *path) {
    for (const struct member *m = members_by_path; m->path != NULL; m++)
        if (strcmp(path, m->path) == 0)
            return m->bit;
    return strcmp(path, BACKOFF) == 0 ? MEMBERS_BACKOFF : 0;
}

unsigned policy_members_after_patch(unsigned declared, const struct json *patch) {
    if (json_is(json_get(patch, BACKOFF), JSON_NULL))
        declared &= ~(unsigned)MEMBERS_BACKOFF;
    for (const struct member *m = members_by_path; m->path != NULL; m++) {
        const struct json *value = value_of(m, patch);
        if (value != NULL)
            declared = json_is(value, JSON_NULL) ? declared & ~(unsigned)m->bit : declared | m->bit;
    }
    return declared;
}

unsigned policy_members_in(const struct json *document) {
    return policy_members_after_patch(0, document);
}

static bool is_among(struct span name, unsigned members) {
    for (const struct member *m = members_by_path; m->path != NULL; m++)
        if (members & m->bit && span_equal_str(name, name_of(m)))
            return true;
    return false;
}

static void add_backoff_without(const struct json *backoff, unsigned members, struct buf *out) {
    json_add_name(span_str(BACKOFF), out);
    buf_add_byte(out, '{');
    for (size_t i = 0; i < json_count(backoff); i++) {
        if (!is_among(json_name_at(backoff, i), members)) {
            json_add_name(json_name_at(backoff, i), out);
            json_dump_exact(json_member_at(backoff, i), out);
        }
    }
    buf_add_byte(out, '}');
}

struct json *policy_document_without(const struct json *document, unsigned members) {
    const bool has_backoff = policy_members_in(document) & MEMBERS_BACKOFF & ~members;
    struct buf text = {.max = SIZE_MAX};
    buf_add_byte(&text, '{');
    for (size_t i = 0; i < json_count(document); i++) {
        const struct span name = json_name_at(document, i);
        if (span_equal_str(name, BACKOFF)) {
            if (has_backoff)
                add_backoff_without(json_member_at(document, i), members, &text);
        } else if (!is_among(name, members & ~(unsigned)MEMBERS_BACKOFF)) {
            json_add_name(name, &text);
            json_dump_exact(json_member_at(document, i), &text);
        }
    }
    buf_add_byte(&text, '}');
    struct json *result = json_parse_stored(buf_span(&text));
    buf_release(&text);
    return result;
}

void policy_members_write(unsigned members, struct json_writer *w) {
    json_begin(w, '[');
    for (const struct member *m = members_by_path; m->path != NULL; m++)
        if (members & m->bit)
            json_put_str(w, m->path);
    json_end(w, ']');
}

unsigned policy_members_read(const struct json *paths) {
    unsigned members = 0;
    for (size_t i = 0; json_is(paths, JSON_ARRAY) && i < json_count(paths); i++)
        if (json_is(json_at(paths, i), JSON_STRING))
            members |= policy_members_of((const char *)json_string(json_at(paths, i)).p);
    return members;
}

/* -- the defaults ------------------------------------------------------------------------------ */

void policy_defaults_write(const struct policy *defaults, struct json_writer *w) {
    json_begin(w, '{');
    if (defaults->declared & MEMBER_MAX_RETRIES)
        member_put_number(w, "max_retries", defaults->max_retries);
    if (defaults->declared & MEMBERS_BACKOFF) {
        json_name(w, BACKOFF);
        backoff_to_json(&defaults->backoff, w);
    }
    if (defaults->declared & MEMBER_LEASE)
        member_put_number(w, "lease_seconds", (uint64_t)defaults->lease_ms / 1000);
    json_end(w, '}');
}

struct policy_defaults policy_defaults_from_json(const struct json *document,
                                                 struct field_errors *errors) {
    struct buf memory = {.max = SIZE_MAX};
    struct policy_texts texts;
    const struct policy policy = policy_from_json(document, errors, &memory, &texts);
    buf_release(&memory);
    if (errors->count > 0)
        return (struct policy_defaults){0};
    const struct json *share = json_get(document, "outage_share");
    return (struct policy_defaults){
        .policy = policy,
        .has_protect = json_is(json_get(document, "protect"), JSON_BOOL),
        .protects = member_is_true(document, "protect"),
        .has_retry_rejected = json_is(json_get(document, "retry_rejected"), JSON_BOOL),
        .retries_rejected = member_is_true(document, "retry_rejected"),
        .outage_share_ppm = share != NULL ? (uint32_t)(json_number(share) * 1e6 + 0.5) : 0,
        .outage_ms = member_integer(document, "outage_seconds", 0) * 1000,
        .attempt_max_ms = member_integer(document, "max_attempt_seconds", 0) * 1000,
        .objectives = objectives_read(json_get(document, "objectives")),
    };
}
