/* Authorizes sending dead letters again. The request need not name the destination: a letter that came
 * from another queue returns there. The caller needs access to each destination, and unless it may
 * consume the letter anyway, the destination must mask everything that is masked now.
 *
 * The functions return false when the reply is set or the call comes again. Loop thread. */
#pragma once

#include "engine/letters.h"
#include "engine/messages.h"

struct call;

/* The progress of call_require_job, which its connection keeps while the call comes again. */
struct redrive_check {
    bool has_begun;
    struct list letters; /* includes those in flight, which can be returned and then selected */
};

/* For a replay or an edit of the message of the path. */
bool call_require_resend(struct call *c, struct span topic) MUST_CHECK;
/* For a new job of any kind. Lowers a redrive's fence to the letters that were checked. */
bool call_require_job(struct call *c, struct job_new *job) MUST_CHECK;
