#include "protocols/sqs/batch.h"

static bool read_id(struct call *c, struct batch *b, size_t i, const char *name) {
    struct batch_entry *entry = &b->entries[i];
    if (!member_string(c, entry->in, "Id", &entry->id))
        return false;
    if (entry->id.p == NULL)
        return call_fail(c, FAULT_MISSING_PARAMETER,
                         "The request must contain the parameter %s.%zu.Id.", name, i + 1);
    if (!name_is_plain(entry->id))
        return call_fail(c, FAULT_INVALID_BATCH_ENTRY_ID, NULL);
    for (size_t k = 0; k < i; k++) {
        if (span_equal(b->entries[k].id, entry->id))
            return call_fail(c, FAULT_BATCH_ENTRY_IDS_NOT_DISTINCT, "Id %.*s repeated.",
                             SPAN_ARGS(entry->id));
    }
    return true;
}

bool batch_read(struct call *c, struct batch *b, const char *name) {
    const struct json *entries;
    *b = (struct batch){0};
    buf_init(&b->texts, SIZE_MAX);
    if (!member_list(c, c->in, "Entries", &entries))
        return false;
    size_t n = json_count(entries);
    if (n == 0)
        return call_fail(c, FAULT_EMPTY_BATCH_REQUEST,
                         "There should be at least one %s in the request.", name);
    if (n > BATCH_MAX)
        return call_fail(c, FAULT_TOO_MANY_ENTRIES,
                         "Maximum number of entries per request are 10. You have sent %zu.", n);
    b->n = n;
    for (size_t i = 0; i < n; i++) {
        b->entries[i].in = json_at(entries, i);
        if (!read_id(c, b, i, name))
            return false;
    }
    return true;
}

void batch_release(struct batch *b) {
    buf_release(&b->texts);
}

void batch_note(struct call *c, struct batch *b, size_t i) {
    struct batch_entry *entry = &b->entries[i];
    struct span text =
        c->sqs->message.n > 0 ? buf_span(&c->sqs->message) : span_str(fault_form(c->fault)->text);
    entry->fault = c->fault;
    entry->text_at = b->texts.n;
    entry->text_bytes = text.n;
    buf_add_span(&b->texts, text);
    buf_clear(&c->sqs->message);
    c->fault = FAULT_NONE;
}

static void answer_failures(struct call *c, const struct batch *b) {
    bool has_some = false;
    for (size_t i = 0; i < b->n; i++) {
        const struct batch_entry *entry = &b->entries[i];
        if (entry->fault == FAULT_NONE)
            continue;
        if (!has_some)
            answer_list(&c->out, "Failed", "BatchResultErrorEntry");
        has_some = true;
        answer_item(&c->out);
        answer_text(&c->out, "Id", entry->id);
        answer_flag(&c->out, "SenderFault", !fault_is_ours(entry->fault));
        answer_str(&c->out, "Code", fault_form(entry->fault)->code);
        answer_text(&c->out, "Message", span_of(b->texts.p + entry->text_at, entry->text_bytes));
        answer_close(&c->out);
    }
    if (has_some)
        answer_close(&c->out);
}

void batch_answer(struct call *c, const struct batch *b, const char *item,
                  void (*put)(struct call *c, void *ctx, size_t i), void *ctx) {
    bool has_some = false;
    for (size_t i = 0; i < b->n; i++) {
        if (b->entries[i].fault != FAULT_NONE)
            continue;
        if (!has_some)
            answer_list(&c->out, "Successful", item);
        has_some = true;
        answer_item(&c->out);
        answer_text(&c->out, "Id", b->entries[i].id);
        if (put != NULL)
            put(c, ctx, i);
        answer_close(&c->out);
    }
    if (has_some)
        answer_close(&c->out);
    answer_failures(c, b);
}
