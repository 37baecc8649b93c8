/* The doctor's checks of an error queue's mapping and masks. Loop thread. */
#pragma once

#include "doctor/live/round.h"

void round_check_error_queue(struct doctor_round *d, struct span name);
