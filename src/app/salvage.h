/* `nixie log salvage DIR NEW`: recovers the intact part of a damaged log into a new data directory. */
#pragma once

#define SALVAGE_HINT                                                                               \
    "`nixie log repair DIR BACKUP` rewrites the damaged part from a backup; "                      \
    "`nixie log salvage DIR NEW` recovers everything outside the damaged part"

/* Prints the report on standard output and returns the exit status. */
int salvage_run(const char *from, const char *to);
