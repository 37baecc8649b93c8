#include "sources/polling.h"

#include "base/clock.h"

#include <stdio.h>

#define WARNING_MS 60000

void reader_warn(struct reader_warning *w, const struct source_context *context,
                 const char *subject) {
    snprintf(w->text, sizeof w->text, "%.80s: %.420s", subject, context->error);
    w->ends_at = clock_awake_ms() + WARNING_MS;
}

bool reader_warning_show(const struct reader_warning *w, struct source_progress *progress) {
    bool is_current = clock_awake_ms() < w->ends_at;
    if (is_current)
        memcpy(progress->warning, w->text, sizeof progress->warning);
    return is_current;
}
