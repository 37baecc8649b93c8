#include "api/sources/origin_json.h"

#include "api/view.h"
#include "model/source_record.h"

static void put_known(struct json_writer *w, const char *name, int64_t value) {
    json_name(w, name);
    if (value >= 0)
        json_put_i64(w, value);
    else
        json_put_null(w);
}

static void put_if_set(struct json_writer *w, const char *name, bool flag) {
    if (flag)
        view_flag(w, name, true);
}

void origin_view(struct span provenance, bool is_exact, struct json_writer *w) {
    struct source_origin o;
    if (!source_origin_unpack(provenance, &o))
        return;
    json_name(w, "source");
    json_begin(w, '{');
    view_text_or_null(w, "topic", o.topic);
    put_known(w, "partition", o.partition);
    if (o.message_id.n > 0)
        view_text(w, "offset", o.message_id);
    else
        put_known(w, "offset", o.offset);
    view_text_or_null(w, "consumer", o.consumer);
    put_known(w, "attempts", o.attempts);
    if (o.timestamp >= 0)
        put_known(w, "timestamp_ms", o.timestamp);
    view_text_if_any(w, "root_class", o.root_class);
    view_text_if_any(w, "dialect", o.dialect);
    view_text_if_any(w, "note", o.note);
    put_if_set(w, "live", o.is_live);
    put_if_set(w, "outbox", o.is_outbox_row);
    put_if_set(w, "unparsed", o.is_unparsed);
    put_if_set(w, "incomplete", o.is_incomplete);
    put_if_set(w, "needs_topic", o.needs_target);
    put_if_set(w, "possible_duplicate", o.is_possible_duplicate);
    if (o.read_from.n > 0) {
        json_name(w, "read_from");
        json_begin(w, '{');
        view_text(w, "topic", o.read_from);
        put_known(w, "partition", o.read_partition);
        put_known(w, "offset", o.read_offset);
        json_end(w, '}');
    }
    json_end(w, '}');
    if (is_exact) {
        json_name(w, "source_base64");
        json_put_base64(w, provenance);
    }
}
