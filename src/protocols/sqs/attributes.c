#include "protocols/sqs/attributes.h"

#include "wire/sqs/md5.h"

/* -- what is sent ------------------------------------------------------------------------------ */

static bool read_value(struct call *c, const struct json *v, struct span name, struct span type,
                       struct attributes *a) {
    bool is_binary = attribute_type_is(type, "Binary");
    struct span text, value;
    if (!is_binary && !attribute_type_is(type, "String") && !attribute_type_is(type, "Number"))
        return call_fail(c, FAULT_INVALID_PARAMETER,
                         "The type of message (user) attribute '%.*s' is invalid. You must use "
                         "only the following supported type prefixes: Binary, Number, String.",
                         SPAN_ARGS(name));
    if (!member_string(c, v, is_binary ? "BinaryValue" : "StringValue", &text))
        return false;
    if (text.n == 0)
        return call_fail(c, FAULT_INVALID_PARAMETER,
                         "Message (user) attribute '%.*s' must contain a non-empty value of type "
                         "'%s'.",
                         SPAN_ARGS(name), is_binary ? "Binary" : "String");
    value = text;
    if (is_binary && !attributes_decode(a, text, &value))
        return call_fail(c, FAULT_SERIALIZATION, "%s", "A BinaryValue is not in base64.");
    if (!is_binary && !text_is_plain(text))
        return call_fail(c, FAULT_INVALID_MESSAGE_CONTENTS, NULL);
    if (attribute_type_is(type, "Number") && !attribute_is_number(text))
        return call_fail(c, FAULT_INVALID_PARAMETER,
                         "Can't cast the value of message (user) attribute '%.*s' to a number.",
                         SPAN_ARGS(name));
    attributes_add(a, name, type, value);
    return true;
}

static bool read_one(struct call *c, struct span name, const struct json *v, struct attributes *a) {
    struct span type;
    if (!attribute_name_is_valid(name))
        return call_fail(c, FAULT_INVALID_PARAMETER,
                         "The message attribute name '%.*s' is invalid. Attribute name can contain "
                         "A-Z, a-z, 0-9, underscore, hyphen, and period.",
                         SPAN_ARGS(name));
    if (!member_string(c, v, "DataType", &type))
        return false;
    return type.n > 0 ? read_value(c, v, name, type, a)
                      : call_fail(c, FAULT_INVALID_PARAMETER,
                                  "The message attribute '%.*s' must contain a non-empty message "
                                  "attribute type.",
                                  SPAN_ARGS(name));
}

static bool read_system(struct call *c, const struct json *entry, struct attributes *a) {
    const struct json *all;
    if (!member_map(c, entry, "MessageSystemAttributes", &all))
        return false;
    for (size_t i = 0; i < json_count(all); i++) {
        struct span name = json_name_at(all, i), type;
        if (!span_equal_str(name, "AWSTraceHeader"))
            return call_fail(c, FAULT_INVALID_PARAMETER,
                             "Message system attribute name '%.*s' is invalid.", SPAN_ARGS(name));
        if (!member_string(c, json_member_at(all, i), "DataType", &type) ||
            !member_string(c, json_member_at(all, i), "StringValue", &a->trace))
            return false;
        if (!span_equal_str(type, "String"))
            return call_fail(c, FAULT_INVALID_PARAMETER,
                             "The type of message (system) attribute '%.*s' is invalid. You must "
                             "use only the following supported type prefixes: String.",
                             SPAN_ARGS(name));
    }
    return true;
}

bool attributes_read(struct call *c, const struct json *entry, struct attributes *a) {
    attributes_init(a);
    const struct json *all;
    if (!read_system(c, entry, a) || !member_map(c, entry, "MessageAttributes", &all))
        return false;
    size_t n = json_count(all);
    if (n == 0)
        return true;
    if (n > ATTRIBUTES_MAX)
        return call_fail(c, FAULT_INVALID_PARAMETER,
                         "Number of message attributes [%zu] exceeds the allowed maximum [%d].", n,
                         ATTRIBUTES_MAX);
    attributes_reserve(a, all);
    for (size_t i = 0; i < n; i++) {
        if (!read_one(c, json_name_at(all, i), json_member_at(all, i), a))
            return false;
    }
    attributes_sort(a);
    return true;
}

/* -- what clients are told --------------------------------------------------------------------- */

static void add_md5(struct md5 *m, const struct attribute *a) {
    const uint8_t transport = attribute_type_is(a->type, "Binary") ? 2 : 1;
    md5_add_sized(m, a->name);
    md5_add_sized(m, a->type);
    md5_add(m, span_of(&transport, 1));
    md5_add_sized(m, a->value);
}

void attributes_md5(const struct attributes *a, char ret[static MD5_TEXT]) {
    struct md5 *m = md5_new();
    for (size_t i = 0; i < a->n; i++)
        add_md5(m, &a->items[i]);
    md5_end(m, ret);
}

void attributes_trace_md5(const struct attributes *a, char ret[static MD5_TEXT]) {
    struct md5 *m = md5_new();
    const struct attribute trace = {span_str("AWSTraceHeader"), span_str("String"), a->trace};
    add_md5(m, &trace);
    md5_end(m, ret);
}

void attributes_answer(const struct attributes *a, struct answer *out) {
    if (a->n == 0)
        return;
    char md5[MD5_TEXT];
    attributes_md5(a, md5);
    answer_str(out, "MD5OfMessageAttributes", md5);
    answer_map(out, "MessageAttributes", "MessageAttribute");
    for (size_t i = 0; i < a->n; i++) {
        const struct attribute *one = &a->items[i];
        answer_entry(out, one->name);
        if (attribute_type_is(one->type, "Binary"))
            answer_base64(out, "BinaryValue", one->value);
        else
            answer_text(out, "StringValue", one->value);
        answer_text(out, "DataType", one->type);
        answer_entry_close(out);
    }
    answer_close(out);
}
