/* The table of a queue's settings. Validation, comparison, the JSON form, inheritance, the server's settings `default.PATH`, the help and
 * a cluster's check of record formats all follow from it. Any thread. */
#pragma once

#include "model/policy/policy.h"

#define REASONS_ALL ((1U << 10) - 2) /* all but REASON_NONE */
#define BACKOFF_SECONDS_MAX 31536000 /* one year */

/* The offsets in the table refer to this struct. */
struct policy_values {
    struct policy policy;
    struct policy_texts texts;
};

enum policy_field_type {
    POLICY_INTEGER = 1,
    POLICY_NUMBER,
    POLICY_SHARE, /* a number that is always written with a fraction */
    POLICY_BOOL,
    POLICY_CHOICE,
    POLICY_TEXT,
    POLICY_ARRAY,
    POLICY_OBJECT,
    POLICY_WAITS,   /* the list of a backoff; min and max apply to each entry */
    POLICY_REASONS, /* a list of reasons, stored as bits */
};

enum policy_storage {
    POLICY_IN_MEMBERS,   /* an object that only groups its members */
    POLICY_AS_INTEGER,   /* at `offset`, in `size` bytes */
    POLICY_AS_SPAN,      /* at `offset`; an array as JSON text */
    POLICY_AS_EXTENSION, /* in the JSON object `extensions` (policy_extensions.h) */
};

/* The sections of the help, in their order. */
enum policy_section {
    SECTION_RETRIES = 1,
    SECTION_TIME_LIMITS,
    SECTION_PROTECTION,
    SECTION_OBJECTIVES,
    SECTION_DELIVERY,
    SECTION_RETENTION,
    SECTION_DEAD_LETTERS,
    SECTION_END,
};

struct policy_field {
    const char *name;
    enum policy_field_type type;
    enum policy_storage storage;
    /* For a nullable object, the value that is 0 or empty when the object is null. */
    size_t offset, size;
    double min, max; /* of a number; of the bytes of a text; of the entries of an array */
    double fallback; /* the built-in value, in the unit of the JSON form */
    uint32_t scale;  /* stored units per unit of the JSON form; 0 means 1 */
    bool
        is_nullable; /* null is stored as 0 or empty, and is the default; implied for an extension */
    unsigned backoff_kinds;             /* a bit for each kind that has this field; 0 = all */
    const char *const *choices;         /* ends with NULL */
    const struct policy_field *members; /* ends with a row without a name */
    /* Validates an array, or an extension instead of its type. It must bound the size of the value. */
    void (*check)(const struct json *value, struct field_errors *errors);
    const char *expected; /* what an error message says that the value must be */

    /* An object has these two unless each of its members has them. */
    enum policy_section section;
    const char *help;
    /* Describes a built-in value that depends on other settings. */
    const char *built_in;
    bool is_inherited; /* the server has the setting `default.PATH` */
    /* Its bit of enum objective; or of enum policy_member, for an inherited field that is no extension. */
    unsigned bit;
    /* The member of struct effective_policy that resolve.h sets for a switch or a number among the extensions. It is an integer in
     * stored units, or a double for a fraction without a scale. */
    struct {
        size_t offset, size;
    } effective;
};

/* In the order of the JSON form. Each ends with a row without a name. */
extern const struct policy_field policy_fields[], backoff_fields[], objective_fields[];

/* A position in the table. Zeros are the position before the first row. */
struct policy_row {
    const struct policy_field *field;
    const struct policy_field *parent; /* NULL at the top level */
    unsigned resolved;                 /* how many earlier rows have an `effective` member */
};
#define POLICY_PATH_BYTES 48

/* Advances to the next row; the members of an object follow it. False after the last one. */
bool policy_row_next(struct policy_row *row);
/* Returns `ret`, with a path such as "backoff.kind". */
const char *policy_row_path(const struct policy_row *row, char ret[static POLICY_PATH_BYTES]);
/* The row's value in a policy document, or NULL. */
const struct json *policy_row_value(const struct policy_row *row, const struct json *document);

/* An integer of 1, 4 or 8 bytes. */
int64_t policy_integer_get(const void *p, size_t size);
void policy_integer_set(void *p, size_t size, int64_t value);
/* For POLICY_AS_INTEGER, in stored units. */
int64_t policy_field_get(const struct policy_field *f, const struct policy_values *v);
void policy_field_set(const struct policy_field *f, struct policy_values *v, int64_t value);
/* Converts from the unit of the JSON form. */
int64_t policy_field_scale(const struct policy_field *f, double value);
/* Sets the defaults of these fields, but not of the members of a nullable object that has a flag. */
void policy_fields_reset(const struct policy_field *fields, struct policy_values *v);
