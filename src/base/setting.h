/* Values of settings, read alike by server and client, whether a flag, the environment or a file
 * gives them. Pure; any thread. */
#pragma once

#include "base/bytes.h"
#include "base/limits.h"

/* The most of a token: with other headers it has to fit the head of a request. */
#define SETTING_TOKEN_BYTES (LIMIT_HEAD / 8)

/* 1 for true, yes, on and 1; 0 for false, no, off and 0, in any case; -1 for all else. */
int setting_switch(struct span text);

/* The token in a text: without a byte order mark and white space at its ends. Returns what is wrong
 * with it, for a message: "holds a space", or NULL. */
const char *setting_token(struct span text, struct span *ret_token);

/* A duration as filters take it and as we print it: 1w, 12d04h, 1h30m, 5m02s, 2.5s, 350ms; or a number
 * of seconds. ERR_INVALID for all else. */
enum err setting_duration(struct span s, int64_t *ret_ms) MUST_CHECK;

/* A whole number from `low` to `high`. With `units`, also a size such as 1.5G, 10MB or 64 KiB, in powers
 * of 1024. */
bool setting_number(const char *text, bool units, int64_t low, int64_t high, int64_t *ret);
