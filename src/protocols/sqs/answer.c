#include "protocols/sqs/answer.h"

#include <assert.h>
#include <string.h>

void xml_escape(struct span text, struct buf *out) {
    size_t from = 0;
    for (size_t i = 0; i < text.n; i++) {
        const char *escape = text.p[i] == '&'    ? "&amp;"
                             : text.p[i] == '<'  ? "&lt;"
                             : text.p[i] == '>'  ? "&gt;"
                             : text.p[i] == '"'  ? "&quot;"
                             : text.p[i] == '\r' ? "&#xD;"
                                                 : NULL;
        if (escape == NULL)
            continue;
        buf_add(out, text.p + from, i - from);
        buf_add_str(out, escape);
        from = i + 1;
    }
    buf_add(out, text.p + from, text.n - from);
}

/* -- levels ---------------------------------------------------------------------------------- */

static void push(struct answer *a, struct answer_level level) {
    assert(a->depth < ANSWER_DEPTH);
    a->levels[a->depth++] = level;
    if (!a->is_xml)
        json_begin(&a->json, level.end == ']' ? '[' : '{');
    else if (level.element != NULL)
        buf_printf(a->out, "<%s>", level.element);
}

void answer_close(struct answer *a) {
    assert(a->depth > 0);
    const struct answer_level *level = &a->levels[--a->depth];
    if (!a->is_xml)
        json_end(&a->json, level->end);
    else if (level->element != NULL)
        buf_printf(a->out, "</%s>", level->element);
}

static const char *item_name(const struct answer *a) {
    assert(a->depth > 0 && a->levels[a->depth - 1].item != NULL);
    return a->levels[a->depth - 1].item;
}

void answer_begin(struct answer *a, bool is_xml, struct buf *out) {
    *a = (struct answer){.is_xml = is_xml, .out = out};
    json_writer_init(&a->json, out);
    if (!is_xml)
        json_begin(&a->json, '{');
}

void answer_end(struct answer *a) {
    assert(a->depth == 0);
    if (!a->is_xml)
        json_end(&a->json, '}');
}

/* -- members --------------------------------------------------------------------------------- */

static void put_element(struct answer *a, const char *name, struct span text) {
    buf_printf(a->out, "<%s>", name);
    xml_escape(text, a->out);
    buf_printf(a->out, "</%s>", name);
}

void answer_text(struct answer *a, const char *name, struct span text) {
    if (a->is_xml) {
        put_element(a, name, text);
        return;
    }
    json_name(&a->json, name);
    json_put_string(&a->json, text);
}

void answer_str(struct answer *a, const char *name, const char *text) {
    answer_text(a, name, span_str(text));
}

void answer_flag(struct answer *a, const char *name, bool value) {
    if (a->is_xml) {
        answer_str(a, name, value ? "true" : "false");
        return;
    }
    json_name(&a->json, name);
    json_put_bool(&a->json, value);
}

void answer_number(struct answer *a, const char *name, int64_t value) {
    if (a->is_xml) {
        buf_printf(a->out, "<%s>%lld</%s>", name, (long long)value, name);
        return;
    }
    json_name(&a->json, name);
    json_put_i64(&a->json, value);
}

void answer_base64(struct answer *a, const char *name, struct span bytes) {
    if (a->is_xml) {
        buf_printf(a->out, "<%s>", name);
        base64_encode(bytes, a->out);
        buf_printf(a->out, "</%s>", name);
        return;
    }
    json_name(&a->json, name);
    json_put_base64(&a->json, bytes);
}

/* -- lists and maps -------------------------------------------------------------------------- */

void answer_list(struct answer *a, const char *name, const char *item) {
    if (!a->is_xml)
        json_name(&a->json, name);
    push(a, (struct answer_level){.item = item, .end = ']'});
}

void answer_item(struct answer *a) {
    push(a, (struct answer_level){.element = item_name(a), .end = '}'});
}

void answer_item_text(struct answer *a, struct span text) {
    if (a->is_xml)
        put_element(a, item_name(a), text);
    else
        json_put_string(&a->json, text);
}

void answer_map(struct answer *a, const char *name, const char *item) {
    if (!a->is_xml)
        json_name(&a->json, name);
    push(a, (struct answer_level){.item = item, .end = '}'});
}

/* Begins an entry: its value follows. */
static void put_name(struct answer *a, struct span name) {
    const char *item = item_name(a);
    if (a->is_xml) {
        buf_printf(a->out, "<%s>", item);
        put_element(a, strcmp(item, "Tag") == 0 ? "Key" : "Name", name);
        return;
    }
    json_put_string(&a->json, name); /* json_name trusts its names: this one is a client's */
    buf_add_byte(a->out, ':');
    a->json.after_name = true;
}

void answer_entry_text(struct answer *a, struct span name, struct span text) {
    put_name(a, name);
    if (a->is_xml) {
        put_element(a, "Value", text);
        buf_printf(a->out, "</%s>", item_name(a));
    } else {
        json_put_string(&a->json, text);
    }
}

void answer_entry(struct answer *a, struct span name) {
    put_name(a, name);
    push(a, (struct answer_level){.element = "Value", .end = '}'});
}

void answer_entry_close(struct answer *a) {
    answer_close(a);
    if (a->is_xml)
        buf_printf(a->out, "</%s>", item_name(a));
}
