#include "api/front.h"
#include "api/view.h"

#include "service/settings.h"

/* Names of files may be any bytes, JSON is UTF-8. Null when there are none. */
static void put_bytes(struct json_writer *w, const char *name, struct buf *b) {
    bool is_good = span_is_utf8(buf_span(b));
    for (size_t i = 0; !is_good && i < b->n; i++)
        b->p[i] = b->p[i] < 0x80 ? b->p[i] : '?';
    view_text_or_null(w, name, buf_span(b));
}

static void put_setting(const struct settings *settings, const struct settings_row *row,
                        const struct given *g, struct json_writer *w) {
    const struct setting *s = row->setting;
    struct buf value, place;
    buf_init(&value, SIZE_MAX);
    buf_init(&place, SIZE_MAX);
    if (g != NULL) {
        given_show(g, &value);
        given_show_place(settings, g, &place);
    }
    json_begin(w, '{');
    view_str(w, "name", s->name);
    put_bytes(w, "value", &value);
    view_text_or_null(w, "default", span_str(s->otherwise != NULL ? s->otherwise : ""));
    put_bytes(w, "from", &place);
    view_flag(w, "changes_on_reload", s->traits & SETTING_LIVE);
    view_flag(w, "awaits_restart", row->is_waiting);
    json_end(w, '}');
    buf_release(&value);
    buf_release(&place);
}

void handle_config(struct call *c) {
    const struct settings *s = c->service->settings;
    struct json_writer w;
    json_writer_init(&w, c->reply.body);
    json_begin(&w, '{');
    struct buf file;
    buf_init(&file, SIZE_MAX);
    buf_add_str(&file, s->file != NULL ? s->file : "");
    put_bytes(&w, "file", &file);
    buf_release(&file);
    view_flag(&w, "file_has_changed", settings_file_has_changed(s));
    json_name(&w, "settings");
    json_begin(&w, '[');
    for (size_t i = 0; i < s->row_count; i++) {
        const struct settings_row *row = &s->rows[i];
        if (row->setting->traits & SETTING_OPTION_ONLY || row->setting->help == NULL)
            continue;
        const struct given *g = settings_next(s, row, NULL);
        do
            put_setting(s, row, g, &w);
        while (g != NULL && (g = settings_next(s, row, g)) != NULL);
    }
    json_end(&w, ']');
    json_end(&w, '}');
}
