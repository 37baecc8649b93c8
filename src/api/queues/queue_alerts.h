/* A queue's alerts in the API. */
#pragma once

#include "base/json.h"

/* Writes the members `default_alerts` and `server_receivers`, without URLs or secrets; nothing if `alerts` is empty. */
void view_inherited_alerts(struct span alerts, bool is_replaceable, struct json_writer *w);
