#include "backup/undo_points.h"

#include "model/policy/policy_removal.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

/* A point this long after its predecessor begins a series. Among more than UNDO_POINTS_MAX in an hour, some do not. */
#define SERIES_GAP_MS (5 * 60 * 1000)

/* The start of the count that the server appends if a change removes stored messages, or NULL. */
static const uint8_t *find_removals(struct span result) {
    return result.n > 0 ? memmem(result.p, result.n, AUDIT_REMOVES, strlen(AUDIT_REMOVES)) : NULL;
}

static bool is_pattern_change(const struct audit_entry *a) {
    return a->action == AUDIT_POLICY_CHANGED || a->action == AUDIT_POLICY_DELETED;
}

static const char *job_name(struct span kind) {
    return span_equal_str(kind, job_kind_name(JOB_PURGE))     ? "purge"
           : span_equal_str(kind, job_kind_name(JOB_DISCARD)) ? "discard"
           : span_equal_str(kind, job_kind_name(JOB_CANCEL))  ? "cancellation"
                                                              : NULL;
}

/* NULL for any other action. Applications delete empty queues routinely, and those deletions lose no message. */
static const char *action_name(const struct audit_entry *a) {
    if (a->action == AUDIT_QUEUE_DELETED) {
        /* The result begins with the number of discarded messages. */
        const bool discards = a->result.n > 0 && a->result.p[0] >= '1' && a->result.p[0] <= '9';
        return discards || find_removals(a->result) ? "deletion" : NULL;
    }
    if (a->action == AUDIT_QUEUE_CHANGED || is_pattern_change(a))
        return find_removals(a->result) ? "policy change" : NULL;
    if (a->action == AUDIT_JOB_CREATED)
        return job_name(a->result);
    if ((a->action != AUDIT_DISCARD && a->action != AUDIT_REPLAY) || a->target != 0)
        return NULL;
    return span_starts_with(a->result, "purged")     ? "purge"
           : span_starts_with(a->result, "seek to ") ? "seek"
                                                     : NULL;
}

/* The queue or pattern policy of an action that has a name. */
static struct span action_subject(const struct audit_entry *a) {
    if (is_pattern_change(a))
        return span_of(a->result.p, (size_t)(find_removals(a->result) - a->result.p));
    return a->queue.n > 0 ? a->queue : span_str("all queues");
}

static void add_point(struct undo_points *u, const struct frame_stream *stream,
                      const struct audit_entry *a) {
    struct backup *point = &u->items[u->count++];
    *point = (struct backup){.segment_bytes = stream->segment_bytes,
                             .last_segment = stream->frames_end / stream->segment_bytes,
                             .last_segment_bytes = stream->frames_end % stream->segment_bytes,
                             .at = a->at,
                             .id = stream->anchor.sum,
                             .anchor = stream->anchor.position,
                             .next_audit = a->number};
    memcpy(point->before, u->latest, sizeof point->before);
    if (u->count <= UNDO_POINTS_MAX)
        return;
    const size_t i = undo_points_least_useful(u->items, u->count);
    memmove(u->items + i, u->items + i + 1, (--u->count - i) * sizeof *u->items);
}

/* After an arrival or a new job, the same action is a new one. */
static bool begins_anew(const struct any_record *r) {
    if (r->type == RECORD_AUDIT)
        return r->audit.action == AUDIT_JOB_CREATED;
    return r->type == RECORD_MESSAGE && r->message.how != MESSAGE_CARRIED &&
           !r->message.is_restored;
}

void undo_points_note(struct undo_points *u, const struct frame_stream *stream,
                      const struct any_record *r) {
    if (begins_anew(r))
        u->latest[0] = '\0';
    if (r->type != RECORD_AUDIT)
        return;
    const struct audit_entry *a = &r->audit;
    const bool is_new = a->number >= u->first_new &&
                        (u->is_out_of_order ? a->at >= u->since : a->number >= u->next_audit);
    u->next_audit = MAX(u->next_audit, a->number + 1);
    const char *name = is_new ? action_name(a) : NULL;
    if (name == NULL)
        return;
    char text[BACKUP_BEFORE_BYTES];
    const struct span subject = action_subject(a);
    (void)snprintf(text, sizeof text, "%s of %.*s", name, (int)subject.n, (const char *)subject.p);
    if (strcmp(text, u->latest) == 0) /* a further step of the same action */
        return;
    memcpy(u->latest, text, sizeof text);
    add_point(u, stream, a);
}

/* Lower is less useful. Without a point, what arrived since its predecessor cannot be recovered. */
static int64_t usefulness(const struct backup *point) {
    const struct backup *predecessor = point - 1;
    const int64_t gap_ms = MAX(point->at - predecessor->at, 0);
    const bool is_repeat =
        gap_ms < SERIES_GAP_MS && strcmp(point->before, predecessor->before) == 0;
    return is_repeat ? gap_ms - SERIES_GAP_MS : gap_ms;
}

size_t undo_points_least_useful(const struct backup *items, size_t count) {
    size_t least = 1;
    for (size_t i = 2; i + 1 < count; i++)
        if (usefulness(&items[i]) <= usefulness(&items[least]))
            least = i;
    return least;
}
