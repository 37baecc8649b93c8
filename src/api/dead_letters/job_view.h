/* A job over many dead letters as the API shows it. Any thread. */
#pragma once

#include "base/json.h"
#include "engine/letters.h"

enum job_shown {
    SHOWN_WHOLE,
    SHOWN_LISTED, /* new_since was not counted */
    SHOWN_PLAN,   /* there is no such job */
};
/* The members of an object that has begun. */
void view_job(const struct job_view *j, enum job_shown shown, struct json_writer *w);
/* Only the member `warnings`. */
void view_warnings(const struct job_view *j, struct json_writer *w);
