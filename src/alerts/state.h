/* The part of a queue's alerting that survives a restart and a failover: its snooze, its open incidents with their
 * evidence, and the progress of its announcements. The queue's record stores it as JSON. Internal to src/alerts/. Loop thread. */
#pragma once

#include "base/json.h"
#include "health/incidents.h"
#include "model/policy/alert.h"

struct engine;

#define ALERT_CAUSES_SHOWN 10

/* Hashes of error titles without their values. The unused ones are 0. */
struct error_set {
    uint64_t hashes[ALERT_CAUSES_SHOWN];
};

/* A part of an incident. Parts in the same or other queues may have the same id, and the last one resolves it. */
struct incident {
    uint64_t id;       /* the deduplication key; not 0 */
    uint64_t receiver; /* alert_receiver_id */
    enum alert_kind kind;
    bool is_approval; /* of ALERT_REDRIVE_STOPPED: it is about redrives that await approval */
    /* It covers the causes that appeared in this interval, which ends with its latest trigger. */
    int64_t since, until;
    /* ALERT_FAILING has a part for each cause, and ALERT_UNHEALTHY for each error. Its `until` is 0 before the first trigger. */
    uint64_t cause;
    /* ALERT_OBJECTIVE has a part for each page of health/incidents.h, whose id is its `cause`. This is the last of the page's incidents
     * that it has reported. In a part of ALERT_UNHEALTHY, it is the incident that has the same harm, or 0. */
    uint64_t objective_id;
    enum incident_kind objective_kind; /* of ALERT_OBJECTIVE */
    bool
        is_recurrence; /* of ALERT_UNHEALTHY: it exists only for that incident, and while that is active */
    bool
        is_one_message; /* of ALERT_UNHEALTHY: it has only reported that one message keeps failing */
    bool has_ended;     /* of ALERT_UNHEALTHY: it only awaits the queue's recovery */
    bool
        is_snoozed; /* of ALERT_OBJECTIVE: a snooze has kept it from being reported while it was open */
    bool has_shared_page; /* of a failing source: others had the same id when it opened */
    uint64_t message_id;  /* of the latest trigger, for a kind with several subjects */
    /* Its first review after a start, or TIME_NEVER before that; 0 if its evidence was restored, or its condition has held
     * again. Not durable. */
    int64_t restored_at;
    int64_t clear_since; /* when its condition ended; 0: it has not. Not durable */
    /* Alerts about these errors may join it until then. Durable only with a `cause`. */
    struct error_set errors;
    int64_t joinable_until;
    int64_t paged_at; /* of ALERT_OBJECTIVE. Not durable: 0 after a restart */
};

/* An alert has announced the causes that appeared or regressed, or the acknowledgements that ended, before `since`. */
struct alert_cursor {
    uint64_t receiver;
    enum alert_kind kind;
    int64_t since; /* 0: unused */
};

/* Zeros are an empty state. */
struct alert_state {
    int64_t snoozed_until; /* 0: no snooze */
    struct incident *incidents;
    size_t count;
    struct alert_cursor cursors[ALERTS_EFFECTIVE_MAX]; /* by the index of the alert */
    bool is_changed;                                   /* since it was last saved */
    /* Of the queue's health (engine/health_snapshot.h): */
    int64_t snapshot_at;
    uint64_t verdict; /* a hash of the one that was last saved */
    bool must_resume;
};

/* Ignores what it does not understand. */
void alert_state_read(struct span json, struct alert_state *ret);
/* Gives the engine the evidence in the same JSON. Only at the server's start. */
void alert_state_restore_health(struct alert_state *s, struct span json, struct engine *e,
                                struct span queue);
void alert_state_release(struct alert_state *s);
/* Stores a changed state. While the disk is full, it stays changed. */
void alert_state_save(struct alert_state *s, struct engine *e, int64_t now, struct span queue);

void alert_state_snooze(struct alert_state *s, int64_t until);
/* The result is valid until the next addition or removal. */
struct incident *alert_state_add(struct alert_state *s, struct incident incident);
void alert_state_remove(struct alert_state *s, size_t index);
const struct incident *alert_state_find(const struct alert_state *s, uint64_t id); /* or NULL */

/* The JSON members that a queue's incidents and the server's both store. The other fields of the result are zero. */
struct incident incident_read_common(const struct json *object);
void incident_write_common(const struct incident *incident, struct json_writer *w);

/* The id of an incident as its receiver knows it. */
struct incident_key {
    char text[sizeof "nixie-0123456789abcdef"];
};
struct incident_key incident_key_of(uint64_t id);
uint64_t incident_key_parse(struct span text); /* 0 if it is no key */
/* Writes the members `key` and `resolved` of a document's object `incident`. */
void incident_put_key(struct json_writer *w, uint64_t id, bool is_resolved);
/* Writes the member `incident` with only those. */
void incident_put_member(struct json_writer *w, uint64_t id, bool is_resolved);

/* The id of an incident or a receiver as a JSON member of 16 hexadecimal digits. A missing one reads as 0. */
void alert_id_put(struct json_writer *w, const char *name, uint64_t id);
uint64_t alert_id_get(const struct json *object, const char *name);
