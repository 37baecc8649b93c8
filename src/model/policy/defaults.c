#include "model/policy/defaults.h"

#include "base/json_member.h"
#include "base/json_merge.h"
#include "model/policy/fields.h"

#include <assert.h>
#include <stddef.h>
#include <string.h>

#define BACKOFF "backoff"

static_assert(offsetof(struct policy_values, policy) == 0, "the offsets apply to struct policy");

/* Advances to the next row that has a bit of enum policy_member. */
static bool next_member(struct policy_row *row) {
    while (policy_row_next(row))
        if (row->field->bit != 0 && row->field->storage == POLICY_AS_INTEGER)
            return true;
    return false;
}

/* -- inheritance ------------------------------------------------------------------------------- */

static unsigned differing_members(const struct policy *a, const struct policy *b) {
    unsigned members = 0;
    for (struct policy_row row = {0}; next_member(&row);) {
        const struct policy_field *f = row.field;
        if (memcmp((const char *)a + f->offset, (const char *)b + f->offset, f->size) != 0)
            members |= f->bit;
    }
    return members;
}

static void copy_members(struct policy *to, const struct policy *from, unsigned members) {
    for (struct policy_row row = {0}; members != 0 && next_member(&row);) {
        const struct policy_field *f = row.field;
        if (members & f->bit)
            memcpy((char *)to + f->offset, (const char *)from + f->offset, f->size);
    }
    if (members & MEMBER_BACKOFF_LIST)
        memcpy(to->backoff.list_seconds, from->backoff.list_seconds,
               sizeof to->backoff.list_seconds);
}

/* The members that have no meaning with a kind of backoff. */
static unsigned members_foreign_to(enum backoff_kind kind) {
    unsigned members = 0;
    for (const struct policy_field *f = backoff_fields; f->name != NULL; f++)
        if (f->backoff_kinds != 0 && !(f->backoff_kinds & 1U << kind))
            members |= f->bit;
    return members;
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

unsigned policy_members_of(const char *path) {
    char text[POLICY_PATH_BYTES];
    for (struct policy_row row = {0}; next_member(&row);)
        if (strcmp(path, policy_row_path(&row, text)) == 0)
            return row.field->bit;
    return strcmp(path, BACKOFF) == 0 ? MEMBERS_BACKOFF : 0;
}

unsigned policy_members_after_patch(unsigned declared, const struct json *patch) {
    if (json_is(json_get(patch, BACKOFF), JSON_NULL))
        declared &= ~(unsigned)MEMBERS_BACKOFF;
    for (struct policy_row row = {0}; next_member(&row);) {
        const struct json *value = policy_row_value(&row, patch);
        const unsigned bit = row.field->bit;
        if (value != NULL)
            declared = json_is(value, JSON_NULL) ? declared & ~bit : declared | bit;
    }
    return declared;
}

unsigned policy_members_in(const struct json *document) {
    return policy_members_after_patch(0, document);
}

static bool is_among(struct span name, unsigned members) {
    for (struct policy_row row = {0}; next_member(&row);)
        if (members & row.field->bit && span_equal_str(name, row.field->name))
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
    char path[POLICY_PATH_BYTES];
    for (struct policy_row row = {0}; next_member(&row);)
        if (members & row.field->bit)
            json_put_str(w, policy_row_path(&row, path));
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
