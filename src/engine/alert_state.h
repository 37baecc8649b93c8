/* The engine's support for alerts. Loop thread. */
#pragma once

#include "engine/engine.h"

struct policy;

/* Creates the queue that stores alerts, unless it exists. It may use the disk's reserve, and omits the audit entry if that has no room.
 * ERR_DISK_FULL, ERR_TOO_MANY_QUEUES. */
enum err engine_create_alert_queue(struct engine *e, int64_t now, struct span queue,
                                   const struct policy *policy, const struct act *act) MUST_CHECK;

/* A queue's alert state is a JSON object in which several modules keep members. This sets the members of the object `changes`, removes
 * those that are null there, and keeps all others. ERR_NO_QUEUE, ERR_DISK_FULL. */
enum err engine_change_alert_state(struct engine *e, struct span queue,
                                   struct span changes) MUST_CHECK;
/* The server's own incidents, and the history of a push endpoint. */
#define SERVER_INCIDENTS_MEMBER "server"
#define ENDPOINT_HISTORY_MEMBER "endpoint"
/* The same for one member, which is removed if `value` is empty. */
enum err engine_set_alert_member(struct engine *e, struct span queue, const char *name,
                                 struct span value) MUST_CHECK;

/* 0 seconds is the end of a snooze. A full disk does not prevent a snooze, so the entry is then omitted. */
void engine_audit_snooze(struct engine *e, int64_t now, struct span queue, int64_t seconds,
                         const struct act *act);

/* Grows whenever a cause appears or regresses, or the time of its announcement changes. */
uint64_t engine_cause_event_count(const struct engine *e);
/* Calls f for each cause whose latest such event is at `since` or later, with each queue that owns or stores its letters.
 * f must not change the engine. */
void engine_cause_events(const struct engine *e, int64_t since,
                         void (*f)(void *ctx, struct span queue, int64_t at), void *ctx);

/* A counter of the queue's deaths in muted causes. Only differences within one run of the server are meaningful. */
uint64_t engine_muted_deaths(const struct engine *e, struct span queue);
/* The same for the letters that were parked in it without an origin, which its total of deaths omits. */
uint64_t engine_adopted_letters(const struct engine *e, struct span queue);
/* The time of death of the queue's oldest letter whose cause is not muted, or 0. */
int64_t engine_oldest_unmuted_death(const struct engine *e, struct span queue);

/* True if the data was restored from a backup that is newer than `at`, until `nixie clock release`. */
bool engine_predates_restore(const struct engine *e, int64_t now, int64_t at);
