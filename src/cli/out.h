/* Results on standard output: a table for people, JSON or NDJSON for programs. Machine output is
 * whole; a table may be cut to the terminal. Nothing else is written to standard output. One
 * thread. */
#pragma once

#include "base/json.h"
#include "cli/colour.h"
#include "cli/context.h"

#define OUT_COLUMNS_MAX 12

struct out;

/* A cell is a member of the item, or what `cell` adds. */
struct column {
    const char *title;
    const char *piped_title; /* a former title, which scripts may read; NULL: the same */
    const char *member;      /* "status"; of a member: "counts.ready" */
    void (*cell)(struct out *o, const struct json *item);
    enum colour (*colour)(struct span text); /* of a cell; NULL: none */
    bool is_right;
    bool needs_terminal; /* it would shift the columns that scripts read */
    bool is_name;        /* a queue's name: everything else gives way to it, and it is cut last */
    bool is_title;       /* an error or a cause, shortened by cli/titles.h; one column at most */
    /* In columns of the terminal; 0: any. The last column's is for when there is no terminal. */
    unsigned width_max;
    /* On a terminal that is too narrow for all, the highest is left out first; 0: it always stays. */
    unsigned spare;
    /* The same for columns that stay unless a queue's name would be cut. */
    unsigned gives_way;
};

#define OUT_COLUMNS(columns) (columns), sizeof(columns) / sizeof(columns)[0]

struct out {
    const struct cli *cli;
    bool is_list; /* JSON: an array, whatever the number of items */
    const struct column *columns;
    size_t column_count;
    uint64_t items;
    size_t terminal_columns; /* that a line may take; 0: any number */
    size_t widths[OUT_COLUMNS_MAX];
    struct buf cells; /* of the rows not printed yet, each cell ended by a NUL */
    size_t cell_count;
    bool has_header; /* it was printed */
    unsigned hidden; /* columns left out: 1 << place; known when the header is printed */
};

/* The columns are those of the table; other formats do not use them. */
void out_begin(struct out *o, const struct cli *cli, bool is_list, const struct column *columns,
               size_t column_count);
void out_item(struct out *o, const struct json *item);
/* The same for each of an array; how many it holds, 0 when it is no array. */
size_t out_items(struct out *o, const struct json *items);
/* Prints the rows so far. Tables wait for this, so that they are aligned. */
void out_flush(struct out *o);
/* The same when there are 1000 of them: for rows that come one by one. */
void out_flush_many(struct out *o);
/* All there is to print, one item. The exit code. */
int out_one(const struct cli *cli, const struct column *columns, size_t column_count,
            const struct json *item);
/* Ends the output and releases o. Returns code, or CLI_FAILED and said when standard output could
 * not be written. */
int out_finish(struct out *o, int code);
/* The same for a list: CLI_DONE when nothing was in the way (failure -1); else the exit code
 * `failure`, or CLI_PARTLY when some items were printed all the same. */
int out_finish_list(struct out *o, int failure);

/* What `cell` of a column adds: one of these. Text is escaped to one line; a member that is missing or
 * null is "-", and a time is told as cli/when.h does. */
void out_cell(struct out *o, struct span text);
void out_cell_member(struct out *o, const struct json *v, const char *name);
/* Two members as one text, FIRST before SECOND after, as far as they are strings. */
void out_cell_pair(struct out *o, const struct json *v, const char *first, const char *before,
                   const char *second, const char *after);
/* "orders", or "orders (in orders.dead)" if `stored_in` names another queue. */
void out_cell_queue(struct out *o, struct span queue, struct span stored_in);
void out_cell_payload(struct out *o, const struct json *message);
void out_cell_error(struct out *o, const struct json *message); /* class and text */

/* An object as lines "name  value", members of members as name.name; for a table of one thing. */
void out_object(const struct json *v);
/* The same without some of its members, such as "health.incidents". */
void out_object_without(const struct json *v, const char *const *names); /* ends with NULL */
/* Pieces of a page about one thing: a short name and a value; a line; lines, each indented. Escaped,
 * never cut. */
void out_fact(const char *name, struct span value);
void out_line(struct span text);
void out_lines(struct span text, unsigned indent);
/* One JSON document and its newline, as the format says (not a table); out_text takes it as
 * compact text. */
void out_document(const struct cli *cli, const struct json *v);
void out_text(const struct cli *cli, struct span json);
/* Bytes as they are; on a terminal escaped. */
void out_bytes(struct span bytes);
/* out_finish without a struct out. */
int out_check(const struct cli *cli, int code);
/* All there is to print, one object: as out_object in a table, else as out_document. The exit code. */
int out_only(const struct cli *cli, const struct json *v);
