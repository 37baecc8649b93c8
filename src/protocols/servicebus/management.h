/* The node ENTITY/$management. Loop thread. */
#pragma once

#include "protocols/servicebus/node.h"

extern const struct sb_link_type sb_management_requests, sb_management_replies;

/* -- for the operations ---------------------------------------------------------------------- */

/* An entry of the request's body, or null. */
struct amqp1_value sb_argument(const struct sb_request *r, const char *name);
/* These fail with an error that names the argument. */
bool sb_argument_integer(const struct sb_request *r, const char *name, int64_t min, int64_t *ret,
                         struct sb_error *error) MUST_CHECK;
/* An array or list of 1 to LIMIT_BATCH items. */
bool sb_argument_items(const struct sb_request *r, const char *name, struct amqp1_items *ret,
                       struct sb_error *error) MUST_CHECK;
bool sb_fail_argument(struct sb_error *error, const char *name);

/* Begins a reply body that is a map, with its first key. Returns the mark for amqp1_end. */
size_t sb_reply_begin(struct sb_reply *reply, const char *key);

/* management_messages.c */
bool sb_renew_lock(const struct sb_request *r, struct sb_reply *reply);
bool sb_update_disposition(const struct sb_request *r, struct sb_reply *reply);
bool sb_peek(const struct sb_request *r, struct sb_reply *reply);
bool sb_receive_deferred(const struct sb_request *r, struct sb_reply *reply);
bool sb_schedule(const struct sb_request *r, struct sb_reply *reply);
bool sb_cancel_scheduled(const struct sb_request *r, struct sb_reply *reply);

/* management_rules.c */
bool sb_add_rule(const struct sb_request *r, struct sb_reply *reply);
bool sb_remove_rule(const struct sb_request *r, struct sb_reply *reply);
bool sb_enumerate_rules(const struct sb_request *r, struct sb_reply *reply);

/* management_sessions.c */
bool sb_renew_session_lock(const struct sb_request *r, struct sb_reply *reply);
bool sb_get_session_state(const struct sb_request *r, struct sb_reply *reply);
bool sb_set_session_state(const struct sb_request *r, struct sb_reply *reply);
bool sb_list_sessions(const struct sb_request *r, struct sb_reply *reply);
