/* `nixie restore --replace` from a copy of a data directory. Its files are restored unchanged, so that the release that wrote them can
 * still open them. One thread. */
#pragma once

#include "app/staging.h"

/* Its lock file tells it from an unfinished backup, whose log may lack its end. */
bool is_data_directory(int dir);
/* `dir` is the descriptor of `path`. Returns false after an error message. */
bool restore_copy(int dir, const char *path, struct staging *to) MUST_CHECK;
