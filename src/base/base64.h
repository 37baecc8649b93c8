/* Base64 in users' messages and in tokens. The strict form is in base/json.h. Pure functions; any thread. */
#pragma once

#include "base/json.h"

/* Like base64_decode, but ignores CR and LF, which the encoders of Ruby, Python and MIME insert. */
enum err base64_decode_lines(struct span text, struct buf *out) MUST_CHECK;
/* Appends the form for URLs, without padding. */
void base64_encode_url(struct span bytes, struct buf *out);
