/* Base64 in users' messages. The strict form is in base/json.h. Pure functions; any thread. */
#pragma once

#include "base/json.h"

/* Like base64_decode, but ignores CR and LF, which the encoders of Ruby, Python and MIME insert. */
enum err base64_decode_lines(struct span text, struct buf *out) MUST_CHECK;
