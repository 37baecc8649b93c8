/* The doctor's finding about work that a queue holds back. Any thread. */
#pragma once

#include "doctor/doctor.h"

void doctor_check_slowdown(const struct doctor_queue *q, doctor_found *found, void *ctx);
