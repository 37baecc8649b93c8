#include "cli/policy/declared.h"

#include "model/policy/resolve.h"

static bool has_only_built_in_values(const struct json *document) {
    struct buf memory = {.max = SIZE_MAX};
    struct policy_texts texts;
    struct policy policy = policy_from_json(document, &(struct field_errors){0}, &memory, &texts);
    buf_release(&memory);
    policy.declared = 0;
    return policy_own(&policy).declared == 0 && json_get(document, "push") == NULL;
}

/* The server omits an empty list. Returns false if the policy contradicts that, so that no setting is dropped for lack of the list. */
static bool read_declared(const struct json *queue, unsigned *ret) {
    const struct json *paths = json_get(queue, "declared");
    *ret = policy_members_read(paths);
    return paths != NULL || has_only_built_in_values(json_get(queue, "policy"));
}

struct json *declared_policy_of(const struct json *queue) {
    const struct json *policy = json_get(queue, "policy");
    unsigned declared;
    if (policy == NULL)
        return NULL;
    return policy_document_without(policy, read_declared(queue, &declared) ? ~declared : 0);
}

struct policy policy_on_server_of(const struct policy *own, const struct json *queue) {
    const struct policy_defaults defaults =
        policy_defaults_from_json(json_get(queue, "server_defaults"), &(struct field_errors){0});
    return policy_inherit(own, &defaults.values.base);
}

bool declares_other_members(const struct policy *own, const struct json *queue) {
    unsigned declared;
    return read_declared(queue, &declared) && declared != policy_own(own).declared;
}
