/* The dry run of a job over many dead letters. */
#pragma once

#include "api/dead_letters/jobs_body.h"
#include "api/front.h"

/* Answers the call with what the job would do, after some turns when there is much to look at. Takes over the body and
 * the JSON that it was read from; the caller releases what is left of the body. */
void job_plan_reply(struct call *c, struct job_body *body);

/* The members `before` and `after` of a preview, masked. Without `content`, only `before`. */
void view_before_and_after(struct engine *e, const struct message_view *letter,
                           const struct edited_content *content, struct json_writer *w);
