#include "api/admin/objective_metrics.h"

#define NO_SAMPLE (-1.0)

static double oldest_age(const struct objective_view *v) {
    return (double)v->oldest_due_ms / 1000;
}

static double finish_objective(const struct objective_view *v) {
    return v->declared.finish_ms != 0 ? (double)v->declared.finish_ms / 1000 : NO_SAMPLE;
}

static double dead_share(const struct objective_view *v) {
    const struct finish_counts c = v->last_hour;
    return c.finished > 0 ? (double)c.died / (double)c.finished : NO_SAMPLE;
}

static double dead_share_objective(const struct objective_view *v) {
    return v->declared.has_dead_share ? v->declared.dead_share : NO_SAMPLE;
}

static double dead_last_hour(const struct objective_view *v) {
    return objective_view_counts_deaths(v) ? (double)v->last_hour.died : NO_SAMPLE;
}

static double dead_per_hour_objective(const struct objective_view *v) {
    return v->limit.is_hourly ? v->limit.allowed : NO_SAMPLE;
}

static double silence(const struct objective_view *v) {
    return v->declared.success_ms != 0 ? (double)v->silent_ms / 1000 : NO_SAMPLE;
}

static double success_objective(const struct objective_view *v) {
    return v->declared.success_ms != 0 ? (double)v->declared.success_ms / 1000 : NO_SAMPLE;
}

static double triage_objective(const struct objective_view *v) {
    return v->declared.triage_ms != 0 ? (double)v->declared.triage_ms / 1000 : NO_SAMPLE;
}

static double excess(const struct objective_view *v) {
    return v->limit.is_set ? v->excess : NO_SAMPLE;
}

const struct objective_series OBJECTIVE_SERIES[] = {
    {"nixie_queue_oldest_unfinished_age_seconds", "gauge",
     "Time for which the oldest unfinished message has been due; 0 if there is none.", oldest_age},
    {"nixie_queue_objective_finish_seconds", "gauge",
     "The objective finish_seconds, if the queue has it.", finish_objective},
    {"nixie_queue_dead_share", "gauge",
     "Share of deaths among the messages finished in the last hour and since server start, if any.",
     dead_share},
    {"nixie_queue_objective_dead_share", "gauge", "The objective dead_share, if the queue has it.",
     dead_share_objective},
    {"nixie_queue_dead_excess", "gauge",
     "Deaths beyond the objective dead_share or dead_per_hour, if the queue has one.", excess},
    {"nixie_queue_dead_last_hour", "gauge",
     "Deaths in the last hour and since server start, if dead_per_hour applies or the queue only collects letters.",
     dead_last_hour},
    {"nixie_queue_objective_dead_per_hour", "gauge",
     "The objective dead_per_hour, if it applies to the queue.", dead_per_hour_objective},
    {"nixie_queue_silent_seconds", "gauge",
     "Time since the last success or the declaration of success_seconds, if the queue has that objective.",
     silence},
    {"nixie_queue_objective_success_seconds", "gauge",
     "The objective success_seconds, if the queue has it.", success_objective},
    {"nixie_queue_objective_triage_seconds", "gauge",
     "The objective triage_seconds, if the queue has it.", triage_objective},
    {0},
};
