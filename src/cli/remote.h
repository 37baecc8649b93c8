/* The server, as commands see it: one HTTP request at a time over a libcurl handle that keeps its
 * connection. Said once here for all: which server, which token, how long to wait, how much to take,
 * and what a failure is called. Nothing the server sends is trusted to be short. One thread. */
#pragma once

#include "base/json.h"
#include "base/limits.h"
#include "cli/context.h"
#include "model/policy/value_advice.h"

#include <curl/curl.h>

/* A longer reply is refused: a page of 16 MiB of payloads, six times as long when all of it needs
 * escapes, and one more of 128 MiB in base64. */
#define REMOTE_REPLY_MAX ((size_t)288 * 1024 * 1024)
/* No server accepts a larger request body. */
#define REMOTE_BODY_MAX ((size_t)LIMIT_BODY_MOST)

struct remote {
    const struct cli *cli;
    const char *server; /* URL of the server that the newest request went to */
    char *token;        /* replaces cli->token after remote_refresh_token */
    CURL *easy;
    struct curl_slist *headers, *common; /* the last one that all requests have */
    char queue[LIMIT_QUEUE_NAME + 1]; /* that the request is about; "": none, or too long a name */
    struct buf path;
    struct buf body;
    struct buf received;
    struct json *reply; /* of the newest reply, NULL when it is no JSON */
    long status;        /* of the newest reply, 0 when there was none */
    /* Set after remote_begin if a person wrote the body, so that a refused value gets an example in that spelling. */
    enum value_spelling spelling;
    /* Set by the owner: if the queue is missing and no name is similar, the error says how to create it. */
    bool may_name_new_queue;
    bool is_too_long;
    bool repeats_writes; /* set by the owner: each of its requests may safely take effect twice */
    bool is_write;       /* the newest request must not be sent twice */
    bool was_sent;       /* the newest request, at least in part */
    char trouble[CURL_ERROR_SIZE]; /* why there was none */
    CURLcode result;               /* of the newest request, as libcurl names it */
};

void remote_init(struct remote *r, const struct cli *cli);
void remote_release(struct remote *r);

/* Begins a new request: clears the last one and the path and body that the caller then writes
 * (into r->path, r->body). */
void remote_begin(struct remote *r);
/* Adds the header "NAME: " to the request that was begun. */
void remote_header(struct remote *r, const char *name, const char *value);
/* Begins the path "/queues/NAME". */
void remote_begin_queue(struct remote *r, const char *queue);
/* Begins the path "/topics/NAME". */
void remote_begin_topic(struct remote *r, const char *topic);
/* For a request that names its queue elsewhere: when there is none, a name like it is looked for. */
void remote_set_queue(struct remote *r, const char *queue);
/* Appends "?NAME=VALUE" to the path, or "&NAME=VALUE"; nothing when value is NULL. The caller bounds the
 * values: the path holds 32 KiB, and each of their bytes may take three. */
void remote_query(struct remote *r, const char *name, const char *value);
void remote_query_number(struct remote *r, const char *name, int64_t value);

/* Sends what was written and waits; wait_s is how long the server may take on purpose. A body is
 * sent when r->body is not empty, or the method is POST. The outcome is in r->status. With a list of
 * servers, a failed request is repeated on another node if it cannot have changed anything. */
void remote_run(struct remote *r, const char *method, int64_t wait_s);

/* Selects a responding node from a list of servers, waiting out a failover. Returns false if none responds, or
 * if there is only one server. The first request of a process calls it implicitly. */
bool remote_select_server(const struct cli *cli);

/* Whether there is such a queue; `otherwise` when the answer does not tell. */
bool remote_finds_queue(struct remote *r, const char *queue, bool otherwise);

/* remote_run in two parts, for a curl_multi: the handle is r->easy. */
void remote_prepare(struct remote *r, const char *method, int64_t wait_s);
void remote_complete(struct remote *r, CURLcode result);
/* Returns true if the completed attempt (counted from 1) should be repeated, and prepares for that. */
bool remote_fail_over(struct remote *r, const char *method, unsigned attempt);
/* After a 401, rereads the token file. Returns true if it has a new token for the following requests. */
bool remote_refresh_token(struct remote *r);

/* Members of a body; none when text is NULL, v is OPTION_NOT_GIVEN, or is_set false. */
void body_put_text(struct json_writer *w, const char *name, const char *utf8);
void body_put_number(struct json_writer *w, const char *name, int64_t v);
void body_put_flag(struct json_writer *w, const char *name, bool is_set);

/* Members of a reply: a text, empty when there is none; a whole number, or `otherwise`. */
struct span reply_text(const struct json *v, const char *name);
int64_t reply_number(const struct json *v, const char *name, int64_t otherwise);
uint64_t reply_count(const struct json *v, const char *name); /* 0 if it is missing or negative */

/* True if the reply has `"complete": false`, which makes its counts lower bounds. */
bool reply_is_incomplete(const struct json *v);

static inline bool remote_is_success(const struct remote *r) {
    return r->status >= 200 && r->status <= 299;
}

/* Whether the newest request was a write that failed, but may have taken effect. */
bool remote_outcome_is_unknown(const struct remote *r);

/* Appends why it failed, one line, harmless on a terminal. Not after success. */
void remote_explain(const struct remote *r, struct buf *out);
/* The same for a problem object inside a reply (status, title, detail, errors). */
void remote_explain_problem(const struct json *problem, struct buf *out);
/* The exit code that stands for an HTTP status (0: none came). */
int remote_exit_code(long status);

/* -1 after success with a JSON reply. Else says "WHAT: why", and what can be done about it, and returns
 * the exit code. `what` may be NULL. */
int remote_check(const struct remote *r, const char *what);
/* For an empty list: reports a queue that does not exist, and returns the exit code. Otherwise -1, also for NULL. Replaces r->reply. */
int remote_check_queue(struct remote *r, const char *queue);
/* remote_run and remote_check in one, for a request that the server answers at once. */
int remote_call(struct remote *r, const char *method, const char *what);
/* The same; after success the reply is the caller's, to free. */
int remote_take(struct remote *r, const char *method, const char *what, struct json **ret_reply);
