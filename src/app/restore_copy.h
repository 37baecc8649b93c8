/* `nixie restore --replace` from a copy of a data directory. The release that wrote the copy can still open the result
 * (src/backup/README.md#replacing-a-data-directory). One thread. */
#pragma once

#include "app/check.h"
#include "app/staging.h"

/* Its lock file tells it from an unfinished backup, whose log may lack its end. */
bool is_data_directory(int dir);
/* `dir` is the descriptor of `path`. Returns CHECK_UNUSABLE after an error message. */
enum check_result restore_copy(int dir, const char *path, struct staging *to) MUST_CHECK;
/* Attaches the engine that has replayed a restored copy, and starts a new generation. The caller writes the appended records. */
void fork_restored_copy(struct engine *engine, struct log *log);
