/* The doctor's findings about what the server refuses: clients at its limits, and a reload of its settings. Loop thread. */
#pragma once

#include "doctor/doctor.h"

struct loop;

/* `reload_error` is that of struct server_alerting. */
void refusal_findings(const struct loop *loop, const char *reload_error, doctor_found *found,
                      void *ctx);
