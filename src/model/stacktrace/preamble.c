#include "model/stacktrace/preamble.h"

#include "model/stacktrace/scan.h"

#define TASK "nixie-task "
#define APPLICATION "nixie-application "
#define HOST "nixie-host "

static struct span take_value(struct span *text, const char *label) {
    return remove_prefix(text, label) ? take_line(text) : (struct span){0};
}

struct preamble preamble_read(struct span text) {
    struct preamble p = {.rest = text};
    (void)take_value(&p.rest, TASK);
    p.application = take_value(&p.rest, APPLICATION);
    p.host = take_value(&p.rest, HOST);
    return p;
}

void preamble_restore_labels(struct span original, struct span masked, struct buf *out) {
    static const char *const labels[] = {TASK, APPLICATION, HOST};
    for (size_t i = 0; i < sizeof labels / sizeof *labels; i++) {
        const struct span line = before_word(masked, "\n"), value = after_word(line, " ");
        if (!span_starts_with(original, labels[i]) || value.n == 0 || line.n == masked.n)
            continue;
        buf_add_str(out, labels[i]);
        buf_add_span(out, value);
        buf_add_byte(out, '\n');
        (void)take_line(&original);
        (void)take_line(&masked);
    }
    buf_add_span(out, masked);
}
