/* The fingerprint of a failure: which cause group a dead letter belongs to. Pure; any thread. It is
 * made at each death of a message, so it is linear in what it looks at and allocates nothing.
 *
 * The key is made of, in this order of preference:
 *   1. the queue and the fingerprint that the worker gave;
 *   2. queue, reason, error class and the top frames of the detail, when it holds a stack trace;
 *   3. queue, reason, error class and the normalised message: numbers, ids (hex, UUID), quoted
 *      values, addresses (IP, e-mail, URL, path, pointer) and times folded to placeholders.
 * How it is made is part of the key ("v1", "v2"): keys of one version never change, so links and
 * notes live on. A better way gets a new version beside it.
 *
 * Version 2 folds more of a message: what stands in quotes of other languages than English, names of
 * Kubernetes' pods, and random identifiers behind a prefix (cus_NffrFeUfNV2Hib). Where there is
 * nothing of the kind in a message, the key of version 1 is its key.
 *
 * New groups use version 3 (cause.h). Versions 1 and 2 still find the groups that were made with them. */
#pragma once

#include "model/message.h"

#define FINGERPRINT_FRAMES 5         /* of a stack trace, from the top (where it broke) */
#define FINGERPRINT_MESSAGE_MAX 1024 /* bytes of an error message that are looked at */
#define FINGERPRINT_NORMAL_MAX 512   /* bytes of a normalised message */
#define FINGERPRINT_DETAIL_MAX 8192  /* bytes of a detail that are looked at: half at each end */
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
    bool is_counted;                      /* by an earlier release, in a group of its version */
};

/* The 64 bits of the key. Never 0. */
uint64_t fingerprint_v1(const struct failure_facts *f);
uint64_t fingerprint_v2(const struct failure_facts *f);

/* "v1:0123456789abcdef", "v2:0123456789a" or "v3:0123456789a", and back. False when text is no such key. A small one may
 * be given in either form. */
void group_key_write(uint64_t key, char out[static GROUP_KEY_SIZE]);
bool group_key_parse(struct span text, uint64_t *ret_key);

/* -- its parts, for tests -------------------------------------------------------------------- */

/* Appends the normalised message: one line with <n>, <id>, <s>, <addr>, <email>, <url>, <path>,
 * <ptr> and <time> in it. What people wrote stays: words, names that hold digits but for those
 * digits, names of members in JSON, and numbers of at most three digits right after HTTP, status,
 * code, errno, exit, signal. A list of equal placeholders becomes one. */
void message_normalise(struct span message, struct buf *out);
/* The same by version 2. False: there was nothing that only it folds, and the text is that of 1. */
bool message_normalise_v2(struct span message, struct buf *out);
/* Appends the top frames of a stack trace, where it broke first: each a line with function and file
 * name (one may be missing), without folders, line numbers, columns, addresses and generated ids:
 * a new build does not make a new cause. Appends nothing when there is no stack trace in it.
 * Knows the traces of Python, Java and Kotlin, JavaScript, Go, Ruby, PHP, .NET and Rust. Of an
 * exception with causes the root cause counts: that is what broke. Frames of the runtime itself
 * (node:internal, java.base, the standard library; not installed packages) are passed over when
 * others are there. */
void detail_frames(struct span detail, struct buf *out);
