/* A queue's alerts in the API. */
#pragma once

#include "base/json.h"

struct inherited_alerts {
    struct span text;       /* alerts_inherited_by */
    bool sends_all_to_chat; /* alerts_go_to_chat */
};

/* Writes the members `default_alerts` and `server_receivers`, without URLs or secrets; nothing if the text is empty. */
void view_inherited_alerts(const struct inherited_alerts *alerts, struct json_writer *w);
