/* The sentences about an incident (health/incidents.h). They are in lower case, have no final period, and quote nothing from messages.
 * Pure functions; any thread. */
#pragma once

#include "health/health.h"

/* An incident with its current figures. Valid until the engine's next operation. */
struct incident_view {
    const struct objective_incident *incident;
    struct span queue;
    struct objectives declared;
    struct death_limit limit;
    bool lacks_successes;
    bool
        lacks_later_success; /* unattended: none has followed the queue's last death within `finish_ms` */
    struct error_facts error;
    uint64_t cause;          /* the key of the leading one, or 0 */
    struct span title;       /* of that cause, with its masks */
    int64_t age_ms;          /* of a late message, or 0 if none remains; or of the silence */
    struct drop_facts drops; /* of an active late incident */
    enum late_reason late_reason;
    uint64_t message_id;      /* the one that runs, blocks or is postponed; or 0 */
    struct scope_text worker; /* with LATE_RUNNING */
    struct schedule_fault schedule;
    bool is_push;
    bool seems_parking_lot;       /* with LATE_NO_WORKER */
    bool has_auto_delete_on_idle; /* the setting of Service Bus */
};

const char *incident_kind_name(enum incident_kind kind);
int incident_kind_parse(struct span name); /* -1 if it is none */
/* Once only an acknowledgement keeps an incident open, it is shown with its first kind. */
enum incident_kind incident_shown_kind(const struct objective_incident *incident);
/* The member of `objectives` that is missed. NULL for a schedule that is broken whatever the objectives. */
const char *incident_objective_name(const struct incident_view *v);
/* The state that such an incident gives its queue. */
enum health_state incident_kind_state(enum incident_kind kind);

/* Appends the figure and the objective. */
void incident_describe(const struct incident_view *v, struct buf *out);
/* Appends what a person should do, with commands in backquotes. */
void incident_describe_next_step(const struct incident_view *v, struct buf *out);
/* Appends the condition that ends it. */
void incident_describe_end(const struct incident_view *v, struct buf *out);

/* Parts of both, which the reason of a verdict has too. */
void describe_lateness(int64_t age_ms, int64_t finish_ms, enum late_reason reason, struct buf *out);
void describe_late_drops(const struct drop_facts *drops, int64_t finish_ms, enum late_reason reason,
                         struct buf *out);
/* With a share above 0, the figure is that of `counts`; otherwise it is `deaths`. */
void describe_deaths(struct death_limit limit, uint64_t deaths, struct finish_counts counts,
                     struct buf *out);
void describe_unattended(uint64_t letters, struct buf *out);
void describe_silence(int64_t age_ms, int64_t success_ms, struct buf *out);
