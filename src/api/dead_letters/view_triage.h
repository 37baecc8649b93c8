/* Causes and entries of the audit as the API shows them, alone, in lists and as events. Loop thread. */
#pragma once

#include "base/json.h"
#include "engine/dead_letters/letters.h"

void view_group(const struct group_view *g, struct json_writer *w);            /* groups.c */
void view_audit_entry(const struct audit_entry *entry, struct json_writer *w); /* audit.c */
