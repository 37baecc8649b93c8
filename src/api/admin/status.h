/* The HTTP endpoints in which a node of a cluster describes itself, whatever its role. They need no leader, no
 * Kafka and no engine. Loop thread. */
#pragma once

#include "net/conn.h"

struct reply;
struct request;
struct service;
struct status;

/* Answers 503 in the format of another protocol on the API port. Returns false if the request is not of that protocol. */
typedef bool status_unavailable(const struct request *request, struct reply *reply);

struct status *status_new(struct service *service, status_unavailable *reply_unavailable);
void status_free(struct status *s); /* after the listeners that use it; accepts NULL */

/* The host names that requests may use (http/origin.h). Borrowed. */
void status_set_names(struct status *s, const char *names);

/* For the listener of --status-http. */
struct listener_config status_endpoints(struct status *s, struct tls_context *tls);
/* For clients of the API port while no leader can be reached: answers /doctor, and 503 to everything else. */
struct listener_config status_without_leader(struct status *s, struct tls_context *tls);
