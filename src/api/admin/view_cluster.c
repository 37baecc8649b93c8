#include "api/admin/view_cluster.h"

#include "api/view.h"

#include <string.h>

/* Lines "NAME ADDRESS:PORT" as an object. */
static void put_addresses(struct json_writer *w, const char *doors) {
    json_name(w, "addresses");
    json_begin(w, '{');
    for (const char *line = doors; *line != '\0';) {
        size_t n = strcspn(line, "\n"), name = strcspn(line, " \n");
        char text[32];
        if (name < n && name < sizeof text) {
            memcpy(text, line, name);
            text[name] = '\0';
            view_text(w, text, span_of(line + name + 1, n - name - 1));
        }
        line += line[n] == '\n' ? n + 1 : n;
    }
    json_end(w, '}');
}

static void put_different_settings(struct json_writer *w, const char *names) {
    json_name(w, "different_settings");
    json_begin(w, '[');
    while (*names != '\0') {
        size_t n = strcspn(names, ",");
        json_put_string(w, span_of(names, n));
        names += n + strspn(names + n, ", ");
    }
    json_end(w, ']');
}

static void put_node(struct json_writer *w, const struct cluster_node *n) {
    json_begin(w, '{');
    view_str(w, "name", n->name);
    view_flag(w, "leads", n->leads);
    view_flag(w, "away", n->is_away);
    view_flag(w, "full", n->is_full);
    view_flag(w, "hung", n->is_hung);
    view_number(w, "behind_bytes", n->behind_bytes);
    json_name(w, "heard_ms_ago");
    json_put_i64(w, n->heard_ms_ago);
    view_str(w, "version", n->version);
    put_addresses(w, n->doors);
    view_flag(w, "incomplete", n->is_incomplete);
    view_text_or_null(w, "kafka_error", span_str(n->error));
    put_different_settings(w, n->different_settings);
    json_end(w, '}');
}

void view_cluster(const struct cluster_view *v, struct json_writer *w) {
    const char *leader = "";
    for (unsigned i = 0; i < v->count; i++)
        leader = v->nodes[i].leads ? v->nodes[i].name : leader;
    json_begin(w, '{');
    view_text_or_null(w, "leader", span_str(leader));
    view_number(w, "epoch", v->epoch);
    json_name(w, "confirmed_ms_ago");
    json_put_i64(w, v->confirmed_ms_ago);
    json_name(w, "kafka_errors");
    json_begin(w, '[');
    for (const struct cluster_error *e = v->errors; e < v->errors + v->error_count; e++) {
        if (e->count == 0)
            continue;
        json_begin(w, '{');
        view_str(w, "kind", e->kind);
        view_number(w, "count", e->count);
        view_flag(w, "current", e->is_current);
        view_str(w, "message", e->text);
        json_end(w, '}');
    }
    json_end(w, ']');
    json_name(w, "nodes");
    json_begin(w, '[');
    for (unsigned i = 0; i < v->count; i++)
        put_node(w, &v->nodes[i]);
    json_end(w, ']');
    view_number(w, "count", v->count);
    json_end(w, '}');
}
