/* Validates settings against the machine: its addresses, the data directory and the clock. Changes nothing,
 * so it can run beside a server. Each function returns false with a message in `t`. Any thread. */
#pragma once

#include "app/config.h"

struct tls_context;

/* The next start would succeed, and would accept messages. */
bool preflight_check(const struct config *c, const struct fronts *fronts, struct trouble *t);
/* The certificate is valid now. `tls` may be NULL. */
bool preflight_certificate(const struct config *c, const struct tls_context *tls,
                           struct trouble *t);
/* data-max-bytes is large enough, if the log is still to be created. An existing log is always opened, so
 * that its messages can be consumed. */
bool preflight_new_log(const struct config *c, struct trouble *t);
/* With require-data, the data directory holds data or was initialized. */
bool preflight_required_data(const struct config *c, struct trouble *t);
/* Call it once the log exists. It ends the permission for a first start. */
void preflight_mark_data_used(const struct config *c);
/* payload-max fits into the log's largest frame. */
bool preflight_payload(const struct config *c, size_t frame_bytes_max, struct trouble *t);

/* Logs a warning for each setting that works but is probably a mistake. */
void preflight_warn(const struct config *c);
