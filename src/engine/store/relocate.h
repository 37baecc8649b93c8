/* Compaction's step for one record: a live one is written again at the end of the log. */
#pragma once

#include "engine/store/context.h"
#include "log/record_fields.h"

/* Compaction: writes the record again at the end of the log if it is live. ERR_DISK_FULL; ERR_CORRUPT while it waits
 * for a repair. */
enum err relocate_if_live(struct engine *e, struct any_record *r) MUST_CHECK;
/* True if that would not wait for the disk. Otherwise the data is fetched (log/log_prefetch.h). */
bool relocate_prefetch(struct engine *e, const struct any_record *r);

/* For the table. */
enum err relocate_engine(struct engine *e, struct any_record *r);
enum err relocate_queue(struct engine *e, struct any_record *r);
enum err relocate_message(struct engine *e, struct any_record *r);
enum err relocate_group(struct engine *e, struct any_record *r);
enum err relocate_job(struct engine *e, struct any_record *r);
enum err relocate_source(struct engine *e, struct any_record *r);
enum err relocate_payload(struct engine *e, struct any_record *r);
enum err relocate_audit(struct engine *e, struct any_record *r);
enum err relocate_key_state(struct engine *e, struct any_record *r);
enum err relocate_schedule(struct engine *e, struct any_record *r);
