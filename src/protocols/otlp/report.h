/* Passes a matched exception to the engine, within the sender's permissions. Loop thread. */
#pragma once

#include "protocols/otlp/export.h"
#include "service/principal.h"

struct otlp_reporter {
    struct service *service;
    const struct principal *principal;
    unsigned calls, denials;
};

/* For struct otlp_sender; `ctx` is a struct otlp_reporter. Fails only if the request should be retried. */
enum err otlp_report(void *ctx, const struct otlp_target *t, const struct otlp_exception *e);
