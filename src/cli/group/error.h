/* Prints a message's error with a folded stack trace. */
#pragma once

#include "base/json.h"

/* The valid `application_frames` in a server's reply about a queue, or NULL. */
const struct json *error_frame_rules(const struct json *queue);
/* The arguments are the server's replies. Without `queue`, it is unknown which frames are the application's, so none is folded.
 * Returns true if frames were folded. */
bool error_print(const struct json *message, const struct json *queue);
