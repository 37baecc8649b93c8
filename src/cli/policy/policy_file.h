/* Policies as a file, for nixie apply, dump and doctor:
 *
 *   queues:
 *     orders:
 *       max_retries: 5
 *       breaker: {share: 0.5}
 *
 * Each queue has the members of the policy of docs/protocols/http-api.md, or none at all; those that are not
 * given have their defaults. One thread. */
#pragma once

#include "cli/context.h"
#include "cli/shared/yaml.h"
#include "model/policy/policy.h"

#define POLICY_FILE_BYTES_MAX ((size_t)64 * 1024 * 1024)

struct policy_entry {
    const char *queue;
    const struct json *given;               /* as it stands in the file, NULL: nothing */
    struct json *merged, *merged_protocols; /* owned; set by the policy_file_keep functions */
    struct policy policy;
    struct policy_texts texts;
    const struct json *protocols; /* NULL: the queue keeps its protocol settings */
    struct buf stored_protocols, amqp_arguments;
    struct buf memory;    /* of the texts */
    bool will_be_created; /* set by apply */
    bool only_declares;   /* no value changes, but which of them the queue declares; set by apply */
    bool is_unvalidated;  /* a dry run's token may not configure the queue; set by apply */
    bool is_accepted; /* by the server, possibly in a dry run, or is_unvalidated; set by apply */
};

struct policy_file {
    const char *name; /* for error messages */
    struct yaml yaml;
    struct policy_entry *entries; /* in the order of the file */
    const struct policy_entry **by_name;
    size_t count;
    const struct json *sources;  /* an object of definitions, which the server validates; or NULL */
    const struct json *topology; /* cli/policy/topology.h; or NULL */
};

/* Reads a file ("-": standard input) and checks all of it. -1, or the exit code and each mistake
 * said with its line, the member, and what is allowed; then there is nothing to release. */
int policy_file_read(const struct cli *cli, const char *path, struct policy_file *ret);
void policy_file_release(struct policy_file *f);

/* The entry of a queue, or NULL. */
const struct policy_entry *policy_file_find(const struct policy_file *f, struct span queue);

/* Completes an entry with the settings that it omits, where masked secrets stay masked. `queue` is the server's view, or NULL.
 * Notes what it keeps inside the entry's mappings. Reports errors, and returns their number. */
size_t policy_file_keep_omitted(const struct cli *cli, const struct policy_file *f,
                                struct policy_entry *e, const struct json *queue);

/* Completes an entry with the sticky members (model/policy/sticky_members.h) that it omits, as the server would, and notes them.
 * `present` is the stored policy, or NULL. Reports errors, and returns their number. */
size_t policy_file_keep_sticky(const struct cli *cli, const struct policy_file *f,
                               struct policy_entry *e, const struct json *present);

/* Notes the members of a queue or source that keep_omitted_list has found, if any. */
void policy_file_note_kept(const struct cli *cli, const char *name, const struct buf *members);

/* Prints an error about a field of a queue's policy, with its line. */
void policy_file_error(const struct cli *cli, const struct policy_file *f, const char *queue,
                       const char *field, const char *message);

/* The yaml_type_at of a document that is one policy. */
enum yaml_type policy_value_type(const struct span *path, size_t count);
