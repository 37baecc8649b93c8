/* A topic can turn a resent letter into several messages. Its job still counts one letter.
 *
 * F1 The members of a fan-out are the messages that are open in one job and have one `fan_out` number.
 * F2 A member that succeeds or is removed while another remains is not counted. The last one is.
 * F3 A member that becomes a dead letter is counted at once. Applying that record takes the other members out of the job. */
#pragma once

#include "log/record.h"

struct engine_state;
struct slot;

void fan_outs_init(struct engine_state *st);
/* Any member of the letter's fan-out other than the message `except`, which may be 0. NULL if there is none. */
const struct slot *fan_out_member(const struct engine_state *st, const struct letter_image *l,
                                  uint64_t except);
/* False for all but one member of a fan-out. For counting a job's open letters anew. */
bool slot_represents_fan_out(const struct engine_state *st, const struct slot *s);
/* F3. */
void fan_out_close(struct engine_state *st, const struct letter_image *l);
