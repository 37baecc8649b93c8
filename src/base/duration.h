/* Durations for people. setting_duration (setting.h) reads the same form. Pure; any thread. */
#pragma once

#include "base/bytes.h"

/* Appends a duration of at least 0 in two units at most: 350ms, 2.5s, 12s, 5m02s, 3h12m, 12d04h. */
void text_add_duration(int64_t ms, struct buf *out);
