/* Reading a log into an engine: for the start of a server and for `nixie log check`, which find the
 * same whole or not. */
#pragma once

#include "log/log.h"

struct engine;

/* Opens the log (ret_log: ready to append) or only looks (NULL: changes nothing), and leads the
 * engine's state to its end. Errors as log_open and log_check have them, with *ret_trouble said;
 * ERR_CORRUPT also when frames are whole but something they speak of is missing. *ret_log is the
 * caller's, also then. */
enum err recover(struct engine *e, const struct log_config *config, struct log **ret_log,
                 struct log_findings *ret_findings, struct log_trouble *ret_trouble) MUST_CHECK;
/* The same with a `ret_log`, but starts at the checkpoint if there is a usable one. */
enum err recover_to_serve(struct engine *e, const struct log_config *config, struct log **ret_log,
                          struct log_findings *ret_findings,
                          struct log_trouble *ret_trouble) MUST_CHECK;
