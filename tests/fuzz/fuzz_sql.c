/* The input is a SQL filter or action, which runs on a fixed message, or a JSON array of routing rules. */
#include "model/metadata/properties.h"
#include "model/predicate/routing_rules.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void add_headers(struct buf *list) {
    for (enum value_type type = VALUE_NULL; type <= VALUE_BINARY; type++) {
        const char name = (char)('a' + type);
        const struct value v = {
            .type = type, .scale = 1, .integer = 1, .real = 1.5, .bytes = span_str("12")};
        typed_header_encode(&(struct typed_header){span_of(&name, 1), v}, list);
    }
}

static void run(const struct predicate *filter, const struct sql_action *action) {
    struct buf list;
    buf_init(&list, SIZE_MAX);
    add_headers(&list);
    struct message_fields m = {.headers = buf_span(&list)};
    struct evaluation ev = {0};
    if (filter != NULL)
        (void)predicate_matches(filter, &(struct predicate_input){.message = &m});
    if (action != NULL)
        sql_action_run(action, span_str("rule"), &m, &ev);
    assert(ev.error != NULL || properties_headers_check(m.headers));
    evaluation_release(&ev);
    buf_release(&list);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct predicate_error error = {0};
    struct predicate *filter = sql_filter_parse(span_of(data, size), NULL, &error);
    assert(filter != NULL || (error.text != NULL && error.at <= size));
    struct sql_action *action = sql_action_parse(span_of(data, size), NULL, &error);
    run(filter, action);
    predicate_free(filter);
    sql_action_free(action);

    struct json *array = json_parse(span_of(data, size), &(struct json_error){0});
    struct routing_rules *rules = routing_rules_compile(array, &(struct rule_error){0});
    json_free(array);
    for (size_t i = 0; rules != NULL && i < rules->count; i++)
        run(rules->items[i].filter, rules->items[i].action);
    routing_rules_free(rules);
    return 0;
}
