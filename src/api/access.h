/* Authentication and authorization of API requests. The route table gives each route its action. The
 * handler of an ON_RESOLVED route uses these functions on the queues that it resolves. Loop thread. */
#pragma once

#include "api/front.h"
#include "api/route.h"

/* Checks the origin and the token, single sign-on headers or session cookie, in that order. A public route passes with PRINCIPAL_NONE. False
 * when the reply is set (400, 401, 403). */
bool request_authenticate(const struct api *api, const struct connection *k,
                          const struct request *r, struct reply *reply,
                          struct principal *ret) MUST_CHECK;
void reply_invalid_token(struct reply *reply, bool is_named);

bool call_permits(const struct call *c, enum action action, struct span queue);
/* The patterns of the queues on which the caller may perform the route's action; empty for all queues. */
struct span call_queues(const struct call *c);
/* Copies the names that match such patterns to `ret`, and returns their number. */
size_t permitted_queues(struct span patterns, const struct span *names, size_t count,
                        struct span *ret);
/* False for a job outside the caller's queues, which is then reported as missing. */
bool call_sees_job(struct call *c, uint32_t number);

/* These set a 403 and return false if access is denied. Check before revealing whether a queue exists. */
bool call_require(struct call *c, enum action action, struct span queue) MUST_CHECK;
/* On any queue. The action replaces the route's in call_queues. */
bool call_require_role(struct call *c, enum action action) MUST_CHECK;
bool call_require_route(struct call *c, const struct route *route) MUST_CHECK;
/* For the optional `queue` parameter of a list: passes if it is empty. */
bool call_require_if_named(struct call *c, enum action action, struct span queue) MUST_CHECK;
