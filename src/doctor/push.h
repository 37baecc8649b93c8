/* The doctor's checks for queues that push to a webhook. Any thread. */
#pragma once

#include "doctor/doctor.h"

void doctor_check_push(const struct doctor_queue *q, doctor_found *found, void *ctx);
