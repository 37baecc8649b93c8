/* Causes and entries of the audit as the API shows them, alone, in lists and as events. Loop thread. */
#pragma once

#include "base/json.h"
#include "engine/distinctions.h"
#include "engine/letters.h"

/* groups.c */
void view_group(const struct group_view *g, bool hides_values, struct distinctions *d,
                struct json_writer *w);
void view_audit_entry(const struct audit_entry *entry, struct json_writer *w); /* audit.c */
