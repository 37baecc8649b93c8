/* Settings that no longer exist. They keep hidden rows, because the server only warns of an unknown environment variable. Pure. */
#pragma once

#include "service/setting.h"

extern const struct setting removed_rows[];

/* Refuses a value, and names the lines that replace it. The error contains no secret. `text` is NULL for a switch without a value. */
bool removed_setting_check(const struct setting *setting, const char *text, struct trouble *t);
