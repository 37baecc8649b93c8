#include "protocols/pubsub/route.h"

/* The most frequent calls come first. */
static const struct rpc_method *const tables[] = {pubsub_data_methods, pubsub_admin_methods,
                                                  pubsub_seek_methods};
#define TABLES (sizeof tables / sizeof tables[0])

const struct rpc_method *route_grpc(struct span path) {
    for (size_t i = 0; i < TABLES; i++) {
        for (const struct rpc_method *m = tables[i]; m->path != NULL; m++) {
            if (span_equal_str(path, m->path))
                return m;
        }
    }
    return NULL;
}

/* The target has the form "{FIELD=PATTERN}SUFFIX". */
static bool match_target(const char *target, struct span path, struct rest_route *route) {
    const char *pattern = strchr(target, '=') + 1;
    route->field = span_of(target + 1, (size_t)(pattern - target) - 2);
    size_t n = 0;
    for (; *pattern != '}'; pattern++) {
        if (*pattern != '+') {
            if (n == path.n || path.p[n++] != (uint8_t)*pattern)
                return false;
            continue;
        }
        /* A colon starts a custom verb, but may also be part of a project's id. */
        bool ends_at_colon = pattern[1] == '}' && pattern[2] != '/';
        size_t start = n;
        while (n < path.n && path.p[n] != '/' && !(ends_at_colon && path.p[n] == ':'))
            n++;
        if (n == start)
            return false;
    }
    route->name = span_of(path.p, n);
    return span_equal_str(span_of(path.p + n, path.n - n), pattern + 1);
}

bool route_rest(const char *verb, struct span path, struct rest_route *ret_route) {
    for (size_t i = 0; i < TABLES; i++) {
        for (const struct rpc_method *m = tables[i]; m->path != NULL; m++) {
            struct rest_route route = {.method = m};
            if (m->verb != NULL && strcmp(m->verb, verb) == 0 &&
                match_target(m->target, path, &route)) {
                *ret_route = route;
                return true;
            }
        }
    }
    return false;
}

static bool contains(struct span text, const char *part) {
    return text.n > 0 && memmem(text.p, text.n, part, strlen(part)) != NULL;
}

const char *route_unimplemented(struct span path) {
    if (contains(path, "IamPermissions"))
        return "IAM policies grant nothing: access is controlled by Nixie tokens";
    if (contains(path, ".SchemaService/") || contains(path, "/schemas"))
        return "schemas are not implemented";
    return NULL;
}
