/* A queue's alerts in the API. */
#pragma once

#include "base/json.h"

/* Writes the member `default_alerts`, without URLs or secrets; nothing if `alerts` is empty. */
void view_default_alerts(struct span alerts, struct json_writer *w);
