/* The doctor's finding about entries of a mask that match nothing. Loop thread. */
#pragma once

#include "doctor/doctor.h"

struct engine;

/* Examines the queue's recent messages. *work_bytes is shared by the queues of one reply; beyond a limit, nothing is examined.
 * After a prefetch miss, the caller must discard the findings. */
void mask_findings(struct engine *e, struct span queue, size_t *work_bytes, doctor_found *found,
                   void *ctx);
