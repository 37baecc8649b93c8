/* What came of an import from another broker: how much was made, and what could not be carried over. One thread. */
#pragma once

#include "base/json.h"
#include "cli/options.h"

/* The report is {"dry_run": false, SECTION: {"made": 1, "changed": 0, "there": 2}, "not_carried": [{"what": "", "why":
 * ""}], "not_carried_count": 1}; `sections` are those to show, ended by NULL. Returns the exit code, which is
 * CLI_PARTLY if anything was not carried. */
int carried_print(const struct cli *cli, const struct json *report, const char *const *sections);

/* Builds that report for an import that runs in the client. */
struct import_report {
    struct buf text, skipped;
    struct json_writer writer; /* inside the report's object */
    struct json_writer skipped_writer;
    int64_t skipped_count;
};

void import_report_init(struct import_report *r, bool is_dry_run);
void import_report_release(struct import_report *r);
/* Adds an item that was not imported. */
void import_report_skip(struct import_report *r, struct span item, struct span reason);
void import_report_section(struct import_report *r, const char *name, int64_t created,
                           int64_t existing);
/* Completes and prints it. `warnings` is a JSON array, or empty. Returns the exit code. */
int import_report_print(struct import_report *r, const struct cli *cli, const char *const *sections,
                        struct span warnings);
