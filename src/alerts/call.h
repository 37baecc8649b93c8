/* The headers and the errors of the HTTP call that delivers an alert. Loop thread. */
#pragma once

#include "model/policy/alert.h"

#define ALERT_ERROR_SIZE 600

struct service;
struct webhook_call;

/* Returns false if the URL is invalid. */
bool alert_call_init(struct webhook_call *call, const struct alert *alert,
                     void (*done)(struct webhook_call *));
/* Signs the call's body, which must be complete. */
void alert_call_add_headers(struct service *s, struct webhook_call *call, const struct alert *alert,
                            uint64_t message_id);
/* Empty after a success. */
const char *alert_call_error_class(const struct webhook_call *call);
/* The error of a failed or cancelled call, with the receiver's own text. */
void alert_call_describe_failure(const struct webhook_call *call,
                                 char ret[static ALERT_ERROR_SIZE]);

/* `status` is 0 without a response. The texts are empty after a success, and contain no secret. */
typedef void alerts_tested(void *ctx, int status, const char *error_class, const char *error);
/* Ends a call that has no message: passes its result to `done`, and releases it. */
void alert_call_finish(struct webhook_call *call, alerts_tested *done, void *ctx);
