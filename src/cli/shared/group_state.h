/* The state of a cause, as lists show it. */
#pragma once

#include "cli/remote.h"

/* `group` is from the newest reply of `r`. Its member `state` stays "acknowledged" after the
 * acknowledgement has ended; the result is then "ack ended". */
struct span group_state_text(const struct remote *r, const struct json *group);
