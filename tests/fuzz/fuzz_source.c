/* A source's definition, skip request, log record, packed origin and redrive mark. */
#include "log/record_fields.h"
#include "sources/definition.h"
#include "sources/skip_request.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_skip(struct span input) {
    struct json *json = json_parse(input, &(struct json_error){0});
    struct field_errors errors = {0};
    const struct skip_request r = skip_request_read(json, &errors);
    if (errors.count == 0) {
        assert(r.group[0] != '\0' && r.topic[0] != '\0' && r.partition >= 0);
        assert(r.count >= 1 && r.count <= SKIP_RECORDS_MAX && (r.offsets != NULL || r.is_dry_run));
        for (size_t i = 0; r.offsets != NULL && i < (size_t)r.count; i++)
            assert(json_integer(json_at(r.offsets, i)) >= 0);
    }
    json_free(json);
}

static void check_definition(struct span input) {
    struct json *json = json_parse(input, &(struct json_error){0});
    struct field_errors errors = {0};
    struct source_definition *d = source_definition_new(span_str("orders"), json, &errors);
    assert((d == NULL) == (errors.count > 0));
    if (d != NULL) {
        struct source_definition *copy =
            source_definition_new(span_str("orders"), d->json, &errors);
        assert(copy != NULL && span_equal(buf_span(&copy->text), buf_span(&d->text)));
        source_definition_free(copy);
    }
    source_definition_free(d);
    json_free(json);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    const struct span input = span_of(data, size);
    check_definition(input);
    check_skip(input);

    struct any_record record;
    if (size > 0 && record_decode(source_fields, span_of(data, size / 2),
                                  span_of(data, size - size / 2), &record) == OK)
        assert(record.source.name.n + record.source.value.n == size - size / 2);

    struct buf out = {.max = SIZE_MAX};
    struct source_origin origin;
    if (source_origin_unpack(input, &origin)) {
        source_origin_pack(&origin, &out);
        assert(span_equal(buf_span(&out), input));
    }
    buf_clear(&out);
    source_origin_pack(&(struct source_origin){.topic = input, .native = input}, &out);
    bool is_valid = source_origin_unpack(buf_span(&out), &origin);
    assert(is_valid);

    buf_clear(&out);
    const struct redrive_mark mark = redrive_mark_parse(input);
    redrive_mark_write(mark, &out);
    assert(redrive_mark_parse(buf_span(&out)).id == mark.id);
    buf_release(&out);
    return 0;
}
