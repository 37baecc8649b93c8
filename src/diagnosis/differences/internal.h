/* collect.c gathers the samples, statements.c tests statements about them, rank.c selects findings, and describe.c words them.
 * map_keys.c tells the names of fields from keys that are data. */
#pragma once

#include "diagnosis/differences/differences.h"
#include "diagnosis/differences/shape.h"

#define NEARLY_ALL 0.9
#define ERROR_RATE 0.001 /* the chance of any finding in samples that do not differ */

/* A message is known by its index. The letters come first. */
#define SAMPLE_MAX (DIFFERENCES_LETTERS_MAX + DIFFERENCES_SUCCESSES_MAX)
#define SAMPLE_TALLY SAMPLE_MAX /* the index of successes that were only counted */

static inline enum sample_side sample_side_of(size_t message) {
    return message < DIFFERENCES_LETTERS_MAX ? SAMPLE_LETTERS : SAMPLE_SUCCESSES;
}

struct message_set {
    uint64_t bits[SAMPLE_MAX / 64 + 1];
};

static inline bool message_set_has(const struct message_set *s, size_t message) {
    return s->bits[message / 64] >> message % 64 & 1;
}

static inline void message_set_add(struct message_set *s, size_t message) {
    s->bits[message / 64] |= UINT64_C(1) << message % 64;
}

enum field_type {
    FIELD_NULL,
    FIELD_BOOLEAN,
    FIELD_NUMBER,
    FIELD_STRING,
    FIELD_ARRAY,
    FIELD_OBJECT,
    FIELD_NOT_JSON, /* only the payload as a whole */
};
#define FIELD_TYPE_COUNT 7

/* The fields without a parent. Of two equally large differences, that of the earlier root ranks first. */
enum field_root {
    ROOT_PAYLOAD,
    ROOT_HEADER,
    ROOT_KEY,
    ROOT_CONTENT_TYPE,
    ROOT_TOPIC,
    ROOT_PARTITION,
    ROOT_VERSION,
    ROOT_WORKER,
    ROOT_SIZE,
};
#define ROOT_COUNT 9

/* The properties of a value that are compared for equality. */
enum facet { FACET_VALUE, FACET_FORMAT, FACET_PREFIX, FACET_SUFFIX };
#define FACET_COUNT 4

/* One value of a field. */
struct observation {
    uint64_t hashes[FACET_COUNT]; /* 0: the value has no such facet, or is too long */
    uint64_t traits;
    double number;   /* for a string, array or object, its length */
    uint32_t weight; /* 1, unless the message is SAMPLE_TALLY */
    uint32_t text;   /* for a letter, the offset of the value's JSON in `texts` */
    uint16_t text_bytes, message;
    uint8_t type;
};

struct sampled_field {
    struct sampled_field *parent, *first_child, *next_sibling;
    struct sampled_field *next; /* of all fields */
    enum field_root root;
    unsigned depth, child_count;
    bool is_item;            /* it stands for every item of its parent, an array */
    bool is_repeated;        /* it or an ancestor is an item */
    bool is_masked;          /* in any message */
    bool is_failure;         /* it was added, with its members, because a message failed */
    bool has_failure_member; /* so its presence, size and value as a whole say nothing */
    bool is_on_side[SAMPLE_SIDES];
    struct message_set quoted; /* the messages whose error contains the field's value */
    struct message_set plain;  /* the messages in which it is a string without embedded JSON */
    uint8_t occurrences[SAMPLE_MAX];
    uint8_t types[SAMPLE_MAX]; /* one bit for each enum field_type */
    struct buf observations;
    size_t name_bytes;
    char name[];
};

struct differences {
    struct sampled_field *roots[ROOT_COUNT], *first, *last;
    enum baseline baseline;
    struct dialect_mapping mapping;
    size_t field_count, observation_count[SAMPLE_SIDES], parsed_bytes[SAMPLE_SIDES];
    size_t sample_sizes[SAMPLE_SIDES];
    /* Ids give the order of arrival within a stream. Only neighbors have several streams: their partitions. */
    uint64_t ids[SAMPLE_MAX], streams[SAMPLE_MAX], cause_keys[SAMPLE_MAX];
    uint16_t by_arrival[SAMPLE_MAX];
    uint64_t
        retried[DIFFERENCES_LETTERS_MAX]; /* the content hashes of letters that were republished */
    size_t retried_count;
    /* When a letter's attempt ended without a report from its worker, as in a crash; otherwise 0. */
    int64_t abandoned_at[DIFFERENCES_LETTERS_MAX];
    /* From the first few errors of each side, as words_add writes them. */
    struct buf error_words[SAMPLE_SIDES], line_words;
    /* The messages whose error describes an outage, minus the others; the same for letters that report bad data. */
    int outage_balance[SAMPLE_SIDES], bad_data_balance;
    /* The messages in which the fields of a root could be read, and the successes that were only counted. */
    bool is_compared[ROOT_COUNT][SAMPLE_MAX];
    uint64_t tallied[ROOT_COUNT];
    struct buf texts, scratch;
    struct difference results[DIFFERENCES_MAX];
    char *result_texts[DIFFERENCES_MAX];
};

/* A statement about a field that holds for more of the letters than of the successes. */
struct finding {
    const struct sampled_field *field;
    enum difference_kind kind;
    enum field_type type; /* for a type or a length */
    enum trait trait;
    struct span value;             /* for a facet: the JSON of a value that has it */
    double bound, nearest_outside; /* of a range */
    struct message_set messages;
    uint64_t matching[SAMPLE_SIDES], compared[SAMPLE_SIDES];
    const struct finding *among; /* only its messages were compared; NULL: all */
    double gap;                  /* between the two shares */
    double p_value;
    size_t order; /* makes the ranking deterministic */
    /* -- set by rank.c */
    double score;
    bool is_named, is_correlated;
};

static inline struct finding *findings_of(const struct buf *list, size_t *ret_count) {
    *ret_count = list->n / sizeof(struct finding);
    return (struct finding *)(void *)list->p;
}

static inline struct span sampled_field_name(const struct sampled_field *f) {
    return span_of(f->name, f->name_bytes);
}

/* The types that the field has in any message, one bit for each. */
unsigned sampled_field_types(const struct sampled_field *field);

/* True if the field's name is probably data: the key of a map, such as a customer's name. */
bool sampled_field_is_map_key(const struct differences *d, const struct sampled_field *field);

/* True if nearly all of the successes' values of the field are equal. */
bool sampled_field_is_uniform(const struct sampled_field *field);

/* Appends the findings within the messages of `among`, or within all if it is NULL. Their p-values are corrected for the other
 * statements of their family; the result is the number of families. With BASELINE_NONE, it appends frequent statements, untested. */
size_t statements_test(const struct differences *d, const struct finding *among,
                       struct buf *findings);
/* True if the messages of the set arrived in a few long runs, even within one side. */
bool message_set_is_clustered(const struct differences *d, const struct message_set *set);

/* Fills `ret`, and returns the memory of its texts, which the caller frees. */
char *finding_describe(const struct differences *d, const struct finding *f,
                       struct difference *ret);
