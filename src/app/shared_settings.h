/* The settings that must be equal on all nodes, and their comparison through the topic. A standby publishes one
 * tag per setting, keyed with a secret that only it and the leader can derive, so a reader of the topic cannot test
 * guesses of a password (src/replica/README.md#comparing-settings). Loop thread. */
#pragma once

#include "net/crypto.h"
#include "replica/report.h"

struct config;
struct tls_context;

#define SHARED_SETTINGS_MAX 40

struct shared_settings {
    struct key_pair keys;
    uint64_t hashes[SHARED_SETTINGS_MAX]; /* of the values; they never leave the process */
    size_t comparable_with_0_11;          /* the number of leading hashes */
};

/* Hashes the current values. `tls` may be NULL. */
void shared_settings_load(struct shared_settings *s, const struct config *config,
                          const struct tls_context *tls);

/* Writes the tags for the node of that report; none if that is NULL or has no key. */
void shared_settings_tags(const struct shared_settings *s, const struct report *peer,
                          char ret[static REPORT_TAGS_BYTES]);

/* Writes the names of the settings that differ in a standby's report, separated by commas. */
void shared_settings_compare(const struct shared_settings *s, const struct report *standby,
                             char *ret, size_t bytes);
