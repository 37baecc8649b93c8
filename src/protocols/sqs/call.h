/* One request on its way to its operation, and what operations share. An operation reads the members of `in`, calls
 * verbs of the engine, and says its result to `out`; or it says call_fail, and nothing else counts. It does not know
 * which binding the request came in. Loop thread. */
#pragma once

#include "base/json.h"
#include "engine/backlog.h"
#include "engine/messages.h"
#include "engine/queues.h"
#include "engine/topology.h"
#include "http/server.h"
#include "model/arn.h"
#include "protocols/sqs/answer.h"
#include "protocols/sqs/attempts.h"
#include "protocols/sqs/digests.h"
#include "protocols/sqs/faults.h"
#include "service/principal.h"
#include "service/service.h"

#define SQS_NAMESPACE "http://queue.amazonaws.com/doc/2012-11-05/"

struct operation;
struct access_key;   /* protocols/sqs/settings.h */
struct sqs_settings; /* protocols/sqs/settings.h */

/* The front end of one server. */
struct sqs {
    struct service *service;
    const struct sqs_settings *settings;
    struct http_server *http; /* that it shares with Nixie's own API */
    int64_t started_at;
    struct attempts attempts;
    struct digests *digests;
    uint64_t requests; /* so many came: with the start, their ids */
    /* Memory of the request at work: there is one at a time. */
    struct buf later_body; /* of a reply to one that waited: it may be made meanwhile */
    struct buf form;       /* its parameters, as JSON */
    struct buf message;    /* what is wrong */
    struct buf name;       /* of its queue, decoded */
    struct buf texts;      /* that operations put together */
};

/* The state of a request that takes several loop iterations (comes_again). Zeroed before its first step. */
struct progress {
    struct purge purge;
    struct backlog_update backlog;
    struct list origins; /* StartMessageMoveTask: the messages whose destinations are authorized, */
    uint64_t fence;      /* and the newest dead letter when that check began */
};

struct call {
    struct sqs *sqs;
    struct service *service;
    struct connection *connection;
    const struct request *request;
    const struct operation *operation;
    const struct json *in; /* an object */
    struct json *tree;     /* the same; who waits takes it, and leaves NULL */
    struct answer out;
    int64_t now;
    struct span target; /* X-Amz-Target; p NULL: it comes as a form, and is answered in XML */
    bool is_xml;
    bool waits;       /* something replies later, with call_complete */
    bool comes_again; /* not all was done: the same request is to come in another turn */
    struct progress *progress;
    enum fault fault;
    struct span region;
    const struct access_key *key; /* that signed the request, or NULL; valid until a reload */
    struct principal principal;
    struct queue_view
        queue;    /* that QueueUrl names, for operations that need one; before the next verb */
    bool is_fifo; /* that queue */
    struct span queue_name; /* the same for as long as the call */
};

/* The operation fails; the text is format's, or the fault's own when that is NULL. Returns false, always. */
bool call_fail(struct call *c, enum fault f, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* For a span in a format of "%.*s". */
#define SPAN_ARGS(s) (int)(s).n, (const char *)(s).p
/* The same of what a verb said; true when that is OK. */
bool call_check(struct call *c, enum err e);
/* Completes the reply to a call that is done, whose result began in its body: it is held back until what it says is
 * on disk. */
void call_complete(struct call *c, struct reply *r);
/* Who did it, for the audit. */
struct act call_act(const struct call *c);
/* The name of the user or named token; {NULL, 0} for other principals. */
struct span call_user(const struct call *c);

/* -- members of the request ------------------------------------------------------------------ */

/* Of an object; NULL when it is not there, or null. */
const struct json *member(const struct json *object, const char *name);
/* A text; *ret is empty, and its p NULL, when it is not there. False: it is none, and the call failed. */
bool member_string(struct call *c, const struct json *object, const char *name, struct span *ret);
/* The same of an id that its sender makes up: 1 to 128 letters, digits and punctuation. */
bool member_id(struct call *c, const struct json *object, const char *name, struct span *ret);
/* A text that has to be there, and not be empty. */
bool member_needed(struct call *c, const struct json *object, const char *name, struct span *ret);
/* A list; *ret is NULL when it is not there. False: it is none, and the call failed. */
bool member_list(struct call *c, const struct json *object, const char *name,
                 const struct json **ret);
/* The same of names and their values. */
bool member_map(struct call *c, const struct json *object, const char *name,
                const struct json **ret);
/* A whole number, as such or as a text, within the limits; `otherwise` when it is not there. False: the call failed
 * with AWS's words, and `reason`. */
bool member_number(struct call *c, const struct json *object, const char *name, int64_t low,
                   int64_t high, int64_t otherwise, const char *reason, int64_t *ret);
/* A whole number in a value. */
bool value_whole(const struct json *v, int64_t *ret);
/* 1 for "true" and 0 for "false", in letters of any case; -1 for what is neither. */
int value_truth(struct span text);
/* Whether a list of names has that one, or "All". */
bool names_ask_for(const struct json *names, const char *name);

/* To other protocols it is an ordered queue that goes in batches. */
bool queue_is_fifo(const struct queue_view *q);

/* -- names -------------------------------------------------------------------------------------- */

#define SQS_NAME_MAX 80
/* 1 to 80 letters, digits, hyphens and underscores: of a queue that is made here, a label, an entry of a batch. */
bool name_is_plain(struct span name);

/* The name in a queue's URL, in its path, or alone; decoded into `memory`. False: there is none. */
bool queue_of_url(struct span url, struct buf *memory);
/* Appends the URL by which the client finds the queue. */
void put_queue_url(const struct call *c, struct span name, struct buf *out);
void put_arn(const struct call *c, struct span name, struct buf *out);
