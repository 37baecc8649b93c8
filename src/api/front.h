/* The inside of the front end, shared by the files of src/api: its state, and one request at work.
 * Loop thread. */
#pragma once

#include "api/api.h"
#include "api/messages/bodies.h"
#include "api/messages/waiters.h"
#include "api/problem.h"
#include "base/hash_table.h"
#include "engine/ambiguous.h"
#include "engine/letters.h"
#include "http/request.h"
#include "http/server.h"
#include "model/log_identity.h"
#include "service/identity.h"
#include "service/principal.h"

struct backup_pins;

/* The latest report of a follower, which may be newer than its stored entry. */
struct follower_progress {
    uint64_t name_hash;
    int64_t at;
};

struct events;
struct outbox_wait;
struct reading;
struct redrive_check;
struct work;

/* What the reply at work lacks (api/parts.h). */
struct parts {
    struct part *first, *last;
    size_t bytes;
    bool are_raw;
    void (*finish)(void *context, struct buf *body); /* parts_finish, or NULL */
    void *finish_context;                            /* owned */
};

struct api {
    struct http_server http; /* first: its listeners' ctx is that of the front end */
    struct service *service;
    int64_t started_at;
    struct import *imports; /* of definitions, at work (definitions.c) */
    unsigned import_count;
    struct events *events;           /* for who watches (events.c) */
    struct work *scans[LIMIT_SCANS]; /* suspended (work.c); NULL = free */
    uint64_t scans_started;
    struct backup_pins *backup_pins;
    struct follower_progress followers[FOLLOWERS_MAX];
    struct hash_table waiters; /* the long polls that have a claim id (messages/waiters.c) */

    /* Memory of the request at work: there is one at a time, from dispatch to its reply, however
     * long that then waits for the disk. */
    struct buf later_body; /* of a reply to one that waited: it may be made meanwhile */
    struct parts parts;    /* that its reply lacks */
    struct buf scratch;    /* its query, decoded */
    struct buf name;       /* its queue, decoded */
    struct buf key;        /* its key, decoded */
    struct buf policy;     /* texts of the policy in it */
    struct span candidates[LETTER_CANDIDATES_MAX]; /* of the letter that it shows */
    struct field_errors errors;
    struct enqueue_body enqueue;
    struct settle_batch settle;
    union {
        struct enqueued enqueued[LIMIT_BATCH];
        enum err results[LIMIT_BATCH];
        enum imported imported[LIMIT_BATCH];
    };
    uint64_t ids[LIMIT_BATCH];
};

/* Of a request, beside those that every server needs: the places in its `headers`. */
enum { HEADER_ACTOR, HEADER_IDEMPOTENCY_KEY, HEADER_NOW, HEADER_LAST_EVENT_ID, HEADER_PROGRESS };

/* One request at work. */
struct call {
    struct api *api;
    struct service *service;
    struct connection *connection;
    const struct request *request;
    struct principal principal;
    struct redrive_check *redrive_check; /* the connection's */
    struct outbox_wait *outbox_wait;     /* the connection's */
    struct buf *credentials;             /* the connection's; a user's principal borrows from it */
    struct reading *reading; /* of its body, when that was large (api/reading.h); else NULL */
    struct json *json;       /* a small body, once call_body has parsed it */
    struct span queue;       /* of the path, decoded */
    uint64_t id;             /* of the path: a message's or a job's */
    struct span
        key; /* of the path: a uid, a cause group's key, or a topic's, vhost's or policy's name; decoded */
    struct span
        lagging_outbox; /* of a uid call: a source that has not caught up, or empty; valid until the next write */
    int64_t now;
    struct reply reply;
    bool is_management; /* api/management/management.h */
    bool is_stateful;   /* the engine was asked: what the reply says must be on disk first */
    bool skips_commit;  /* the reply is only advice: it does not wait for pending writes */
    bool waits;         /* something replies later (call_answer) */
    bool comes_again;   /* nothing was done: the same request is to come in another turn */
    bool is_read;       /* it only shows messages, so it can be repeated if its reply must wait */
    bool needs_memory;  /* nothing was done, because its reply is too large for now */
    bool is_body_taken; /* call_take_body */
};

