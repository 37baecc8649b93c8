/* RabbitMQ's management HTTP API under /api/ (docs/protocols/amqp.md#management-api). It has its own routes, authentication and
 * error format, and shares the request handling of the JSON API. Loop thread. */
#pragma once

#include "api/front.h"

bool management_owns(const struct request *r);

/* Accepts Basic credentials besides those of the JSON API. The principal borrows from `storage`. Returns false if the
 * reply is set. */
bool management_authenticate(const struct api *api, const struct connection *k,
                             const struct request *r, struct buf *storage, struct reply *reply,
                             struct principal *ret) MUST_CHECK;
/* Answers an authenticated call. */
void management_dispatch(struct call *c);
/* Rewrites a problem as RabbitMQ's {"error", "reason"}. Other replies are left alone. */
void management_translate_error(struct reply *reply);
