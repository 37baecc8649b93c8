#include "wire/pubsub/resource.h"

#include "model/scope.h"

enum { PROJECT_BYTES_MAX = 100, ID_BYTES_MIN = 3 };

static const struct {
    const char *collection, *form;
} kinds[] = {
    [RESOURCE_TOPIC] = {"/topics/", "it must have the form projects/PROJECT/topics/ID"},
    [RESOURCE_SUBSCRIPTION] = {"/subscriptions/",
                               "it must have the form projects/PROJECT/subscriptions/ID"},
    [RESOURCE_SNAPSHOT] = {"/snapshots/", "it must have the form projects/PROJECT/snapshots/ID"},
};

static bool is_letter(uint8_t c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
}

static bool is_alphanumeric_or(struct span text, const char *punctuation) {
    for (size_t i = 0; i < text.n; i++) {
        uint8_t c = text.p[i];
        if (!is_letter(c) && (c < '0' || c > '9') && (c == 0 || strchr(punctuation, c) == NULL))
            return false;
    }
    return true;
}

static bool take_prefix(struct span *text, const char *prefix) {
    size_t n = strlen(prefix);
    if (text->n < n || memcmp(text->p, prefix, n) != 0)
        return false;
    *text = span_of(text->p + n, text->n - n);
    return true;
}

bool resource_project_is_valid(struct span project) {
    return project.n > 0 && project.n <= PROJECT_BYTES_MAX && is_alphanumeric_or(project, "-_.:~+");
}

static bool id_is_valid(struct span id) {
    return id.n >= ID_BYTES_MIN && is_letter(id.p[0]) && is_alphanumeric_or(id, "-_.~+%") &&
           !take_prefix(&id, "goog");
}

static const char *scope(struct span project, struct span id, struct span root,
                         struct scoped_name *ret) {
    if (!resource_project_is_valid(project))
        return "the project must consist of 1 to 100 letters, digits and -_.:~+";
    struct buf out = {.p = ret->bytes, .cap = sizeof ret->bytes, .max = sizeof ret->bytes};
    if (!scope_name(span_equal(project, root) ? span_str("/") : project, id, &out))
        return "the project and the id together must be at most 252 characters";
    ret->n = out.n;
    return NULL;
}

const char *resource_parse(struct span text, enum resource_kind kind, struct span root,
                           struct scoped_name *ret) {
    const uint8_t *slash = take_prefix(&text, "projects/") ? memchr(text.p, '/', text.n) : NULL;
    if (slash == NULL)
        return kinds[kind].form;
    struct span project = span_of(text.p, (size_t)(slash - text.p));
    struct span id = span_of(slash, text.n - project.n);
    if (!take_prefix(&id, kinds[kind].collection))
        return kinds[kind].form;
    if (!id_is_valid(id))
        return "the id must consist of 3 to 255 letters, digits and -_.~+%, and begin with a letter "
               "but not with goog";
    return scope(project, id, root, ret);
}

const char *resource_parse_project(struct span text, struct span root,
                                   struct scoped_name *ret_prefix) {
    if (!take_prefix(&text, "projects/"))
        return "it must have the form projects/PROJECT";
    return scope(text, span_str(""), root, ret_prefix);
}

struct span resource_project(struct span scoped, struct span root) {
    struct span vhost, id;
    scope_split(scoped, &vhost, &id);
    return span_equal_str(vhost, "/") ? root : vhost;
}

struct span resource_id(struct span scoped) {
    struct span vhost, id;
    scope_split(scoped, &vhost, &id);
    return id;
}

void resource_format(struct span scoped, enum resource_kind kind, struct span root,
                     struct buf *out) {
    buf_add_str(out, "projects/");
    buf_add_span(out, resource_project(scoped, root));
    buf_add_str(out, kinds[kind].collection);
    buf_add_span(out, resource_id(scoped));
}

bool resource_is_addressable(struct span scoped, struct span root) {
    struct span vhost, id;
    scope_split(scoped, &vhost, &id);
    return id_is_valid(id) && (span_equal_str(vhost, "/") ||
                               (resource_project_is_valid(vhost) && !span_equal(vhost, root)));
}
