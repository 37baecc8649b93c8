/* Reports the server's own problems to its receivers (src/alerts/README.md#server-alerts). The doctor's checks
 * decide what is a problem. Internal to src/alerts/. Loop thread. */
#pragma once

#include "alerts/paging.h"
#include "alerts/post.h"
#include "doctor/doctor.h"

struct server_alerts;

/* Restores the open incidents. */
struct server_alerts *server_alerts_new(struct service *service, struct alerts_post *post,
                                        const struct alert_routing *routing);
void server_alerts_configure(struct server_alerts *s, const struct alert_routing *routing);
void server_alerts_set_backup_interval(struct server_alerts *s, int64_t interval_ms);
void server_alerts_free(struct server_alerts *s);

/* The receivers and open incidents, as those of a queue with an empty name. */
struct watch *server_alerts_watch(const struct server_alerts *s);
const char *server_alerts_host(const struct server_alerts *s);
struct backup_expectation server_alerts_backup_expectation(const struct server_alerts *s);
/* The start of the open problem of that kind and subject, or 0. */
int64_t server_alerts_problem_since(struct server_alerts *s, enum problem_kind kind,
                                    const char *subject);
/* Runs the checks, and raises the alerts and recoveries that are due. */
void server_alerts_check(struct server_alerts *s, struct server_checks checks, int64_t now);
/* Stores a change of the receivers that fail. Call it in the turn of each delivery, because a stop may precede the next check. */
void server_alerts_save_failing_receivers(struct server_alerts *s);
