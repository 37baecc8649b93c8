/* One queue that is looked at: whether an alert of its policy has something to tell, and the text
 * of it. Internal to src/alerts/. Loop thread.
 *
 * Some conditions last (a letter is dead for too long); others are news: what happened since they
 * were last told, up to now but without this very millisecond, which is not over yet. */
#pragma once

#include "alerts/state.h"
#include "alerts/waiting.h"
#include "base/hash_table.h"
#include "engine/queues.h"
#include "health/health.h"
#include "model/policy/alert.h"

/* What an alert of the policy has told. */
struct alert_told {
    int64_t at;          /* 0 = never */
    uint64_t message_id; /* sent then */
    uint64_t opened;     /* the breaker, by then */
    uint64_t lost;       /* the source's total, by then */
    int64_t met_since;   /* of a source's condition; 0 = not met */
    int64_t searched_at; /* for acknowledgements that have ended */
    struct backlog_trend backlog;
    /* Requests for approval have their own schedule, so that they never delay an alert about a failure. */
    int64_t approval_at; /* 0 = never */
    uint64_t approval_message_id;
    size_t approvals; /* the redrives that were waiting then */
};

/* Deaths by a time: a minute of them, one each look. */
#define WATCH_SAMPLES 40
struct deaths_sample {
    int64_t at;
    uint64_t deaths, muted;
};

struct causes;
struct source_status;

/* A parsed list of alerts. */
struct alert_list {
    struct buf text;
    struct alert *items;
    uint64_t receivers[ALERTS_EFFECTIVE_MAX]; /* alert_receiver_id of each */
    size_t count;
    unsigned references;
};

struct alert_list *alert_list_new(struct span text);
void alert_list_unref(struct alert_list *list); /* accepts NULL */
/* The index of the first such alert, or -1. */
int alert_list_find(const struct alert_list *list, enum alert_kind kind, uint64_t receiver);
/* Its first alert of any kind, or NULL. */
const struct alert *alert_list_find_receiver(const struct alert_list *list, uint64_t receiver);

struct watch {
    struct hash_link by_name;           /* first */
    const struct source_status *source; /* during a check; NULL: the queue has none */
    struct span desk_url;               /* for links; empty: there are none */
    uint8_t name[LIMIT_QUEUE_NAME];
    size_t name_bytes;
    struct alert_list *alerts; /* its own and the inherited ones; NULL before watch_set_alerts */
    uint32_t inherited_kinds;  /* a bit for each kind whose alerts are the server's */
    struct alert_told told[ALERTS_EFFECTIVE_MAX];
    struct alert_state state;
    struct deaths_sample samples[WATCH_SAMPLES]; /* a ring */
    size_t sample_count, sample_next;
    struct deaths_sample latest;
    int64_t cause_event_at; /* the latest of engine_cause_events */
    size_t charged_bytes;   /* against memory-max */
};

/* Redrives that stopped by themselves, found once a look when somebody asks. */
struct stopped_jobs {
    bool is_known;
    size_t n;
    uint32_t numbers[LIMIT_JOBS_ACTIVE];
};

struct watch *watch_new(const struct queue_view *q);
void watch_free(struct watch *w);
struct span watch_name(const struct watch *w);
static inline bool watch_inherits(const struct watch *w, enum alert_kind kind) {
    return (w->inherited_kinds >> kind & 1) != 0;
}

/* True if people read alert i in a chat. Any other JSON receiver may be a pager or a program. */
bool watch_tells_chat(const struct watch *w, size_t i);

/* Replaces the alerts, and takes a reference. One that stays keeps its history. A new one reports the causes that appear
 * from `since`, and the openings of the circuit breaker after the first `opened`. */
void watch_set_alerts(struct watch *w, struct alert_list *list, int64_t since, uint64_t opened);

/* Notes what the queue looks like now; before watch_ask. */
void watch_look(struct watch *w, struct deaths_sample sample);
void watch_sample_deaths(struct watch *w, const struct engine *e, const struct queue_view *q,
                         int64_t now);
/* True if alert i, which is about causes, may have causes to announce. Cheap. */
bool watch_has_news(struct watch *w, size_t i, int64_t now);

/* If the condition of alert i holds and a notification `is_due`, appends its document and returns true. Call it in any case, because
 * it tracks the condition. */
bool watch_ask(struct watch *w, struct engine *e, size_t i, const struct queue_view *q,
               struct stopped_jobs *stopped, bool is_due, int64_t now, struct buf *body);
/* If redrives await approval, and one is new or a repetition `is_due`, appends the document and returns their number. Otherwise 0. */
size_t watch_ask_approval(const struct watch *w, struct engine *e, size_t i,
                          const struct queue_view *q, struct stopped_jobs *stopped, bool is_due,
                          int64_t now, struct buf *body);
/* Appends the document of alert i, of the kind ALERT_FAILING or ALERT_UNHEALTHY, for one of its incidents. For a queue that is healthy
 * again, the latter reports the recovery. */
void watch_write_incident(const struct watch *w, struct engine *e, size_t i,
                          const struct queue_view *q, uint64_t incident, int64_t now,
                          struct buf *body);
/* The members of a document that depend on its kind. */
struct alert_verdict {
    struct span summary;
    enum health_state state; /* these two only for a kind that reports its recovery */
    int64_t since;
    struct span incident; /* a JSON object, or empty */
};
/* Appends a document of the kind of `c`. */
void watch_write_verdict(const struct watch *w, struct engine *e, const struct queue_view *q,
                         const struct causes *c, const struct alert_verdict *verdict, int64_t now,
                         struct buf *body);
/* Whether the condition that alert i has reported as this incident still applies. Not for those two kinds, nor for ALERT_OBJECTIVE. */
bool watch_persists(const struct watch *w, struct engine *e, size_t i, const struct queue_view *q,
                    const struct incident *incident, struct stopped_jobs *stopped, int64_t now);
/* Appends a document without causes or figures. */
void watch_write_notice(const char *kind, struct span queue, struct span summary,
                        struct span desk_url, int64_t now, struct buf *body);
/* The same for a test. */
void watch_write_test(struct span queue, enum alert_kind kind, struct span desk_url, int64_t now,
                      struct buf *body);
/* It was told. */
void watch_told(struct watch *w, size_t i, const struct queue_view *q, int64_t now);
