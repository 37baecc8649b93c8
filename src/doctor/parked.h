/* The doctor's findings about failed messages that are not listed as dead letters. Any thread. */
#pragma once

#include "doctor/doctor.h"
#include "model/message.h"

/* A queue that is declared to hold dead letters, or has never had a worker. */
struct doctor_parked {
    struct span queue;
    uint64_t count; /* pending messages that are no dead letters */
    bool is_error_queue, has_role;
    const struct message_view *oldest; /* NULL if it was not read */
};

void doctor_check_parked(const struct doctor_parked *p, doctor_found *found, void *ctx);
