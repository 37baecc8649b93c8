/* The input is a request's URL, its body, and a user's text. What is written must be well-formed and read back the same. */
#include "protocols/servicebus/admin/target.h"
#include "wire/atom/description.h"
#include "wire/atom/rule.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { INPUT_BYTES_MAX = 2048 }; /* keeps the output within the reader's limits */

static const struct xml *reparse(struct buf *out, struct arena *arena) {
    struct xml_error error = {0};
    const struct xml *root = xml_parse(buf_span(out), arena, &error);
    assert(root != NULL);
    buf_clear(out);
    return root;
}

static void check_settings(const struct xml *description, enum atom_kind kind, struct buf *out,
                           struct arena *arena) {
    const struct atom_runtime runtime = {.host = span_str("localhost")};
    struct servicebus_settings first, second;
    struct xml_error error = {0};
    if (!atom_description_read(description, kind, &first, &error) ||
        servicebus_settings_check(&first) != NULL)
        return;
    atom_description_add(out, kind, &first, &runtime, NULL);
    bool is_read = atom_description_read(reparse(out, arena), kind, &second, &error);
    assert(is_read && second.max_delivery_count == first.max_delivery_count);
    assert(second.lock_ms == (first.lock_ms + 999) / 1000 * 1000);
    assert(span_equal(second.user_metadata, first.user_metadata));
}

static void check_rule(const struct xml *description, struct buf *out, struct arena *arena) {
    struct routing_rule first, second;
    struct xml_error error = {0};
    if (!atom_rule_read(description, arena, &first, &error))
        return;
    atom_rule_add(out, "RuleDescription", &first);
    bool is_read = atom_rule_read(reparse(out, arena), arena, &second, &error);
    assert(is_read && span_equal(first.name, second.name) &&
           span_equal(first.action, second.action));
}

static void check_url(struct span url) {
    struct admin_target target;
    struct sb_error error;
    const uint8_t *mark = url.n > 0 ? memchr(url.p, '?', url.n) : NULL;
    if (mark == NULL)
        return;
    struct span path = span_of(url.p, (size_t)(mark - url.p)),
                query = span_of(mark + 1, url.n - path.n - 1);
    assert(admin_api_version(query).n <= query.n);
    if (!admin_target_parse(path, query, &target, &error))
        return;
    assert(target.top >= 1 && target.top <= ADMIN_PAGE_MAX);
    assert((target.entity.n > 0) == (target.resource > ADMIN_TOPICS));
    assert((target.rule.n > 0) == (target.resource == ADMIN_RULE));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    const struct span input = span_of(data, size < INPUT_BYTES_MAX ? size : INPUT_BYTES_MAX);
    struct arena arena = {0};
    struct xml_error error = {0};
    struct buf out;
    buf_init(&out, SIZE_MAX);
    check_url(input);
    xml_add_element(&out, "text", input);
    reparse(&out, &arena);
    const struct xml *entry = xml_parse(input, &arena, &error);
    for (enum atom_kind kind = ATOM_QUEUE; kind <= ATOM_RULE; kind++) {
        const struct xml *description = atom_description_find(entry, kind);
        if (description != NULL && kind == ATOM_RULE)
            check_rule(description, &out, &arena);
        else if (description != NULL)
            check_settings(description, kind, &out, &arena);
    }
    buf_release(&out);
    arena_release(&arena);
    return 0;
}
