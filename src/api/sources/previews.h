/* Applies a queue's mask to previews of records that are still in the broker. */
#pragma once

#include "base/json.h"

struct engine;

/* Writes a connector's JSON text, a list of stalls or the reply to a skip, with each `value` masked. */
void previews_write(struct json_writer *w, struct engine *e, struct span queue, struct span text);
