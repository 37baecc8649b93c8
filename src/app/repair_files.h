/* `nixie log repair DIR BACKUP`: rewrites the damaged parts of a data directory's segments from a backup. A server may be
 * running on the directory. */
#pragma once

/* Returns the exit status. */
int repair_files_run(const char *path, const char *backup);
