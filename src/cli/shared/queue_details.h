/* Prints one queue of the API. One thread. */
#pragma once

#include "base/json.h"
#include "cli/context.h"

/* As out_only, but a table ends with the open incidents. Returns the exit code. */
int queue_details_print(const struct cli *cli, const struct json *queue);
