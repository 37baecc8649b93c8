/* The doctor's facts and checks that read a few of a queue's messages. Loop thread. */
#pragma once

#include "doctor/live/round.h"
#include "model/policy/queue_role.h"

/* The keys of its newest letters. False: there was too much to read. */
bool round_look_at_keys(struct doctor_round *d, struct span name);
/* Frameworks send what failed to an error queue, with headers that say why: it wants no worker. */
bool round_keeps_failures(struct doctor_round *d, struct span name);
void round_check_parked_messages(struct doctor_round *d, struct span name,
                                 struct role_verdict role);
void round_check_unordered_keys(struct doctor_round *d, struct span name);
