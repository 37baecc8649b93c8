/* What collect.c gathers, rank.c tests and describe.c puts into words. */
#pragma once

#include "model/differences/differences.h"

/* A message is known by its index. The letters come first. */
#define SAMPLE_MAX (DIFFERENCES_LETTERS_MAX + DIFFERENCES_SUCCESSES_MAX)
#define SAMPLE_TALLY SAMPLE_MAX /* the index of successes that were only counted */

static inline enum sample_side sample_side_of(size_t message) {
    return message < DIFFERENCES_LETTERS_MAX ? SAMPLE_LETTERS : SAMPLE_SUCCESSES;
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

struct observation {
    uint64_t hash;   /* of the value's JSON */
    uint64_t weight; /* 1, unless the message is SAMPLE_TALLY */
    double number;   /* NaN if it is none */
    uint32_t text;   /* for a letter, the offset of the value's JSON in `texts` */
    uint16_t text_bytes, message;
};

struct sampled_field {
    struct sampled_field *parent, *first_child, *next_sibling;
    struct sampled_field *next; /* of all fields */
    enum field_root root;
    unsigned depth, child_count;
    bool is_item;     /* it stands for every item of its parent, an array */
    bool is_repeated; /* it or an ancestor is an item */
    bool is_masked;   /* in any message */
    uint8_t occurrences[SAMPLE_MAX];
    uint8_t types[SAMPLE_MAX]; /* one bit for each enum field_type */
    struct buf observations;
    size_t name_bytes;
    char name[];
};

struct differences {
    struct sampled_field *roots[ROOT_COUNT], *first, *last;
    size_t field_count, observation_count, parsed_bytes;
    size_t sample_sizes[SAMPLE_SIDES];
    uint64_t ids[SAMPLE_MAX];
    /* The messages in which the fields of a root could be read, and their number. */
    bool is_compared[ROOT_COUNT][SAMPLE_MAX];
    uint64_t compared[ROOT_COUNT][SAMPLE_SIDES];
    struct buf texts, scratch;
    struct difference results[DIFFERENCES_MAX];
    char *result_texts[DIFFERENCES_MAX];
};

/* A statement about a field that holds for more of the letters than of the successes. */
struct finding {
    const struct sampled_field *field;
    enum difference_kind kind;
    enum field_type type; /* DIFFERENCE_TYPE */
    struct span value;    /* DIFFERENCE_VALUE: JSON */
    double bound;         /* DIFFERENCE_AT_LEAST and DIFFERENCE_AT_MOST */
    bool letters[DIFFERENCES_LETTERS_MAX];
    uint64_t matching[SAMPLE_SIDES];
    double gap; /* between the two shares */
    double p_value;
    size_t order; /* makes the ranking deterministic */
};

/* The types that the field has in any message, one bit for each. */
unsigned sampled_field_types(const struct sampled_field *field);
/* Sets the texts of `ret`, and returns their memory, which the caller frees. */
char *finding_describe(const struct finding *f, struct difference *ret);
