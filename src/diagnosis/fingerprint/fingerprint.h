/* The facts of a failure, and the keys of cause groups. Pure; any thread.
 *
 * A key names the version of the grouping that made it. A failure with a fingerprint has a key of version 1, and any other one of
 * version 3 (cause.h). Stored causes can also have keys that versions 1 and 2 made from an error (engine/admin/cause_upgrade.h). */
#pragma once

#include "model/message.h"

#define FINGERPRINT_MESSAGE_MAX 1024 /* bytes of an error message that are looked at */
#define FINGERPRINT_TITLE_MAX 200    /* bytes of a title, cut at a character boundary */
#define GROUP_KEY_SIZE 20            /* "v1:" + 16 hex digits + NUL */
/* Keys of version 2 are below; of version 1 one in a million is, and is written as one of 2. */
#define GROUP_KEY_V2_END (UINT64_C(1) << 44)
#define GROUP_KEY_V3_END (UINT64_C(1) << 45) /* version 3 has the next range, in the same way */

struct failure_facts {
    struct span queue;
    enum reason reason;
    struct span fingerprint; /* the worker's own, or empty */
    struct span error_class, error, detail;
    struct span masked_detail;            /* set if a mask hides part of the detail */
    const struct redactor *masked_values; /* those of the message, or NULL; they change no key */
    const struct json *frame_rules;       /* the queue's `application_frames`, or NULL */
    struct frame_cache *frame_cache;      /* or NULL; it changes no result */
    struct span handler;                  /* of a parked letter, as "header.NAME=VALUE"; or empty */
    uint64_t candidates;                  /* of an ambiguous letter, as a hash; or 0 */
};

/* The key of the failures in a queue that have this fingerprint. Never 0. */
uint64_t fingerprint_key(struct span queue, struct span fingerprint);

/* "v1:0123456789abcdef", "v2:0123456789a" or "v3:0123456789a", and back. False when text is no such key. A small one may
 * be given in either form. */
void group_key_write(uint64_t key, char out[static GROUP_KEY_SIZE]);
bool group_key_parse(struct span text, uint64_t *ret_key);