/* The engine, which is only reached through here. */
struct engine *call_engine(struct call *c);

/* The name for the audit log: a named token's or a person's, else the header Nixie-Actor, else the principal's.
 * False when the reply is set (422): the header is ill-formed or longer than LIMIT_ACTOR. */
bool call_actor(struct call *c, struct span *ret_actor);

/* The request's body as JSON. False when the reply is set: malformed, or missing where it is
 * required. An empty body is NULL where it is not. The call owns it. */
bool call_body(struct call *c, bool is_required, const struct json **ret_json);

/* Transfers the result of call_body to work that outlives the call. The request cannot be postponed afterwards. */
struct json *call_take_body(struct call *c);

/* The same of an enqueue, whose messages it gives: they borrow from the JSON. False when the reply is
 * set; ret_body says even then whether it is a batch. */
bool call_enqueue_body(struct call *c, struct enqueue_body **ret_body);

/* Sets the 422 when there are errors in http->errors (cleared before each handler); true when there
 * are none. */
bool call_is_valid(struct call *c);

/* True when a body was found good; else the reply is set from http->errors: a 422, or the 413 of a
 * payload that is too large. */
bool call_body_is_good(struct call *c, enum body_verdict verdict);

/* parts_message, with the message's holder and the reason why it waits. Of any queue when none is named. */
enum err call_message(struct call *c, struct span queue, uint64_t id, unsigned flags,
                      struct message_view *ret) MUST_CHECK;
/* Replies with a message as it is now. It may have moved on from the queue of the path, to the target
 * of its dead letters. */
void call_show(struct call *c, uint64_t id);
/* Publishes into api->enqueued. The waiting consumers of a full queue are served before it refuses. */
enum err call_publish(struct call *c, const struct publish *p) MUST_CHECK;
/* The members count, ids and duplicates of the reply to a batch. */
void view_batch_members(struct json_writer *w, const struct enqueued *results, size_t count);
/* Replies to what brings so much, and finds no room: 429, or 413 when there never is any. */
void call_refuse_full(struct call *c, uint64_t messages, uint64_t bytes);
/* Replies with the error of a verb on the message of the path; in a wrong state it says in which. */
void call_refuse_verb(struct call *c, enum err e);
/* Parses a filter; NULL when it is ill-formed, with an error on `field` that says where. The caller
 * frees it. */
struct filter *call_filter(struct call *c, struct span text, const char *field,
                           enum filter_scope scope);

/* Answers one request: sets its reply, or makes it a waiter. */
void call_dispatch(struct call *c);
/* The reply to a call that waited; what made it has ended. It is sent when what it says is on disk. */
void call_answer(struct connection *k, struct reply *r);

extern const struct http_handler api_handler; /* self: the struct api */

/* The principal of the session cookie, if the request comes from a page of this server (session.c). */
struct principal session_principal(const struct api *api, const struct request *r);

/* Imports that are not done are left so. */
void definitions_release(struct api *api);
/* Frees what an unusually large request left. */
void api_trim(struct api *api);

/* -- the handlers, one a route --------------------------------------------------------------- */

/* messages.c */
void handle_enqueue(struct call *c);
void handle_list(struct call *c);
void handle_message(struct call *c);
void handle_any_message(struct call *c); /* by its id alone */
void handle_payload(struct call *c);
void handle_attempts(struct call *c);

/* uids.c */
void handle_uid(struct call *c);
void handle_uid_cancel(struct call *c);

/* claims.c */
void handle_claim(struct call *c);

/* settle.c */
void handle_succeed(struct call *c);
void handle_fail(struct call *c);
void handle_release(struct call *c);
void handle_extend(struct call *c);
void handle_settle(struct call *c);
/* For a request whose client has left between two time slices: settles its remaining items. */
void settle_batch_abandon(struct api *api, const struct settle_batch *batch);
void handle_error_report(struct call *c);

