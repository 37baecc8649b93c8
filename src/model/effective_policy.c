#include "model/effective_policy.h"

struct effective_policy effective_policy_default(void) {
    return (struct effective_policy){.ready = {.messages = UNLIMITED, .bytes = UNLIMITED},
                                     .ttl_max_ms = -1,
                                     .returns_max = -1,
                                     .idle_expiry_ms = -1};
}
