#include "cli/transfer/carried.h"

#include "base/json_member.h"
#include "cli/out.h"
#include "cli/remote.h"
#include "cli/text.h"

static void add_count(const struct json *section, const char *name, const char *word,
                      struct buf *line) {
    int64_t n = reply_number(section, name, 0);
    if (n <= 0)
        return;
    buf_add_str(line, line->n > 0 ? ", " : "");
    text_add_grouped((uint64_t)n, line);
    buf_printf(line, " %s", word);
}

static void print_section(const struct json *report, const char *name) {
    const struct json *section = json_get(report, name);
    struct buf line;
    buf_init(&line, TEXT_BYTES_MAX);
    bool is_dry =
        json_is(json_get(report, "dry_run"), JSON_BOOL) && json_bool(json_get(report, "dry_run"));
    add_count(section, "made", is_dry ? "to make" : "made", &line);
    add_count(section, "changed", is_dry ? "to change" : "changed", &line);
    add_count(section, "there", "there already", &line);
    out_fact(name, line.n > 0 ? buf_span(&line) : span_str("none"));
    buf_release(&line);
}

static void print_page(const struct json *report, const char *const *sections) {
    for (size_t i = 0; sections[i] != NULL; i++)
        print_section(report, sections[i]);
    const struct json *items = json_get(report, "not_carried");
    size_t n = json_is(items, JSON_ARRAY) ? json_count(items) : 0;
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    int64_t all = reply_number(report, "not_carried_count", (int64_t)n);
    text_add_grouped(all > 0 ? (uint64_t)all : 0, &text);
    out_fact("not carried", buf_span(&text));
    for (size_t i = 0; i < n; i++) {
        buf_clear(&text);
        buf_add_str(&text, "  ");
        buf_add_span(&text, reply_text(json_at(items, i), "what"));
        buf_add_str(&text, ": ");
        buf_add_span(&text, reply_text(json_at(items, i), "why"));
        out_line(buf_span(&text));
    }
    if (all > (int64_t)n)
        out_line(span_str("  and others, which are not listed"));
    const struct json *warnings = json_get(report, "warnings");
    for (size_t i = 0; json_is(warnings, JSON_ARRAY) && i < json_count(warnings); i++) {
        if (json_is(json_at(warnings, i), JSON_STRING))
            out_fact("warning", json_string(json_at(warnings, i)));
    }
    buf_release(&text);
}

int carried_print(const struct cli *cli, const struct json *report, const char *const *sections) {
    if (cli->format == FORMAT_TABLE)
        print_page(report, sections);
    else
        out_document(cli, report);
    const int64_t skipped = reply_number(report, "not_carried_count", 0);
    const int code = out_check(cli, skipped > 0 ? CLI_PARTLY : CLI_DONE);
    if (skipped > 0)
        cli_error(cli, "items that %s carried over: %lld",
                  member_is_true(report, "dry_run") ? "would not be" : "were not",
                  (long long)skipped);
    return code;
}

void import_report_init(struct import_report *r, bool is_dry_run) {
    buf_init(&r->text, TEXT_BYTES_MAX);
    buf_init(&r->skipped, TEXT_BYTES_MAX);
    json_writer_init(&r->writer, &r->text);
    json_writer_init(&r->skipped_writer, &r->skipped);
    r->skipped_count = 0;
    json_begin(&r->skipped_writer, '[');
    json_begin(&r->writer, '{');
    json_name(&r->writer, "dry_run");
    json_put_bool(&r->writer, is_dry_run);
}

void import_report_release(struct import_report *r) {
    buf_release(&r->text);
    buf_release(&r->skipped);
}

void import_report_skip(struct import_report *r, struct span item, struct span reason) {
    json_begin(&r->skipped_writer, '{');
    member_put_text(&r->skipped_writer, "what", item);
    member_put_text(&r->skipped_writer, "why", reason);
    json_end(&r->skipped_writer, '}');
    r->skipped_count++;
}

void import_report_section(struct import_report *r, const char *name, int64_t created,
                           int64_t existing) {
    json_name(&r->writer, name);
    json_begin(&r->writer, '{');
    body_put_number(&r->writer, "made", created);
    body_put_number(&r->writer, "there", existing);
    json_end(&r->writer, '}');
}

int import_report_print(struct import_report *r, const struct cli *cli, const char *const *sections,
                        struct span warnings) {
    json_end(&r->skipped_writer, ']');
    body_put_number(&r->writer, "not_carried_count", r->skipped_count);
    json_name(&r->writer, "not_carried");
    json_put_raw(&r->writer, buf_span(&r->skipped));
    if (warnings.n > 0) {
        json_name(&r->writer, "warnings");
        json_put_raw(&r->writer, warnings);
    }
    json_end(&r->writer, '}');
    struct json *v = json_parse_stored(buf_span(&r->text));
    int code = carried_print(cli, v, sections);
    json_free(v);
    return code;
}