/* letter.c: one dead letter */
void handle_replay(struct call *c);
void handle_edit(struct call *c);
void handle_discard(struct call *c);
void handle_cancel(struct call *c);
void handle_hurry(struct call *c);
void handle_hurry_many(struct call *c);
void handle_undiscard(struct call *c);

/* letters.c: finding, taking in */
void handle_dead(struct call *c);
void handle_dead_import(struct call *c);
void handle_export(struct call *c);
void handle_scan(struct call *c);

/* differences.c */
void handle_group_differences(struct call *c);

/* groups.c */
void handle_groups(struct call *c);
void handle_group(struct call *c);
void handle_group_change(struct call *c);
void handle_regroup(struct call *c);

/* jobs.c */
void handle_redrive(struct call *c); /* POST /redrives */
void handle_redrives(struct call *c);
void handle_redrive_read(struct call *c);
void handle_redrive_change(struct call *c);
void handle_discards_post(struct call *c);
void handle_discards(struct call *c);
void handle_discards_read(struct call *c);
void handle_discards_change(struct call *c);
void handle_adopt(struct call *c);
void handle_purge(struct call *c);
void handle_source_return(struct call *c);
/* undo.c */
void handle_discards_undo(struct call *c);
void handle_queue_undiscard(struct call *c);
/* jobs.c */
void handle_cancels(struct call *c);

/* workers.c */
void handle_workers(struct call *c);

/* audit.c */
void handle_audit(struct call *c);

/* stats.c */
void handle_stats(struct call *c);

/* events.c */
void handle_events(struct call *c);

/* doctor.c */
void handle_doctor(struct call *c);
void handle_config(struct call *c);

/* alerts.c */
void handle_receivers_test(struct call *c);

/* clock.c */
void handle_clock(struct call *c);
void handle_clock_release(struct call *c);
void handle_clock_reset(struct call *c);

/* cluster.c */
void handle_cluster(struct call *c);
void handle_cluster_lead(struct call *c);
void handle_cluster_remove(struct call *c);

/* queues.c */
void handle_queue_pause(struct call *c);
void handle_seek(struct call *c);
void handle_queue_resume(struct call *c);
void handle_parked(struct call *c);
void handle_key_park(struct call *c);
void handle_key_unpark(struct call *c);
void handle_queue_ambiguous(struct call *c);
void handle_schedules(struct call *c);
void handle_queue_schedules(struct call *c);
void handle_schedule_pause(struct call *c);
void handle_schedule_resume(struct call *c);
void handle_schedule_run(struct call *c);
void handle_alerts_snooze(struct call *c);
void handle_unseen_dismiss(struct call *c);
void handle_unseen_restore(struct call *c);
void handle_alerts_test(struct call *c);
void handle_classify(struct call *c);
void handle_queues(struct call *c);
void handle_queue(struct call *c);
void handle_queue_effective(struct call *c);
void handle_queue_delete(struct call *c);
void reply_queue(struct call *c, unsigned status);

/* queue_settings.c */
void handle_queue_put(struct call *c);
void handle_queue_patch(struct call *c);

/* policies.c */
void handle_vhosts(struct call *c);
void handle_vhost(struct call *c);
void handle_vhost_put(struct call *c);
void handle_vhost_delete(struct call *c);
void handle_policies(struct call *c);
void handle_policy(struct call *c);
void handle_policy_put(struct call *c);
void handle_policy_delete(struct call *c);

/* definitions.c, definitions_export.c */
void handle_definitions(struct call *c);
void handle_definitions_post(struct call *c);

/* session.c */
void handle_session(struct call *c);
void handle_session_begin(struct call *c);
void handle_session_end(struct call *c);

/* tokens.c */
void handle_token_create(struct call *c);
void handle_tokens(struct call *c);
void handle_token_revoke(struct call *c);

/* info.c */
void handle_root(struct call *c);
void handle_server(struct call *c);
void handle_healthz(struct call *c);
void handle_readyz(struct call *c);
void handle_openapi(struct call *c);

/* metrics.c */
void handle_metrics(struct call *c);
