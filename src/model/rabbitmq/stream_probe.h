/* NServiceBus declares this stream to test the broker, and never uses it. The declaration succeeds and stores nothing. The name is
 * reserved in every vhost, so that no message for it is accepted or dropped (src/protocols/README.md#streams). Any thread. */
#pragma once

#include "model/scope.h"

#define STREAM_PROBE_NAME "nsb.v2.verify-stream-flag-enabled"

static inline bool is_stream_probe_name(struct span scoped) {
    struct span vhost, name;
    scope_split(scoped, &vhost, &name);
    return span_equal_str(name, STREAM_PROBE_NAME);
}
