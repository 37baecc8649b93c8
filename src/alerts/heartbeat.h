/* The setting `heartbeat`: calls a URL every minute while the server can store and deliver a page (src/alerts/README.md#heartbeat).
 * Internal to src/alerts/. Loop thread. */
#pragma once

#include "alerts/call.h"

struct alerts_post;
struct service;
struct heartbeat;

/* `host` is borrowed. */
struct heartbeat *heartbeat_new(struct service *service, struct alerts_post *post,
                                const char *host);
/* `url` is valid or empty, and is copied. `pager` is an alert_receiver_id, or 0. */
void heartbeat_configure(struct heartbeat *h, struct span url, uint64_t pager);
/* Call it after alerts_post_free, which ends its calls. */
void heartbeat_free(struct heartbeat *h);

void heartbeat_turn(struct heartbeat *h, int64_t now);
/* Why the latest call was not recorded, or empty. */
const char *heartbeat_error_class(const struct heartbeat *h);

/* Calls the URL at once, and `done`, unless it is NULL, in a later turn. Returns false if there is no URL. */
bool heartbeat_call(struct heartbeat *h, alerts_tested *done, void *ctx);
