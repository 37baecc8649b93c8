#include "model/policy/effective_policy.h"

void effective_policy_reset(struct effective_policy *p) {
    *p = (struct effective_policy){.base = p->base,
                                   .texts = p->texts,
                                   .defaults = p->defaults,
                                   .is_push = p->is_push,
                                   .is_external = p->is_external,
                                   .ready = {.messages = UNLIMITED, .bytes = UNLIMITED},
                                   .ttl_max_ms = -1,
                                   .returns_max = -1,
                                   .idle_expiry_ms = -1,
                                   .keep_sent_ms = KEEP_SENT_SECONDS_DEFAULT * INT64_C(1000)};
}

void effective_policy_expire_if_empty(struct effective_policy *p, int64_t idle_ms,
                                      enum policy_origin origin) {
    if (idle_ms == 0 || p->idle_expiry_ms >= 0)
        return;
    p->idle_expiry_ms = idle_ms;
    p->expires_only_if_empty = true;
    p->origins[COMPILED_IDLE_EXPIRY] = (uint8_t)origin;
}
