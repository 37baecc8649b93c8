#include "engine/inspect/schemas.h"

#include "base/hash.h"
#include "base/mem.h"
#include "engine/schemas.h"
#include "engine/store/source_records.h"
#include "model/metadata/metadata.h"
#include "wire/amqp1/native.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    MISSING_MAX = 256, /* a malformed payload can name any id */
    STORED_MAX = 4096, /* per source, like the bytes */
    STORED_BYTES_MAX = 16 * 1024 * 1024,
    RETRY_MS = 1000,
    RETRY_DOUBLINGS = 6,
    ENTRY_NAME_SIZE = SCHEMA_ID_BYTES_MAX + 18,
};

struct missing_schema {
    uint64_t registry;
    char id[SCHEMA_ID_BYTES_MAX + 1];
    char error[160];
    unsigned failures;
    int64_t retry_at;
};

/* Not durable; allocated on first use. */
struct decoding {
    struct payload_decoder decoder;
    struct decoded_payload result;
    struct missing_schema missing[MISSING_MAX];
    size_t missing_count, next_evicted;
};

static struct decoding *decoding_of(struct engine *e) {
    if (e->decoding == NULL)
        e->decoding = mem_alloc(sizeof *e->decoding);
    return e->decoding;
}

void decoding_free(struct decoding *d) {
    if (d != NULL)
        payload_decoder_release(&d->decoder);
    free(d);
}

static struct span option_of(const struct engine *e, struct span source, const char *name) {
    const struct source_entry *entry = source_definition(e, source);
    const struct json *value =
        entry ? json_get(json_get(entry->definition, "options"), name) : NULL;
    return json_is(value, JSON_STRING) ? json_string(value) : (struct span){0};
}

/* Identifies the source's registry, because ids mean something else in another one. 0: it has none. */
static uint64_t registry_of(const struct engine *e, struct span source) {
    struct span url = option_of(e, source, "schema-registry");
    return url.n > 0 ? hash64(url, hash64(source, 0)) | 1 : 0;
}

static struct record_source key_of(struct span source, uint64_t registry, const char *id,
                                   char name[static ENTRY_NAME_SIZE]) {
    snprintf(name, ENTRY_NAME_SIZE, "%016" PRIx64 "/%s", registry, id);
    return (struct record_source){
        .kind = SOURCE_ENTRY_SCHEMA, .source = source, .name = span_str(name)};
}

/* -- missing schemas ------------------------------------------------------------------------- */

static struct missing_schema *list_missing(struct engine *e, uint64_t registry, const char *id) {
    struct decoding *d = decoding_of(e);
    for (size_t i = 0; i < d->missing_count; i++)
        if (d->missing[i].registry == registry && strcmp(d->missing[i].id, id) == 0)
            return &d->missing[i];
    struct missing_schema *m =
        &d->missing[d->missing_count < MISSING_MAX ? d->missing_count++
                                                   : d->next_evicted++ % MISSING_MAX];
    *m = (struct missing_schema){.registry = registry,
                                 .error = "the schema has not been fetched yet"};
    snprintf(m->id, sizeof m->id, "%s", id);
    return m;
}

static void remove_missing(struct decoding *d, struct missing_schema *m) {
    *m = d->missing[--d->missing_count];
}

const char *engine_schema_missing(const struct engine *e, int64_t now, struct span source) {
    if (e->decoding == NULL || e->decoding->missing_count == 0)
        return NULL;
    uint64_t registry = registry_of(e, source);
    const struct missing_schema *first = NULL;
    for (size_t i = 0; i < e->decoding->missing_count; i++) {
        const struct missing_schema *m = &e->decoding->missing[i];
        /* A longer wait began before server time moved back. */
        bool is_due = m->retry_at <= now || m->retry_at - now > (int64_t)RETRY_MS << m->failures;
        if (m->registry == registry && is_due && (!first || m->retry_at < first->retry_at))
            first = m;
    }
    return first ? first->id : NULL;
}

void engine_schema_fail(struct engine *e, int64_t now, struct span source, const char *id,
                        const char *error) {
    struct missing_schema *m = list_missing(e, registry_of(e, source), id);
    snprintf(m->error, sizeof m->error, "%.*s",
             (int)span_cut_utf8(span_str(error), sizeof m->error - 1).n, error);
    m->retry_at = now + ((int64_t)RETRY_MS << m->failures);
    if (m->failures < RETRY_DOUBLINGS)
        m->failures++;
}

/* A JSON Schema without its text still allows decoding. Releases before validation stored only that. */
static bool is_incomplete(struct span schema) {
    return schema.n == 1 && schema.p[0] == PAYLOAD_JSON;
}

static bool has_capacity(const struct engine *e, const struct record_source *r) {
    size_t count = 0, bytes = r->value.n;
    for (const struct source_entry *s;
         (s = source_entry_at(&e->st.sources, r->kind, r->source, count)); count++)
        bytes += s->image.value.n;
    return count < STORED_MAX && bytes <= STORED_BYTES_MAX &&
           source_bytes(r) <= log_frame_bytes_max(e->log);
}

