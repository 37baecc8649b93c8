/* The doctor's findings about a queue's settings that are overridden or ignored. Loop thread. */
#pragma once

#include "doctor/live/round.h"

void round_check_settings(struct doctor_round *d, const struct doctor_queue *q);
