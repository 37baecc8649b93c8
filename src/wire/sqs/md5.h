/* MD5, by which SDKs check that a message came as it was sent. Any thread. */
#pragma once

#include "base/bytes.h"

struct md5;

struct md5 *md5_new(void);
void md5_add(struct md5 *m, struct span bytes);
void md5_add_sized(struct md5 *m, struct span bytes); /* their number before them, as 32 bits */
/* In hexadecimal, with a NUL; frees it. */
#define MD5_TEXT 33
void md5_end(struct md5 *m, char ret[static MD5_TEXT]);

void md5_of(struct span bytes, char ret[static MD5_TEXT]);
