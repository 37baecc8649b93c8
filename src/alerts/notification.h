/* The life cycle of every notification, of queues and of the server (src/alerts/README.md#life-cycle). A row of kinds.h describes
 * what differs between them. Internal to src/alerts/. Loop thread.
 *
 *     due --enqueued--> sent --its subject has ended--> clearing --clear_ms, and the recovery is enqueued--> resolved
 *      ^-----------------' ^-----------it returns----------'
 *      repeated, updated or lost
 *
 * A struct incident is the durable record of one subject and one receiver. A resolved notification has none. */
#pragma once

#include "alerts/incidents.h"

struct digest_schedule;

/* The context of one pass over the notifications of one watch. */
struct notifier {
    struct watch *watch;
    struct incident_context all;
    int64_t now;
    void (*save)(void *owner, struct watch *w); /* NULL: the owner saves after the pass */
    void *owner;
    /* Only for queues: */
    struct digest_schedule *digests;
    struct stopped_jobs *stopped;
    bool has_queue;
    struct queue_view queue;
};

/* Both return NULL if the queue is gone. A view visits all causes, so the first reuses it until a notification ends. The second reads
 * a new one and samples the deaths, for a document. */
const struct queue_view *notifier_queue(struct notifier *n);
const struct queue_view *notifier_refresh_queue(struct notifier *n);
bool notifier_is_snoozed(const struct notifier *n);

/* `i` is the index of an alert of the watch. `is_due`: it is the first time, or time for a repetition. A kind has one of the first two
 * groups of functions. */
struct notification_kind {
    /* The alert has one condition, whose incident opens with its first notification. */
    struct {
        /* Appends the document and returns the number of things that it reports, or returns 0. */
        size_t (*evaluate)(struct notifier *n, size_t i, bool is_due, struct buf *body);
        uint64_t (*open)(struct notifier *n, size_t i, struct span document); /* returns the id */
        void (*on_sent)(struct notifier *n, size_t i, size_t count);
    } condition;
    /* The alert has several subjects, each with its incident. */
    struct {
        /* Adds the incidents of new subjects. False if there is nothing to send. */
        bool (*open)(struct notifier *n, size_t i);
        bool (*must_send)(struct notifier *n, size_t i, const struct incident *x, bool is_due);
        /* False if it cannot. */
        bool (*write)(struct notifier *n, size_t i, const struct incident *x, struct buf *body);
        /* These may be NULL. The second replaces `open` during a snooze. */
        void (*on_sent)(struct notifier *n, struct incident *x);
        void (*open_snoozed)(struct notifier *n, size_t i);
    } subjects;
    bool (*persists)(struct notifier *n, size_t i, struct incident *x);
    /* NULL, or false: the incident is closed without a recovery. */
    bool (*write_recovery)(struct notifier *n, size_t i, const struct incident *x,
                           struct buf *body);
    /* Only for a kind whose documents have `incident.key`: the document that closes an incident in the format `json`. False if none is
     * needed. */
    bool (*write_closure)(struct notifier *n, const struct incident *x, struct buf *body);
    int64_t clear_ms;
    bool is_prompt;         /* it does not wait for its queue's place in the rotation */
    bool is_reviewed_first; /* nor does its recovery */
    bool is_event;          /* it cannot be written again, so redelivery.h replays it if it dies */
    bool is_approval;       /* it has its own repeat interval, beside that of its alert */
    bool is_pagerduty_only; /* other formats keep no incident */
    bool repeats_on_return; /* its end restarts the repeat interval */
    bool names_subject;     /* in the header `problem` */
    bool resolves_with_recovery; /* PagerDuty's resolution is stored with that document */
    bool outlives_alert;         /* its incident stays open if a restart has removed the receiver */
    bool ignores_clock_reset;    /* which otherwise repeats it */
};

/* Enqueues what is due for alert i. */
void notifications_send(struct notifier *n, const struct notification_kind *kind, size_t i);
/* The same for one subject. */
void notification_send(struct notifier *n, const struct notification_kind *kind, size_t i,
                       struct incident *x);

/* These take the index of an incident, and may remove it. The first then returns true. */
bool notification_review(struct notifier *n, const struct notification_kind *kind, size_t index);
/* Ends it if `next` lacks its alert. Nothing has recovered, so the incident is only closed. Call it before replacing the alerts. */
void notification_retire(struct notifier *n, const struct notification_kind *kind, size_t index,
                         const struct alert_list *next);
