/* Parts that the readers of polled brokers share. One thread at a time. */
#pragma once

#include "sources/connector.h"

/* The latest problem that did not stop the reader. */
struct reader_warning {
    char text[SOURCE_TEXT_MAX];
    int64_t ends_at;
};

/* Shows the context's last error for a minute, as a problem of `subject`. */
void reader_warn(struct reader_warning *w, const struct source_context *context,
                 const char *subject);
/* Copies the warning into the progress. False if there is no current one. */
bool reader_warning_show(const struct reader_warning *w, struct source_progress *progress);

static inline size_t *demand_for(struct source_demand *demand, bool is_live) {
    return is_live ? &demand->live : &demand->dead;
}
