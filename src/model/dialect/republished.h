/* A message that a client of this server published to an error queue, read with the dialect table (docs/guides/error-queues.md). The
 * message
 * is untrusted. Pure functions; any thread. */
#pragma once

#include "model/dialect/dialect.h"
#include "model/metadata/envelope.h"

#define REDRIVE_MARK_HEADER "nixie-redrive"

/* Texts are empty if they are unknown. They borrow from the struct, which must not be moved, and from the message. */
struct republished {
    /* Symfony Messenger drops the mark on SQS, and deletes a failing message that still has its failure stamp. */
    bool is_symfony;
    struct span error_class, error, detail;
    bool is_failure;        /* a framework or a mapped field says so */
    bool has_mapping;       /* without either, the following members are not set */
    bool names_origin;      /* and not only an error, which a retry may carry too */
    struct span queue;      /* where it failed, within the vhost */
    bool is_queue_inferred; /* from a naming convention, so it needs further evidence */
    bool is_queue_mapped;   /* from a field that the user has named; it may be a topic instead */
    bool is_queue_listed;   /* from the mapping's table */
    struct span handler;
    struct span exchange, routing_key; /* of the original */
    struct redrive_mark mark;          /* all zeros unless the original was redriven */

    struct message_new message;
    struct source_origin origin;
    struct dialect_mapping mapping;
    struct dialect_view view;
    struct buf header_list, reset;
    struct json *parsed_headers; /* once republished_read_deaths has needed them */
};

/* `error_queue` is the queue's name within its vhost, and `error_mapping` its policy member or NULL. */
void republished_init(struct republished *r, struct span error_queue,
                      const struct json *error_mapping, const struct message_new *m);
void republished_release(struct republished *r);
/* True if a known framework has recorded the failure. */
static inline bool republished_has_framework(const struct republished *r) {
    return r->is_failure && r->view.dialect != NULL;
}
/* Unpacks the message's envelope. If that has no deaths, it gets those of the x-death header that the client has sent. */
void republished_read_deaths(struct republished *r, struct envelope *ret);
/* A hash of the application's message, without a framework's retry state. */
uint64_t republished_digest(const struct message_new *m);

/* Makes the error's texts valid UTF-8, and shortens them to their limits and to `bytes_max` together. */
void republished_fit_error(struct republished *r, size_t bytes_max);

/* The message without its failure and retry state, and with the header nixie-redrive. Its `headers` are a JSON object. */
struct dialect_message republished_restore(struct republished *r, struct redrive_mark mark);
