/* Actions, roles and named tokens. Pure functions; any thread. */
#pragma once

#include "base/bytes.h"

/* Every operation of every protocol requires one of these. */
enum action {
    ACTION_NONE,       /* always denied, so a table row that omits its action grants nothing */
    ACTION_INSPECT,    /* see a queue's settings and counts */
    ACTION_MONITOR,    /* see metrics, events and cause groups */
    ACTION_READ,       /* see messages, jobs and the audit log */
    ACTION_TRACK,      /* see a message by its uid */
    ACTION_CANCEL,     /* cancel a message by its uid */
    ACTION_FOLLOW,     /* do both after the message has left for another queue */
    ACTION_PRODUCE,    /* publish */
    ACTION_CONSUME,    /* receive and settle */
    ACTION_REPORT,     /* report the error of a delivery */
    ACTION_DECLARE,    /* create a queue or topic without changing an existing one */
    ACTION_DIVERT,     /* declare a dead-letter route for a queue, or an alternate for a topic */
    ACTION_DIVERT_TO,  /* be the destination of such a route */
    ACTION_ROUTE_TO,   /* be the destination of a binding, a redrive or a dead_target */
    ACTION_OPERATE,    /* redrive, edit, discard, purge, pause, park */
    ACTION_CONFIGURE,  /* change or delete a queue or topic */
    ACTION_ADMINISTER, /* tokens, backups and server-wide settings */
};

/* A set of roles has the bit 1 << role for each. Stored in the log: append only. */
enum role {
    ROLE_MONITOR,
    ROLE_READ,
    ROLE_PRODUCE,
    ROLE_CONSUME,
    ROLE_OPERATE,
    ROLE_ADMIN,
    ROLE_REPORT,
    ROLE_TRACK
};
#define ROLE_COUNT 8
#define ROLES_ALL ((1U << ROLE_COUNT) - 1)

const char *role_name(enum role role);
int role_parse(struct span name); /* -1 if unknown */
/* The set of roles that permit the action. */
unsigned action_roles(enum action action);

enum { ROLES_TEXT_SIZE = 80 };
/* The names of those roles, as in "operate or admin". */
struct span action_roles_text(enum action action, char storage[ROLES_TEXT_SIZE]);

/* `patterns` is a sequence of NUL-terminated globs (base/glob.h). An empty sequence matches every name.
 * No other sequence matches the empty name, which stands for the whole server. */
bool queue_patterns_match(struct span patterns, struct span name);
/* Removes the first pattern from `rest`. False at the end. */
bool queue_patterns_next(struct span *rest, struct span *ret_pattern);

#define TOKEN_HASH_BYTES 32

struct token {
    uint64_t id; /* random, and not secret: it is part of the token's text and of session cookies */
    uint8_t hash[TOKEN_HASH_BYTES]; /* SHA-256 of the token's text */
    unsigned roles;
    int64_t created_at, expires_at; /* expires_at 0: never */
    struct span name, created_by;
    struct span queues; /* for queue_patterns_match */
};

/* Up to LIMIT_TOKEN_NAME letters, digits and "._-@", starting with a letter or digit. */
bool token_name_is_valid(struct span name);
