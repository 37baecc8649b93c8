/* The damage that this process has found in its log. The table only reports: every read tries the disk again, and one that
 * succeeds removes its entry. An entry also ends with its segment. Any thread, unless noted. */
#pragma once

#include "log/log.h"

#define LOG_DAMAGE_MAX 1024 /* entries; further damage is neither listed nor logged */

/* A record, or any other range of one segment. */
struct log_damage {
    uint64_t position, bytes;
    bool is_structural; /* in a header or in metadata: recovery cannot read past it */
};

/* Logs the damage, unless its position is already known. */
void log_damage_report(struct log *log, struct log_damage damage, const char *cause);
/* Copies the first `max` entries, by position, and returns the number of all. */
size_t log_damage_list(struct log *log, struct log_damage *out, size_t max);
/* The number of damaged places. Entries that overlap, such as a record and its frame, count once. */
size_t log_damage_count(struct log *log);
/* Increases with every new entry. */
uint64_t log_damage_generation(const struct log *log);
bool log_damage_overlaps(struct log *log, uint64_t position, uint64_t bytes);
bool log_has_structural_damage(struct log *log);
/* After a repair in place: removes the entries that start in the range, and cached reads. Loop thread. */
void log_damage_forget(struct log *log, uint64_t position, uint64_t bytes);

/* True if a read error (-errno) means that the stored bytes are lost. */
bool log_error_is_damage(int error);

/* The type of a record for which log_record_read has returned only the meta part, in that buffer. */
uint8_t log_damaged_type(const struct buf *read);

/* -- verifying (loop thread) ----------------------------------------------------------------- */

/* Reads and verifies a whole record in bounded memory; reports it if it is damaged. Up to a limit, the bytes are kept for
 * log_record_read until log_verified_clear, so that a delivery neither reads nor verifies them twice. */
bool log_record_verify(struct log *log, uint64_t position, size_t bytes);
void log_verified_clear(struct log *log);
