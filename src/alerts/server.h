/* Reports the server's own problems to the receivers of `alerts-server` (docs/design/outbound.md#server-alerts). The doctor's checks
 * decide what is a problem. Internal to src/alerts/. Loop thread. */
#pragma once

#include "alerts/post.h"

struct server_alerts;

/* Appends the setting as a list of alerts, in which each has the kind `unhealthy`. Adds errors for the members that do not apply, and
 * leaves all other checks to the caller. Any thread. */
void server_alerts_expand(struct span setting, struct buf *out, struct field_errors *errors);

/* Restores the open incidents. The setting has been checked. */
struct server_alerts *server_alerts_new(struct service *service, struct alerts_post *post,
                                        struct span setting);
void server_alerts_configure(struct server_alerts *s, struct span setting);
void server_alerts_free(struct server_alerts *s);

/* The receivers and open incidents, as those of a queue with an empty name. */
const struct watch *server_alerts_watch(const struct server_alerts *s);
/* Runs the checks, and raises the alerts and recoveries that are due. */
void server_alerts_check(struct server_alerts *s, struct server_checks checks, int64_t now);
