/* The key `topology` of a policy file: the sections of GET /definitions other than the queues. One thread.
 *
 * A function that returns int gives -1, or the exit code after an error message. */
#pragma once

#include "cli/policy/policy_file.h"
#include "cli/remote.h"

/* True for the declaration of a non-durable, exclusive or auto-delete queue; false for NULL. A policy file cannot express
 * these, so a copy would be permanent. */
bool topology_is_temporary(const struct json *declaration);

/* Prints the server's topology as YAML, without the bindings of temporary queues. */
int topology_dump(struct remote *r);

/* True for an object that has only known sections, each of them a list. */
bool topology_is_valid(const struct json *topology);

/* Validates the file's topology without changing anything. Writes the number of objects to create or change in each
 * section into the open object `w`, and their sum to *ret_count. */
int topology_compare(struct remote *r, const struct policy_file *file, struct json_writer *w,
                     size_t *ret_count);

/* Queues can refer to vhosts and topics, and bindings need the queues. */
enum topology_phase { TOPOLOGY_BEFORE_QUEUES, TOPOLOGY_AFTER_QUEUES };
int topology_apply(struct remote *r, const struct policy_file *file, enum topology_phase phase,
                   const char *reason);
