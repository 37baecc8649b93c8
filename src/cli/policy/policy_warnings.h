/* The server's warnings about a change of a queue's policy. */
#pragma once

#include "cli/context.h"

struct json;

/* Prints those in the reply to a PUT or PATCH on standard error. */
void policy_warnings_print(const struct cli *cli, const struct json *reply);
