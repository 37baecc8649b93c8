/* Finds what distinguishes a sample of dead letters from a sample of succeeded messages (docs/guides/causes.md#finding-the-trigger).
 * It needs no engine. A comparison belongs to one thread at a time. */
#pragma once

#include "model/content/reader.h"
#include "model/dialect/dialect.h"

#define DIFFERENCES_LETTERS_MAX 200
#define DIFFERENCES_SUCCESSES_MAX 400
#define DIFFERENCES_MAX 10

enum sample_side { SAMPLE_LETTERS, SAMPLE_SUCCESSES };
#define SAMPLE_SIDES 2

/* The messages on the side SAMPLE_SUCCESSES. Letters from a source have no stored successes, and use one of the others. */
enum baseline {
    BASELINE_SUCCEEDED,
    BASELINE_NEIGHBORS,    /* records of the broker that the consumer passed without a failure */
    BASELINE_OTHER_CAUSES, /* other dead letters from the same queue of the broker */
    BASELINE_EARLIER, /* the earlier letters of the cause; only the recent ones are on the other side */
    BASELINE_NONE, /* the results are the fields that the error names */
};

/* Of two equally large differences, the earlier kind ranks first. */
enum difference_kind {
    DIFFERENCE_TYPE,
    DIFFERENCE_VALUE,
    DIFFERENCE_MISSING,
    DIFFERENCE_PRESENT,
    DIFFERENCE_AT_LEAST,
    DIFFERENCE_AT_MOST,
    DIFFERENCE_TRAIT, /* this one and the later ones have no filter */
    DIFFERENCE_NO_TRAIT,
    DIFFERENCE_FORMAT,
    DIFFERENCE_PREFIX,
    DIFFERENCE_SUFFIX,
    DIFFERENCE_LENGTH_AT_LEAST,
    DIFFERENCE_LENGTH_AT_MOST,
    DIFFERENCE_UNSEEN_VALUE,
    DIFFERENCE_UNSEEN_FORMAT,
    DIFFERENCE_QUOTED,
};

const char *difference_kind_name(enum difference_kind kind);

/* A statement that quotes nothing from a payload, header or key: `payload.rates.*` and `has one particular value`. */
struct redacted_statement {
    struct span field, description;
};

/* All texts are UTF-8. */
struct difference {
    enum difference_kind kind;
    struct span field;       /* as the filter language names it */
    struct span value;       /* JSON: the operand of the statement, or empty */
    struct span description; /* continues a sentence that begins with the field: `is "BR"` */
    struct span filter;      /* selects the messages; empty if no filter can */
    uint64_t matching[SAMPLE_SIDES], compared[SAMPLE_SIDES];
    struct span among; /* the condition that the compared messages meet, or empty */
    struct redacted_statement redacted, redacted_among;
    bool is_named;      /* by the error or the failing line */
    bool is_correlated; /* it only accompanies an earlier difference */
};

/* Successes of one worker. The names are hashes from differences_hash_name. */
struct worker_successes {
    uint64_t worker, version, count;
};

/* 0 for an empty name, which means unknown. */
uint64_t differences_hash_name(struct span name);

struct differences;

struct differences *differences_new(void);
void differences_free(struct differences *d); /* NULL is fine */

/* The user's own dialect, whose texts must outlive the calls of differences_add. */
void differences_set_mapping(struct differences *d, const struct dialect_mapping *mapping);
/* Adds a message that `reader` has opened with its mask. Without a reader, or once the limit on parsing is reached, only
 * its id, stored size, worker and version are used. Add the letters first. Ids give the order of arrival. */
void differences_add(struct differences *d, enum sample_side side, const struct message_view *m,
                     size_t payload_bytes, struct message_reader *reader);
/* False once differences_add ignores its reader. */
bool differences_wants_content(const struct differences *d, enum sample_side side);
/* A succeeded message does not record its worker, so these counts stand in for the sample. */
void differences_add_worker(struct differences *d, struct worker_successes successes);

size_t differences_sample_size(const struct differences *d, enum sample_side side);
/* The default is BASELINE_SUCCEEDED. differences_rank falls back to BASELINE_NONE if other causes show no difference. */
void differences_set_baseline(struct differences *d, enum baseline baseline);
enum baseline differences_baseline(const struct differences *d);
/* Call it once. Returns at most DIFFERENCES_MAX, the likeliest trigger first. They live as long as `d`. */
size_t differences_rank(struct differences *d, const struct difference **ret);
