/* The state of a cause, as lists show it. */
#pragma once

#include "cli/remote.h"

/* The end of its acknowledgement, which may have passed; or 0. */
int64_t group_acknowledged_until(const struct json *group);
/* `group` is from the newest reply of `r`. Its member `state` stays "acknowledged" after the
 * acknowledgement has ended; the result is then "ack ended". */
struct span group_state_text(const struct remote *r, const struct json *group);
