/* The doctor's findings about named tokens that will expire. Loop thread. */
#pragma once

#include "doctor/doctor.h"

struct engine;

/* `now` is the time by which tokens are checked. */
void token_expiry_findings(const struct engine *e, int64_t now, doctor_found *found, void *ctx);
/* The same without tokens that were issued for at most a day, or that are in the first half of their lifetime. */
void token_alert_findings(const struct engine *e, int64_t now, doctor_found *found, void *ctx);
