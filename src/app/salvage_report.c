#include "app/salvage_report.h"

#include "model/backup.h"

#include <inttypes.h>
#include <stdio.h>

static const struct {
    const char *label, *numbers;
} findings[] = {
    [SALVAGE_LOST] = {"lost", "messages"},
    [SALVAGE_REDELIVERED] = {"may be delivered again", "messages"},
    [SALVAGE_OUTDATED] = {"may have an outdated state", "dead or discarded messages"},
    [SALVAGE_QUEUE_LOST] = {"renamed",
                            "has the default policy and replaces the lost definition of queue"},
    [SALVAGE_QUEUE_RENAMED] = {"renamed", "holds the remains of deleted queue"},
    [SALVAGE_UNACCOUNTED] = {"recounted",
                             "messages without a known outcome, now counted as discarded:"},
    [SALVAGE_GROUP_LOST] = {"lost", "title, owner and note of cause groups"},
    [SALVAGE_JOB_LOST] = {"lost", "jobs"},
    [SALVAGE_JOB_PAUSED] = {"paused", "jobs"},
    [SALVAGE_JOB_CANCELLED] = {"cancelled", "jobs"},
    [SALVAGE_EXCHANGE_LOST] = {"lost", "definition and bindings of exchanges"},
    [SALVAGE_TOKENS_REVOKED] = {"revoked", "tokens created before the damage, in total"},
    [SALVAGE_AUDIT_LOST] = {"lost", "audit entries"},
};

void salvage_report_damage(struct salvage_report *r, const struct damage *d) {
    char name[BACKUP_NAME_BYTES];
    backup_segment_name(name, d->position / r->segment_bytes);
    printf("damaged: file %s, offset %" PRIu64 ": ", name, d->position % r->segment_bytes);
    switch (d->kind) {
    case DAMAGE_HEADER:
        printf("a header or padding; no record is affected\n");
        return;
    case DAMAGE_CORRECTED:
        printf("one flipped bit, corrected\n");
        return;
    case DAMAGE_DATA:
    case DAMAGE_RANGE:
        printf("%" PRIu64 " bytes are unreadable\n", d->bytes);
        break;
    case DAMAGE_MISSING:
        if (d->bytes == r->segment_bytes)
            printf("the file is missing\n");
        else
            printf("%" PRIu64 " files are missing from here on\n", d->bytes / r->segment_bytes);
        break;
    }
    r->lost_bytes += d->bytes;
    r->has_loss = true;
}

static void print_range(const struct salvage_report *r) {
    printf(" %" PRIu64, r->first);
    if (r->last != r->first)
        printf("-%" PRIu64, r->last);
}

void salvage_report_end_line(struct salvage_report *r) {
    if (!r->has_line)
        return;
    print_range(r);
    putchar('\n');
    r->has_line = false;
}

static void begin_line(struct salvage_report *r, enum salvage_finding kind, struct span queue) {
    salvage_report_end_line(r);
    printf("%s: ", findings[kind].label);
    if (queue.n > 0) {
        printf("queue ");
        for (size_t i = 0; i < queue.n; i++)
            putchar(queue.p[i] < 0x20 || queue.p[i] == 0x7f ? '?' : queue.p[i]);
        printf(": ");
    } else if (kind == SALVAGE_LOST) {
        printf("unknown queue: ");
    }
    printf("%s", findings[kind].numbers);
    r->has_line = true;
    r->kind = kind;
    r->queue = queue;
}

void salvage_report_finding(struct salvage_report *r, enum salvage_finding kind, struct span queue,
                            uint64_t number) {
    r->has_loss |= kind != SALVAGE_QUEUE_RENAMED;
    r->lost_messages += kind == SALVAGE_LOST;
    r->redelivered += kind == SALVAGE_REDELIVERED;
    if (!r->has_line || kind != r->kind || !span_equal(queue, r->queue)) {
        begin_line(r, kind, queue);
        r->first = number;
    } else if (number != r->last + 1) {
        print_range(r);
        r->first = number;
    }
    r->last = number;
}
