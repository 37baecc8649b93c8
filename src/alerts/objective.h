/* Delivers the incidents of health/incidents.h as alerts of the kind ALERT_OBJECTIVE, and decides nothing about them. Internal to
 * src/alerts/. Loop thread. */
#pragma once

#include "alerts/incidents.h"

/* Adds a part to the watch for each page that alert i does not know yet. */
void objective_open_pages(struct watch *w, size_t i, struct incident_context all, int64_t now);
/* The same during a snooze, for the pages about deaths: their letters may outlast both the snooze and the incident. */
void objective_open_snoozed_pages(struct watch *w, size_t i, struct incident_context all,
                                  int64_t now);
/* True if the page is open, and is due or has a further incident to report. */
bool objective_must_send(const struct watch *w, size_t i, const struct engine *e,
                         const struct incident *part, bool is_due);
/* Appends its document. */
void objective_write_page(const struct watch *w, struct engine *e, size_t i,
                          const struct queue_view *q, const struct incident *part, int64_t now,
                          struct buf *body);
void objective_note_sent(const struct watch *w, const struct engine *e, struct incident *part);

enum page_state {
    PAGE_OPEN,
    PAGE_MERGED, /* its incidents continue on an older page */
    PAGE_ENDED,
};
enum page_state objective_page_state(const struct watch *w, const struct engine *e,
                                     const struct incident *part);
/* True if the page has ended during a snooze, and has left dead letters that no other page reports. */
bool objective_was_missed(const struct watch *w, size_t i, struct engine *e,
                          const struct incident *part, int64_t now);
/* Appends its recovery, or else the report of such a page. */
void objective_write_end(const struct watch *w, struct incident_context all, size_t i,
                         const struct queue_view *q, const struct incident *part, bool is_recovery,
                         int64_t now, struct buf *body);
/* Appends the end of a page that has not recovered: it was merged, or its alert or its queue is gone. `q` is then NULL. */
void objective_write_closure(const struct watch *w, struct incident_context all,
                             const struct queue_view *q, const struct incident *part, int64_t now,
                             struct buf *body);
