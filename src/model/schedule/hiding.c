#include "model/schedule/hiding.h"

#include "base/json_member.h"
#include "base/json_merge.h"
#include "base/limits.h"
#include "model/content/reader.h"
#include "model/schedule/definition.h"

#include <stdio.h>

const char *const SCHEDULE_CONTENT_MEMBERS[] = {"payload", "headers", "key", NULL};

/* NULL if there are no schedules. Most policies have none, and are not parsed. */
static struct json *parse_if_scheduled(struct span extensions) {
    const struct span name = span_str("\"schedules\":");
    if (extensions.n == 0 || memmem(extensions.p, extensions.n, name.p, name.n) == NULL)
        return NULL;
    return json_parse_stored(extensions);
}

/* -- hiding ------------------------------------------------------------------------------------ */

struct hidden_members {
    bool payload, headers, key;
};

/* Masks a run's message, so that the policy reveals nothing that a view of the run hides. */
static struct hidden_members masked_members(const struct json *entry, const struct mask *mask) {
    const struct schedule_definition d = schedule_read(entry);
    struct buf storage = {.max = SIZE_MAX};
    const struct message_new m = schedule_message(&d, 0, &storage);
    struct message_view view = {.payload = m.payload, .headers = m.headers, .key = m.key};
    struct message_reader reader = {0};
    reader_open(&reader, &view, mask);
    const struct hidden_members hidden = {.payload = !span_equal(view.payload, m.payload),
                                          .headers = !span_equal(view.headers, m.headers),
                                          .key = !span_equal(view.key, m.key)};
    reader_release(&reader);
    buf_release(&storage);
    return hidden;
}

/* `ctx` is the mask, or NULL to hide all content. */
static void write_hidden(void *ctx, size_t index, const struct json *entry, struct buf *out) {
    (void)index;
    struct hidden_members hidden = {true, true, true};
    if (ctx != NULL)
        hidden = masked_members(entry, ctx);
    for (size_t i = 0; i < json_count(entry); i++) {
        const struct span name = json_name_at(entry, i);
        json_add_name(name, out);
        if ((hidden.payload && span_equal_str(name, "payload")) ||
            (hidden.headers && span_equal_str(name, "headers")) ||
            (hidden.key && span_equal_str(name, "key")))
            buf_add_str(out, "\"" SCHEDULE_HIDDEN "\"");
        else
            json_dump(json_member_at(entry, i), out);
    }
}

struct span schedules_hide(struct span extensions, enum schedule_hiding hiding,
                           struct buf *storage) {
    struct json *root = parse_if_scheduled(extensions);
    if (root == NULL)
        return extensions;
    struct mask mask = {0};
    mask_add(&mask, json_get(root, "mask"));
    if (hiding == HIDE_ALL_CONTENT)
        extensions = schedules_rewrite(root, write_hidden, NULL, storage);
    else if (!mask_is_empty(&mask))
        extensions = schedules_rewrite(root, write_hidden, &mask, storage);
    mask_release(&mask);
    json_free(root);
    return extensions;
}

/* -- restoring --------------------------------------------------------------------------------- */

struct restoration {
    const struct json *stored; /* the list, or NULL */
    struct field_errors *errors;
};

static void write_restored(void *ctx, size_t index, const struct json *entry, struct buf *out) {
    const struct restoration *r = ctx;
    const struct json *stored = schedules_find(r->stored, member_text(entry, "name"));
    char prefix[40];
    snprintf(prefix, sizeof prefix, "schedules[%zu].", index);
    for (size_t i = 0; i < json_count(entry); i++) {
        const char *name = (const char *)json_name_at(entry, i).p;
        const struct json *value = json_member_at(entry, i);
        const bool is_hidden = span_equal_str(member_text(entry, name), SCHEDULE_HIDDEN);
        if (is_hidden && json_get(stored, name) != NULL)
            value = json_get(stored, name);
        else if (is_hidden)
            field_error_add(r->errors, prefix, name, "required",
                            "is hidden (" SCHEDULE_HIDDEN
                            "), and no schedule of this name has a stored value to keep");
        json_add_name(span_str(name), out);
        json_dump(value, out);
    }
}

struct span schedules_restore(struct span extensions, struct span current, struct buf *storage,
                              struct field_errors *errors) {
    struct json *root = parse_if_scheduled(extensions);
    if (root == NULL)
        return extensions;
    struct json *stored = parse_if_scheduled(current);
    extensions =
        schedules_rewrite(root, write_restored,
                          &(struct restoration){json_get(stored, "schedules"), errors}, storage);
    if (extensions.n > LIMIT_POLICY_TEXT)
        field_error_add(errors, "", "schedules", "too_long", "must be less than %d bytes as JSON",
                        LIMIT_POLICY_TEXT);
    json_free(stored);
    json_free(root);
    return extensions;
}
