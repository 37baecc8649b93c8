#include "model/schema/encode.h"

#include "model/schema/avro_encode.h"
#include "model/schema/json_schema.h"

static struct json *parse(struct span text) {
    return json_parse_foreign(text, &(struct json_error){0});
}

static struct buf as_array(struct span schemas) {
    struct buf list = {.max = SIZE_MAX};
    buf_add_byte(&list, '[');
    buf_add_span(&list, schemas);
    buf_add_byte(&list, ']');
    return list;
}

static bool encode_json(const struct decoded_payload *p, const struct json *value, struct span json,
                        struct buf *out, struct violation *ret_violation) {
    if (p->schemas.n == 0)
        return violation_set(ret_violation, NULL,
                             "cannot be validated: the schema has not been fetched completely");
    struct buf schemas = as_array(p->schemas);
    bool ok = json_schema_validate(buf_span(&schemas), value, ret_violation);
    buf_release(&schemas);
    buf_add_span(out, json);
    return ok;
}

static bool encode_avro(const struct decoded_payload *p, const struct json *value, struct buf *out,
                        struct violation *ret_violation) {
    if (p->is_bare_bytes)
        return (json_is(value, JSON_STRING) && base64_decode(json_string(value), out) == OK) ||
               violation_set(ret_violation, NULL, "must be base64 with padding");
    struct json *old = parse(p->text);
    bool ok = avro_from_json(p->avro, value, (struct avro_original){old, p->frame.data}, out,
                             ret_violation);
    json_free(old);
    return ok;
}

bool payload_encode(const struct decoded_payload *p, struct span payload, struct span json,
                    struct buf *out, struct violation *ret_violation) {
    if (json.n > DECODE_JSON_BYTES_MAX)
        return violation_set(ret_violation, NULL, "is too large to validate");
    struct json_error error;
    struct json *value = json_parse(json, &error);
    if (value == NULL)
        return violation_set(ret_violation, NULL, "must be JSON without duplicate members");
    buf_add(out, payload.p, payload.n - p->frame.data.n);
    bool ok = p->format == PAYLOAD_JSON ? encode_json(p, value, json, out, ret_violation)
                                        : encode_avro(p, value, out, ret_violation);
    json_free(value);
    return ok;
}

bool payload_check_json_record(struct span schema, struct span original, struct span json,
                               struct violation *ret_violation) {
    struct buf list = as_array(schema), ignored = {.max = SIZE_MAX};
    struct avro_schema *avro = avro_schema_new(buf_span(&list));
    struct json *value = parse(json), *old = parse(original);
    bool ok = avro == NULL ||
              (value != NULL ? avro_from_json(avro, value, (struct avro_original){.value = old},
                                              &ignored, ret_violation)
                             : violation_set(ret_violation, NULL, "must be JSON"));
    json_free(old);
    json_free(value);
    avro_schema_free(avro);
    buf_release(&ignored);
    buf_release(&list);
    return ok;
}
