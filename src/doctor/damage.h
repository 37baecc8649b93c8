/* The doctor's check for damage on the disk. Pure; any thread. */
#pragma once

#include "doctor/doctor.h"

/* `messages` are set aside; `records` are the known damaged places in the log. */
void doctor_check_damage(uint64_t messages, uint64_t records, doctor_found *found, void *ctx);
