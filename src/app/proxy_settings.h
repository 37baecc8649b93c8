/* The settings of the HTTP proxy for outbound requests (outbound/proxy.h). */
#pragma once

#include "outbound/proxy.h"
#include "service/setting.h"

extern const struct setting proxy_rows[];
bool proxy_settings_set(struct proxy *p, int id, const char *text, struct trouble *t);
/* Makes it the process's proxy, and logs a change. */
void proxy_settings_apply(const struct proxy *p);
