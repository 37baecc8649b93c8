/* Collects the facts of one running queue, and runs all of the doctor's checks on it. Loop thread. */
#pragma once

#include "doctor/live/round.h"

void round_check_patient(struct doctor_round *d, const struct patient *p);