void engine_schema_store(struct engine *e, int64_t now, struct span source, const char *id,
                         struct span schema) {
    uint64_t registry = registry_of(e, source);
    char name[ENTRY_NAME_SIZE];
    struct record_source r = key_of(source, registry, id, name);
    r.value = schema;
    if (registry == 0 || (is_incomplete(schema) && source_entry_find(&e->st.sources, &r) != NULL))
        return;
    if (!has_capacity(e, &r) || !log_has_room(e->log, LOG_USE_OPTIONAL, source_bytes(&r))) {
        engine_schema_fail(e, now, source, id, "there is no space to store the schema");
        return;
    }
    log_frame_begin(e->log, source_bytes(&r));
    append_source(e, &r);
    log_frame_end(e->log);
    remove_missing(decoding_of(e), list_missing(e, registry, id));
}

/* -- decoding -------------------------------------------------------------------------------- */

/* Lists the schema as missing if it is not stored. */
static struct payload_codec find_schema(struct engine *e, struct span source, uint64_t registry,
                                        const char *id) {
    char name[ENTRY_NAME_SIZE];
    const struct record_source key = key_of(source, registry, id, name);
    const struct source_entry *entry = source_entry_find(&e->st.sources, &key);
    if (entry == NULL)
        return (struct payload_codec){.is_missing = true,
                                      .schema = span_str(list_missing(e, registry, id)->error)};
    const struct span value = entry->image.value;
    if (is_incomplete(value))
        (void)list_missing(e, registry, id);
    return (struct payload_codec){.format = value.p[0],
                                  .schema = span_of(value.p + 1, value.n - 1)};
}

void schemas_prefetch(struct engine *e, struct span source, const struct source_intake *intake) {
    uint64_t registry = registry_of(e, source);
    for (size_t i = 0; registry != 0 && i < intake->count; i++) {
        const struct payload_frame frame =
            payload_frame_of(intake->items[i].payload, intake->items[i].envelope);
        if (frame.schema_id[0] != '\0')
            (void)find_schema(e, source, registry, frame.schema_id);
    }
}

struct payload_codec engine_codec(struct engine *e, const struct message_view *m) {
    if (m->provenance.n == 0)
        return (struct payload_codec){0};
    struct span source = m->origin.n > 0 ? m->origin : m->source.n > 0 ? m->source : m->queue;
    const uint64_t registry = registry_of(e, source);
    const struct payload_frame frame = payload_frame_of(m->payload, m->envelope);
    if (registry != 0 && frame.schema_id[0] != '\0')
        return find_schema(e, source, registry, frame.schema_id);
    return (struct payload_codec){.format =
                                      payload_format_parse(option_of(e, source, "payload-format"))};
}

/* False if an edit has replaced the body with other content. */
static bool decode_amqp(struct payload_decoder *decoder, const struct message_view *m,
                        struct decoded_payload *ret) {
    struct buf json = {.max = SIZE_MAX};
    const bool is_large = m->payload.n > DECODE_PAYLOAD_BYTES_MAX;
    const bool is_encoded = is_large || native_body_to_json(m->envelope, m->payload, &json);
    *ret = (struct decoded_payload){.format = PAYLOAD_JSON,
                                    .frame.data = is_large ? m->payload : buf_span(&json)};
    if (is_encoded)
        payload_decode(decoder, (struct span){0}, ret);
    ret->format = PAYLOAD_AMQP;
    ret->frame.data = m->payload;
    buf_release(&json);
    return is_encoded;
}

bool message_decode(struct payload_decoder *decoder, const struct payload_codec *codec,
                    const struct message_view *m, struct decoded_payload *ret) {
    if (m->is_emptied)
        return false;
    if (native_body_is_encoded(m->envelope))
        return decode_amqp(decoder, m, ret);
    struct source_origin origin;
    if (!source_origin_unpack(m->provenance, &origin))
        return false;
    const struct payload_codec own = {.format = payload_format_parse(origin.format),
                                      .schema = origin.schema};
    const bool has_own = own.format != PAYLOAD_UNKNOWN;
    codec = has_own ? &own : codec;
    if ((codec->format == PAYLOAD_UNKNOWN && !codec->is_missing) ||
        (metadata_unpack(m->envelope).flags & ENVELOPE_NULL_PAYLOAD))
        return false;
    *ret = (struct decoded_payload){.format = codec->format,
                                    .frame.data = m->payload,
                                    .is_error = codec->is_missing,
                                    .text = codec->schema};
    if (!has_own)
        ret->frame = payload_frame_of(m->payload, m->envelope);
    if (!codec->is_missing)
        payload_decode(decoder, codec->schema, ret);
    return true;
}

void engine_decode(struct engine *e, struct message_view *m) {
    struct decoding *d = decoding_of(e);
    const struct payload_codec codec = engine_codec(e, m);
    if (message_decode(&d->decoder, &codec, m, &d->result))
        m->decoded = &d->result;
}
