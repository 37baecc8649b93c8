/* The check before letters are resent, which plans share with the dry runs of replay and edit. Loop thread. */
#pragma once

#include "api/front.h"
#include "sources/runner/request.h"

/* Zeroed if no letter goes to a broker. */
struct send_check {
    struct source_request *request;
    struct source_reply reply;
    bool can_have_duplicates;
    uint64_t possible_duplicates; /* counted by the caller */
    struct buf notes;
};

/* Asks the broker of the queue's source about the destinations. `targets` may be NULL. */
void send_check_begin(struct send_check *check, struct service *s, struct span queue,
                      const struct send_targets *targets);
/* False while the broker is being asked. Then it sets the broker's part of the warnings, which borrows from the check. */
bool send_check_poll(struct send_check *check, struct job_warnings *warnings);
/* The member `topics`. */
void send_check_write(const struct send_check *check, struct json_writer *w);
void send_check_release(struct send_check *check);

/* Answers the dry run of a replay or an edit of this letter, whose destination is in `targets`. `preview` is
 * further members as JSON text, or empty. */
void send_check_reply(struct call *c, const struct message_view *letter,
                      const struct send_targets *targets, struct span preview);
