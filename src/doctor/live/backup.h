/* The doctor's findings about backups. Loop thread. */
#pragma once

#include "doctor/doctor.h"
#include "model/log_identity.h"

struct service;

/* `identity` has the latest reports of the backup followers. */
void backup_findings(const struct service *s, const struct log_identity *identity,
                     struct backup_expectation expected, int64_t now, doctor_found *found,
                     void *ctx);
