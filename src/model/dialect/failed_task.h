/* What a framework's conventions say about a delivery that did not succeed. Messages are untrusted. Pure; any thread. */
#pragma once

#include "base/bytes.h"

struct failed_task {
    struct buf name;    /* empty if it is no task; the caller releases it */
    int64_t due_at;     /* until then, its worker holds it without running it; or 0 */
    bool is_retry_copy; /* its consumer has republished it as a retry */
    bool is_dramatiq;
    bool is_final; /* the hook of Celery or Dramatiq has said so at the end of the reported trace */
};

/* `headers` is a JSON object or empty, and `payload` may be unread. Fast for other messages than tasks. */
struct failed_task failed_task_read(struct span headers, struct span payload,
                                    struct span reported_trace);
