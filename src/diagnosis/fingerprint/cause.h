/* Version 3 of the grouping (docs/guides/causes.md). Pure functions; any thread.
 *
 * A failure has a site and a pattern. The site is the queue, the reason, the error class, the type of the root
 * cause, the innermost application frames and the codes in the message. The pattern (pattern.h) is the rest
 * of the message. The key is a hash of both, so changing either one makes a new version. */
#pragma once

#include "diagnosis/fingerprint/fingerprint.h"
#include "diagnosis/fingerprint/host.h"
#include "diagnosis/fingerprint/pattern.h"

#define CAUSE_CULPRIT_MAX 160
/* This bit is set in the sites that release 0.4 made. It affects neither keys nor comparisons. */
#define CAUSE_SITE_LEGACY UINT64_C(1)

/* What a cause group keeps so that later failures can be compared with it. */
struct cause_signature {
    uint64_t site;  /* never 0 */
    uint32_t lines; /* a hash of the frames' line numbers; 0 if they are unknown */
    struct span pattern;
};

static inline bool cause_is_same_site(const struct cause_signature *a,
                                      const struct cause_signature *b) {
    return (a->site | CAUSE_SITE_LEGACY) == (b->site | CAUSE_SITE_LEGACY);
}

struct failure_cause {
    uint64_t key;
    struct cause_signature signature;
    /* If the failure names an error and its reason may be an exhausted limit: its site with each such reason. Otherwise 0. */
    uint64_t limit_sites[REASON_COUNT];
    bool has_trace;
    struct span type, message; /* of the root cause */
    bool is_summary;           /* the message is the summary of a validation error (validation.h) */
    struct span host;          /* of a network failure, or empty */
    struct span culprit;       /* "function (file)" of the innermost application frame, or empty */
    uint32_t culprit_line;     /* 0 if unknown */
    struct span fallback_title;
    struct span handler; /* as in the facts */
    uint8_t handler_bytes[FINGERPRINT_TITLE_MAX / 2], host_bytes[HOST_BYTES_MAX];
    uint8_t pattern_bytes[PATTERN_BYTES_MAX], culprit_bytes[CAUSE_CULPRIT_MAX];
    uint8_t type_bytes[FINGERPRINT_TITLE_MAX], message_bytes[FINGERPRINT_MESSAGE_MAX];
};

/* The result points into itself. A failure with a fingerprint has a key of version 1, and has no signature. */
void cause_read(const struct failure_facts *f, struct failure_cause *c);

/* Replaces the site with one of `limit_sites`, and updates the key. */
void cause_set_site(struct failure_cause *c, uint64_t site);

/* A hash of the exact facts. Failures with the same hash have the same cause and title. */
uint64_t failure_hash(const struct failure_facts *f);
/* The same without the values in the messages, so the titles may differ. It does not parse the trace. */
uint64_t failure_shape_hash(const struct failure_facts *f);

/* -- learning ---------------------------------------------------------------------------------- */

/* Compares a failure that has no group under its own key with the existing groups. */
struct cause_search {
    struct failure_cause *cause;
    uint64_t found;       /* the key of the group to join, or 0 */
    bool is_new_variable; /* that group must take the learned pattern */
    uint8_t learned[PATTERN_STORED_MAX];
    size_t learned_bytes;
    struct pattern_difference variable; /* the position that `values` groups differ in */
    size_t values, site_groups;
};

/* Call for each group of the queue, until it returns true. */
bool cause_search_offer(struct cause_search *s, uint64_t key, const struct cause_signature *group);
/* Sets the key and the pattern of the cause. Returns true if the pattern has a learned variable. */
bool cause_search_finish(struct cause_search *s);

/* -- titles ------------------------------------------------------------------------------------ */

/* Each replaces `out` with one line of at most FINGERPRINT_TITLE_MAX bytes. */

/* "Type: message [host NAME]", with placeholders for sensitive values, or with `hides_values` for all and without the host. */
void cause_title(const struct failure_cause *c, bool hides_values, struct buf *out);
/* `title` with placeholders for the values that `c` does not share, and without a host that it does not share. With `is_variable`, words that differ
 * become "<*>". `title` must not point into `out`. */
void cause_title_merge(const struct failure_cause *c, struct span title, bool is_variable,
                       struct buf *out);

/* Adds the host of `c` to a title that names no other one, unless it names that host already. */
void cause_title_add_host(const struct failure_cause *c, struct buf *title);

/* True if the messages of this exception type consist of a quoted key. */
bool cause_quotes_names(const struct failure_cause *c);
