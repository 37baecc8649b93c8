/* A queue's health (health/health.h). Derived from the state and from recent outcomes. Loop thread. */
#pragma once

#include "health/health.h"
#include "health/incident_text.h"

struct engine;

/* A missing or deleted queue is healthy. Cheap unless the queue is unhealthy. Does not invalidate views. */
struct health engine_health(const struct engine *e, int64_t now, struct span queue);
/* The masked title of the verdict's leading cause, or an empty span. Valid until the next change. */
struct span engine_health_error(const struct engine *e, const struct health *h);

/* The same for any cause. */
struct span engine_cause_title(const struct engine *e, uint64_t key);
/* Replaces `out` with a cause's title as an alert quotes it (title_for_page), with the host of its latest failures. It may
 * read a few messages. */
void engine_cause_alert_title(struct engine *e, uint64_t key, struct span title, bool shows_values,
                              struct buf *out);

/* The open incidents of a queue, in the order of their ids. Valid until the next change. */
struct incident_list {
    const struct objective_incident *items;
    size_t count;
    int64_t
        succeeded_at; /* the queue's last success; it may miss those from before the server started */
    bool expects_incident; /* a death that the queue does not tolerate is about to be judged */
};
/* As of the last review. Empty for a missing or deleted queue. */
struct incident_list engine_incidents(const struct engine *e, struct span queue);
/* For one of them. Does not invalidate views. */
struct incident_view engine_incident(struct engine *e, int64_t now, struct span queue,
                                     const struct objective_incident *incident);

/* The time since which its oldest unfinished message has been due, or `now`. */
int64_t engine_oldest_due_at(const struct engine *e, int64_t now, struct span queue);

/* The end of a cause's acknowledgement, which may have passed; or 0. */
int64_t engine_acknowledged_until(const struct engine *e, uint64_t key);
/* True if no worker has ever read the queue, and its name or its first message suggests an undeclared parking lot. It may read that
 * message. */
bool engine_seems_parking_lot(struct engine *e, struct span queue);

/* For a queue with incidents. */
struct error_facts engine_error_facts(const struct engine *e, int64_t now, struct span queue,
                                      struct error_id error);

/* A queue's objectives, and the figures that they are compared with. */
struct objective_view {
    struct objectives declared;
    int64_t oldest_due_ms; /* the time for which its oldest unfinished message has been due */
    struct finish_counts last_hour;
    double excess; /* in messages */
    struct death_limit limit;
    int64_t silent_ms; /* with `success_ms`: since the last success, or the declaration */
    bool misses_finish_time, misses_death_limit, misses_success_time, misses_triage_time;
    bool lacks_successes; /* it only collects letters */
};

/* True if the number of deaths is the figure to show, and not their share. */
static inline bool objective_view_counts_deaths(const struct objective_view *v) {
    return v->limit.is_hourly || v->lacks_successes;
}

/* Zeros for a missing or deleted queue. */
struct objective_view engine_objectives(const struct engine *e, int64_t now, struct span queue);

/* Call it in every loop iteration. Does a bounded amount of work, and returns true when it should be called again at once. */
bool engine_review_health(struct engine *e, int64_t now);
/* Call it before each batch of the log is taken, so that a death and its incident reach the disk together: a batch can leave in the
 * middle of an iteration, before the review. Does a bounded amount of work. */
void engine_store_health(struct engine *e);
