#include "model/access.h"

#include "base/glob.h"
#include "base/limits.h"

static const char *const role_names[ROLE_COUNT] = {
    [ROLE_MONITOR] = "monitor", [ROLE_READ] = "read",       [ROLE_PRODUCE] = "produce",
    [ROLE_CONSUME] = "consume", [ROLE_OPERATE] = "operate", [ROLE_ADMIN] = "admin",
    [ROLE_REPORT] = "report",   [ROLE_TRACK] = "track",
};

const char *role_name(enum role role) {
    return role_names[role];
}

int role_parse(struct span name) {
    for (int role = 0; role < ROLE_COUNT; role++)
        if (span_equal_str(name, role_names[role]))
            return role;
    return -1;
}

unsigned action_roles(enum action action) {
    enum {
        MONITOR = 1 << ROLE_MONITOR,
        READ = 1 << ROLE_READ,
        PRODUCE = 1 << ROLE_PRODUCE,
        CONSUME = 1 << ROLE_CONSUME,
        OPERATE = 1 << ROLE_OPERATE,
        ADMIN = 1 << ROLE_ADMIN,
        REPORT = 1 << ROLE_REPORT,
        TRACK = 1 << ROLE_TRACK,
    };
    static const unsigned roles[] = {
        [ACTION_INSPECT] = ROLES_ALL & ~(unsigned)(REPORT | TRACK),
        [ACTION_MONITOR] = MONITOR | READ | OPERATE | ADMIN,
        [ACTION_READ] = READ | OPERATE | ADMIN,
        [ACTION_TRACK] = TRACK | READ | OPERATE | ADMIN,
        [ACTION_CANCEL] = TRACK | OPERATE | ADMIN,
        [ACTION_FOLLOW] = TRACK,
        [ACTION_PRODUCE] = PRODUCE | ADMIN,
        [ACTION_CONSUME] = CONSUME | ADMIN,
        [ACTION_REPORT] = REPORT | CONSUME | ADMIN,
        [ACTION_DECLARE] = PRODUCE | CONSUME | ADMIN,
        [ACTION_DIVERT] = PRODUCE | CONSUME | ADMIN,
        [ACTION_DIVERT_TO] = PRODUCE | CONSUME | ADMIN,
        [ACTION_ROUTE_TO] = CONSUME | OPERATE | ADMIN,
        [ACTION_OPERATE] = OPERATE | ADMIN,
        [ACTION_CONFIGURE] = ADMIN,
        [ACTION_ADMINISTER] = ADMIN,
    };
    return roles[action];
}

struct span action_roles_text(enum action action, char storage[ROLES_TEXT_SIZE]) {
    struct buf roles = {.p = (uint8_t *)storage, .cap = ROLES_TEXT_SIZE, .max = ROLES_TEXT_SIZE};
    for (enum role role = 0; role < ROLE_COUNT; role++) {
        const unsigned rest = action_roles(action) >> role;
        if (rest & 1) {
            buf_add_str(&roles, roles.n == 0 ? "" : rest == 1 ? " or " : ", ");
            buf_add_str(&roles, role_name(role));
        }
    }
    return buf_span(&roles);
}

bool queue_patterns_next(struct span *rest, struct span *ret_pattern) {
    const uint8_t *end = rest->n > 0 ? memchr(rest->p, '\0', rest->n) : NULL;
    if (end == NULL)
        return false;
    *ret_pattern = span_of(rest->p, (size_t)(end - rest->p));
    *rest = span_of(end + 1, rest->n - ret_pattern->n - 1);
    return true;
}

bool queue_patterns_match(struct span patterns, struct span name) {
    if (patterns.n == 0)
        return true;
    for (struct span pattern; name.n > 0 && queue_patterns_next(&patterns, &pattern);)
        if (glob_match(pattern, name))
            return true;
    return false;
}

bool token_name_is_valid(struct span name) {
    for (size_t i = 0; i < name.n; i++) {
        uint8_t c = name.p[i];
        bool is_alphanumeric =
            (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
        if (!is_alphanumeric && (i == 0 || c == '\0' || strchr("._-@", c) == NULL))
            return false;
    }
    return name.n > 0 && name.n <= LIMIT_TOKEN_NAME;
}
