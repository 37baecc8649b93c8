/* The live records of the oldest segments, in the order of their positions. They are listed from the state in memory, so
 * compaction reads no garbage, and needs no intact frames (src/log/README.md#the-log). Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"
#include "log/record_fields.h"

/* Continues to build the list, and subtracts the work from *budget, in bytes of compaction. True once the list is ready,
 * which the functions below require. */
bool evacuation_prepare(struct engine *e, int64_t *budget);

/* The next record of the oldest segment; false if none is listed. It may have become obsolete. Of an object whose data stays
 * in the log, *ret has only the key. It is valid until the record is popped. */
bool evacuation_peek(struct engine *e, struct any_record *ret);
/* relocate_prefetch for that record. After a miss, the following records are requested too. */
bool evacuation_prefetch(struct engine *e, const struct any_record *next);
/* If that record is a letter for verbatim_copy, *ret has its stored bytes until the next call; otherwise it is empty. Adjacent
 * letters are read at once. False after a miss, like evacuation_prefetch. */
bool evacuation_read_letter(struct engine *e, const struct any_record *next, struct span *ret);
/* Removes the next record, which evacuation_peek has returned. */
void evacuation_pop(struct engine *e);
/* Once evacuation_peek finds no record: true if the oldest segment is empty, and false if the list ended within it. */
bool evacuation_finish(struct engine *e);

/* Looks for a live record in the oldest segment without using the list. It examines a bounded number of objects of each type, and
 * other ones for each segment, so in a large state it is a sample. */
bool evacuation_missed_record(const struct engine *e);

void evacuation_release(struct engine *e);
