/* Delivers the incidents of health/incidents.h as alerts of the kind ALERT_OBJECTIVE, and decides nothing about them. Internal to
 * src/alerts/. Loop thread. */
#pragma once

#include "alerts/incidents.h"

/* Adds a part to the watch for each page that alert i does not know yet. */
void objective_open_pages(struct watch *w, size_t i, struct incident_context all, int64_t now);
/* A part of alert i that has an incident to report, or is due for a repetition or was lost; or NULL. */
struct incident *objective_next_due(struct watch *w, size_t i, struct engine *e, int64_t now);
/* Appends its document. */
void objective_write_page(const struct watch *w, struct engine *e, size_t i,
                          const struct queue_view *q, const struct incident *part, int64_t now,
                          struct buf *body);
void objective_note_sent(struct watch *w, const struct engine *e, struct incident *part,
                         uint64_t message_id, int64_t now);

enum page_state {
    PAGE_OPEN,
    PAGE_MERGED, /* its incidents continue on an older page */
    PAGE_ENDED,
};
enum page_state objective_page_state(const struct watch *w, const struct engine *e,
                                     const struct incident *part);
void objective_write_recovery(const struct watch *w, struct engine *e, size_t i,
                              const struct queue_view *q, const struct incident *part, int64_t now,
                              struct buf *body);
