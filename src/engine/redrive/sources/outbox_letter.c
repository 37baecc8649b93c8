#include "engine/redrive/sources/outbox_letter.h"

#include "base/json_member.h"
#include "engine/redrive/sources/outbound.h"
#include "engine/store/damage.h"
#include "engine/store/source_records.h"
#include "model/uid.h"

#include <sys/param.h>

bool letter_is_outbox_row(struct engine *e, const struct slot *s) {
    return letter_destination_of(e, s).is_outbox_row;
}

struct span outbox_letter_queue(struct engine *e, const struct slot *s, struct span chosen) {
    const struct span name = chosen.n > 0 ? chosen : letter_destination_of(e, s).topic;
    return outbox_queue_name_is_valid(name) ? name : (struct span){0};
}

/* After the source's removal, only the operator's own permissions limit the choice. */
const char *outbox_letter_refusal(struct engine *e, const struct slot *s, struct span chosen) {
    const struct source_entry *source =
        source_definition(e, queue_name(queue_at(&e->st, s->queue)));
    const struct span name = outbox_letter_queue(e, s, chosen);
    if (name.n == 0)
        return "the row names no valid queue; choose one with --topic";
    if (source != NULL && !source_allows(source, name))
        return "the queue matches none of the source's `allow` patterns; choose another with --topic, or allow it";
    if (queue_by_name(&e->st, name) == NULL)
        return "the queue does not exist; create it, or choose another with --topic";
    return NULL;
}

/* The letter repeats the row's uid as a header. */
static bool has_other_headers(struct span headers) {
    if (headers.n == 0)
        return false;
    struct json *object = json_parse_stored(headers);
    const bool has_others = json_count(object) > (json_get(object, UID_HEADER) != NULL ? 1U : 0U);
    json_free(object);
    return has_others;
}

static const char *parse_payload(struct record_message *m, struct outbox_row *row) {
    if (has_other_headers(m->headers))
        return "the letter's payload is the whole message, so its headers belong in that JSON";
    row->text = m->payload;
    outbox_row_parse(row, SIZE_MAX);
    if (!row->has_message)
        return "the payload must be the JSON of a valid message, as in the column `message`; edit it";
    m->payload = row->message.payload;
    m->headers = row->message.headers;
    m->key = row->message.key;
    m->envelope = row->message.envelope;
    m->shared_payload = 0;
    return NULL;
}

const char *outbox_letter_convert(int64_t now, const struct queue *to, struct record_message *m,
                                  struct outbox_row *row) {
    struct source_origin origin;
    if (m->damaged_at || !source_origin_unpack(m->provenance, &origin))
        return DAMAGE_REFUSAL;
    row->message = outbox_settings_unpack(origin.native);
    const char *refusal = origin.is_unparsed ? parse_payload(m, row) : NULL;
    const int64_t delay_ms =
        row->message.delay_ms < 0 ? to->effective.base.delay_ms : row->message.delay_ms;
    row->message.delay_ms =
        outbox_delay_left(delay_ms, MIN(MAX(origin.timestamp, 0), LIMIT_TIME_MS), now);
    m->provenance = m->origin = (struct span){0};
    return refusal;
}
