/* Taking in RabbitMQ's definitions: what both files of it share. Loop thread. */
#pragma once

#include "api/front.h"

#include "base/arena.h"
#include "engine/pattern_draft.h"
#include "engine/topology.h"

#define NOT_CARRIED_MAX 1000  /* listed in the report; all are counted */
enum { REASON_BYTES = 1000 }; /* why an entry is not carried; cut */

/* What became of the entries of a section. `changed`: there already, and now as the entry says. */
struct section {
    uint64_t made, changed, there;
};

/* A hash table of names, with values. */
struct names {
    struct name_entry {
        uint64_t hash; /* 0: free */
        const void *value;
    } * places;
    size_t n, cap; /* cap: a power of two, at least twice n */
};

/* One import, done in slices: other work goes on between them, so that what is there is asked anew for
 * each entry. */
struct import {
    struct loop_timer timer; /* first: see on_timer */
    struct later later;
    struct api *api;
    struct import *next, **link;   /* the front end's */
    struct connection *connection; /* NULL when it is gone */
    struct json *definitions;
    size_t section, item; /* the next to be looked at */
    struct buf report, vhost_text, actor, reason;
    struct engine *engine;
    int64_t now;
    struct act act;
    bool is_dry;
    bool waits;        /* the entry is to come again: its queue is still being emptied */
    struct span vhost; /* of entries that name none */
    struct section vhosts, exchanges, queues, bindings, policies;
    uint64_t not_carried;
    struct buf warnings; /* JSON strings, separated by commas */
    unsigned warning_count;
    struct buf removals; /* of a dry run: an open JSON array */
    struct json_writer removals_writer;
    struct json_writer w; /* of the list in the report */
    struct names planned; /* the objects that a dry run would have written */
    struct arena planned_values;
    struct pattern_draft draft;     /* the policies of a dry run */
    struct names users;             /* what permissions say of them (definitions_users.c) */
    struct buf source, destination; /* scoped names */
    struct buf texts, what;
    struct field_errors errors; /* of the entry at work */
    enum err error;             /* of the engine: it stops the import */
};

void import_vhost(struct import *im, const struct json *item);
void import_vhost_as(struct import *im, struct span name, const struct json *item);
void import_exchange(struct import *im, const struct json *item);
void import_queue(struct import *im, const struct json *item);
void import_binding(struct import *im, const struct json *item);
void import_policy(struct import *im, const struct json *item);
void import_user(struct import *im, const struct json *item);
void import_permission(struct import *im, const struct json *item);
void import_topic_permission(struct import *im, const struct json *item);
/* Looks through all permissions, for the reports on users and each of them. */
void import_know_users(struct import *im);

/* The vhost an entry belongs to. */
struct span import_vhost_of(const struct import *im, const struct json *item);
/* Adds a line to the report: "queue 'orders' in vhost '/'" (vhost NULL: "user 'x'"), and why. */
void import_refuse(struct import *im, const char *kind, struct span name, const struct span *vhost,
                   const char *format, ...) __attribute__((format(printf, 5, 6)));
/* Reports an entry that is imported, but may not behave as it did. */
void import_warn(struct import *im, struct span text);

/* Replaces an earlier value. */
void names_put(struct names *s, char kind, struct span name, const void *value);
/* NULL if the name is missing. */
const void *names_get(const struct names *s, char kind, struct span name);
void names_add(struct names *s, char kind, struct span name);
bool names_have(const struct names *s, char kind, struct span name);
