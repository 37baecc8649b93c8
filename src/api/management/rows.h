/* Collects the objects of a list, and applies the query parameters name, use_regex, columns, sort, sort_reverse, page and
 * page_size. Loop thread. */
#pragma once

#include "api/front.h"
#include "model/expression.h"

struct rows {
    struct buf name, columns, sort;
    struct expression *pattern;
    struct expression_memory pattern_memory;
    uint64_t page, page_size; /* page 0: the reply is a plain array */
    bool is_reversed;

    struct buf texts, index, object;
    struct json_writer writer;
    uint64_t unfiltered_count;
    size_t selected_from; /* the total given to rows_select_page, or 0 */
};

/* Adds invalid parameters to the call's errors. */
void rows_init(struct rows *r, const struct call *c);
void rows_release(struct rows *r);

/* For a caller that has all `total` objects in the default order. If the request is for one page of exactly that list, returns
 * true, and the caller adds only the objects from *ret_first to before *ret_end. */
bool rows_select_page(struct rows *r, size_t total, size_t *ret_first, size_t *ret_end);
/* Returns a writer for one object, which rows_end adds, or NULL if the name does not match. */
struct json_writer *rows_begin(struct rows *r, struct span name);
void rows_end(struct rows *r);
/* If true, rows_reply refuses the list. */
bool rows_are_too_large(const struct rows *r);

/* `is_single`: replies with the only object, or with 404. */
void rows_reply(struct rows *r, bool is_single, struct reply *reply);
