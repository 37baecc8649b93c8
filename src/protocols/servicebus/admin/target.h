/* The resource in the URL of an admin request. Pure functions; any thread. */
#pragma once

#include "protocols/servicebus/address.h"

#define ADMIN_PAGE_DEFAULT 100
#define ADMIN_PAGE_MAX 1000

enum admin_resource {
    ADMIN_NAMESPACE,
    ADMIN_QUEUES,
    ADMIN_TOPICS,
    ADMIN_SUBSCRIPTIONS,
    ADMIN_RULES,
    ADMIN_ENTITY, /* a queue or a topic */
    ADMIN_SUBSCRIPTION,
    ADMIN_RULE,
};

/* Its spans point into itself, so it is not copied. */
struct admin_target {
    enum admin_resource resource;
    struct span path; /* decoded, without outer slashes */
    struct span entity, subscription, rule;
    uint64_t skip, top;
    uint8_t text[SB_PATH_BYTES_MAX];
};

/* The query's api-version, if it has the form YYYY-MM; otherwise empty. */
struct span admin_api_version(struct span query);
/* Both texts are percent-encoded. */
bool admin_target_parse(struct span path, struct span query, struct admin_target *ret,
                        struct sb_error *error) MUST_CHECK;
