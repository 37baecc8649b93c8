/* What came of an import from another broker: how much was made, and what could not be carried over. One thread. */
#pragma once

#include "base/json.h"
#include "cli/options.h"

#define OPTION_STRICT(flag_)                                                                       \
    {                                                                                              \
        .name = "strict", .flag = (flag_),                                                         \
        .help = "exit with status 1 if any item could not be imported"                             \
    }

/* The report is {"dry_run": false, SECTION: {"made": 1, "changed": 0, "there": 2}, "not_carried": [{"what": "", "why":
 * ""}], "not_carried_count": 1}; `sections` are those to show, ended by NULL. Returns the exit code. */
int carried_print(const struct cli *cli, const struct json *report, const char *const *sections,
                  bool is_strict);
