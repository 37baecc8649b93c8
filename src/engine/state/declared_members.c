#include "engine/state/declared_members.h"

#include "base/json_member.h"
#include "engine/state/queue_json.h"
#include "model/policy/defaults.h"
#include "model/policy/push_policy.h"

#include <string.h>

static struct policy with_declared(const struct record_queue *r, unsigned members) {
    struct policy p = r->policy;
    p.declared = (uint8_t)members;
    return policy_own(&p);
}

static unsigned implied_members(const struct record_queue *r) {
    struct json *push = push_policy_parse(r->texts.extensions);
    const bool has_own_rules = push != NULL || r->extras.n > strlen("{}");
    json_free(push);
    return has_own_rules ? MEMBERS_ALL : 0;
}

struct policy declared_policy_get(const struct record_queue *r) {
    struct json *state = json_parse_stored(r->alert_state);
    const struct json *paths = json_get(state, DECLARED_MEMBERS_MEMBER);
    const unsigned members = paths != NULL ? policy_members_read(paths) : implied_members(r);
    json_free(state);
    return with_declared(r, members);
}

void declared_members_set(struct record_queue *r, struct buf *storage) {
    const unsigned declared = policy_own(&r->policy).declared;
    if (declared == declared_policy_get(r).declared)
        return;
    struct json_writer w;
    queue_json_begin_without(r, DECLARED_MEMBERS_MEMBER, &w, storage);
    if (declared != with_declared(r, implied_members(r)).declared) {
        json_name(&w, DECLARED_MEMBERS_MEMBER);
        policy_members_write(declared, &w);
    }
    queue_json_finish(r, &w, storage);
}
