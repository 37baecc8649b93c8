#include "alerts/order.h"

#include "alerts/alerts.h"
#include "alerts/state.h"
#include "base/hash.h"
#include "base/json_member.h"
#include "base/limits.h"
#include "base/mem.h"
#include "engine/messages.h"
#include "engine/prefetch.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

enum { LOAD_STEP = 128, WAIT_MS_MIN = 1000 };

struct entry {
    struct hash_link link; /* first */
    struct alert_position message;
};

struct alert_position alert_position_of(uint64_t id, struct span headers, struct span document) {
    static const char *const names[] = {"url", "receiver", "queue", "problem"};
    struct alert_position position = {.id = id};
    struct json *members = json_parse_stored(headers);
    /* PagerDuty's events are matched by their incident instead. */
    const int kind = alert_kind_parse(member_text(members, "kind"));
    if (kind >= 0 && alert_reports_recovery((enum alert_kind)kind) &&
        json_get(members, "incident") == NULL && json_get(members, "notice") == NULL) {
        for (size_t i = 0; i < sizeof names / sizeof *names; i++)
            position.subject = hash64(member_text(members, names[i]), position.subject) | 1;
        struct json *root = document.n <= ALERT_BODY_MAX ? json_parse_container(document) : NULL;
        position.is_recovery = span_equal_str(member_text(root, "state"), "healthy");
        const struct json *incident = json_get(root, "incident");
        const uint64_t key = incident_key_parse(member_text(incident, "key"));
        /* A page of any queue would reopen a shared key after its last recovery. */
        if (kind == ALERT_OBJECTIVE && key != 0)
            position.subject = key;
        position.resolved_key = member_is_true(incident, "resolved") ? key : 0;
        json_free(root);
    }
    json_free(members);
    return position;
}

static void list_unread(struct alert_order *o, enum state state) {
    uint64_t ids[LIMIT_BATCH];
    struct list list = {.state = (int)state, .limit = LIMIT_BATCH};
    for (;;) {
        size_t count = 0;
        engine_list(o->engine, span_str(ALERTS_QUEUE), &list, ids, &count);
        if (count == 0)
            return;
        buf_add(&o->unread, ids, count * sizeof *ids);
        list.after = ids[count - 1];
    }
}

void alert_order_init(struct alert_order *o, struct engine *e) {
    *o = (struct alert_order){.engine = e, .unread.max = SIZE_MAX};
    list_unread(o, STATE_PENDING);
    list_unread(o, STATE_PROCESSING);
}

void alert_order_release(struct alert_order *o) {
    for (uint32_t i = 0; i < o->by_subject.bucket_count; i++) {
        for (struct hash_link *link = o->by_subject.buckets[i], *next; link != NULL; link = next) {
            next = link->next;
            free(link);
        }
    }
    hash_table_release(&o->by_subject);
    buf_release(&o->unread);
}

static bool read_undelivered(const struct alert_order *o, uint64_t id, struct message_view *ret) {
    return engine_message(o->engine, span_str(ALERTS_QUEUE), id, ret) == OK &&
           (ret->state == STATE_PENDING || ret->state == STATE_PROCESSING);
}

bool alert_order_load(struct alert_order *o) {
    uint64_t ids[LOAD_STEP];
    const size_t bytes = MIN(o->unread.n, sizeof ids), count = bytes / sizeof *ids;
    if (count == 0)
        return true;
    memcpy(ids, o->unread.p + o->unread.n - bytes, bytes);
    if (!engine_prefetch(o->engine, ids, count, PREFETCH_VIEW))
        return false;
    for (size_t i = 0; i < count; i++) {
        struct message_view m;
        if (read_undelivered(o, ids[i], &m))
            alert_order_add(o, alert_position_of(m.id, m.headers, m.payload));
    }
    o->unread.n -= bytes;
    return o->unread.n == 0;
}

static struct hash_link *find(const struct alert_order *o, struct alert_position message) {
    struct hash_link *link = hash_table_first(&o->by_subject, message.subject);
    while (link != NULL && ((struct entry *)link)->message.id != message.id)
        link = hash_table_next(link);
    return link;
}

void alert_order_add(struct alert_order *o, struct alert_position message) {
    if (message.subject == 0 || find(o, message) != NULL)
        return;
    struct entry *entry = mem_alloc(sizeof *entry);
    entry->message = message;
    hash_table_add(&o->by_subject, &entry->link, message.subject);
}

void alert_order_remove(struct alert_order *o, struct alert_position message) {
    struct hash_link *link = find(o, message);
    if (link != NULL)
        hash_table_remove(&o->by_subject, link);
    free(link);
}

/* Messages that have died, or that an operator has removed, leave the index here. An uncached one counts as undelivered. */
struct alert_opposites alert_order_opposites(struct alert_order *o, struct alert_position message,
                                             int64_t now) {
    struct alert_opposites found = {0};
    for (struct hash_link *link = hash_table_first(&o->by_subject, message.subject), *next;
         link != NULL; link = next) {
        next = hash_table_next(link);
        const struct alert_position other = ((struct entry *)link)->message;
        struct message_view m = {0};
        if (other.is_recovery == message.is_recovery)
            continue;
        if (engine_prefetch(o->engine, &other.id, 1, PREFETCH_VIEW) &&
            !read_undelivered(o, other.id, &m)) {
            alert_order_remove(o, other);
        } else if (other.id > message.id) {
            found.has_later = true;
        } else {
            const int64_t due_in_ms = MAX(m.retry_after, m.available_at) - now;
            found.wait_ms = MAX(found.wait_ms, MAX(due_in_ms, WAIT_MS_MIN));
        }
    }
    return found;
}
