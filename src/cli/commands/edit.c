/* nixie edit: a changed copy of a dead letter is sent in its place. */
#include "cli/ask.h"
#include "cli/commands/commands.h"
#include "cli/edit/change.h"
#include "cli/edit/editor.h"
#include "cli/edit/patch_args.h"
#include "cli/input.h"
#include "cli/jobs/confirmations.h"
#include "cli/jobs/send_check.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/remote.h"
#include "cli/shared/story.h"
#include "cli/text.h"
#include "model/message.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

struct edit {
    /* as asked for */
    const char *queue;
    int64_t id;
    const char *file; /* the payload; "-": standard input */
    bool is_headers;  /* in the editor: the headers instead of the payload */
    struct patch_args patch_args;
    const char *topic, *reason;
    bool force, is_sure, is_dry_run;
    bool is_collected; /* by a source */
    bool is_kept;      /* it was sent to the source's broker already */
    bool is_masked;
    bool is_decoded; /* the payloads below are the text of the decoded value */
    bool is_json;    /* and that is JSON, which the editor shows indented */

    char what[300];                      /* queue and id, for messages */
    struct buf payload, headers;         /* of the letter; headers as JSON, empty: none */
    struct buf new_payload, new_headers; /* of the copy */
    struct buf patch;                    /* JSON; empty: none */
};

static void edit_init(struct edit *e) {
    buf_init(&e->payload, REMOTE_REPLY_MAX);
    buf_init(&e->headers, REMOTE_REPLY_MAX);
    buf_init(&e->new_payload, LIMIT_PAYLOAD_MOST + 1);
    buf_init(&e->new_headers, REMOTE_REPLY_MAX);
    buf_init(&e->patch, TEXT_BYTES_MAX);
}

static void edit_release(struct edit *e) {
    buf_release(&e->payload);
    buf_release(&e->headers);
    buf_release(&e->new_payload);
    buf_release(&e->new_headers);
    buf_release(&e->patch);
}

/* -- the letter ------------------------------------------------------------------------------ */

static int check_dead(struct edit *e, const struct cli *cli, const struct json *letter) {
    struct span status = reply_text(letter, "status");
    int64_t copy = reply_number(letter, "edited_to", 0);
    bool is_moved = json_get(letter, "death") != NULL && !span_equal_str(status, "discarded");
    e->is_kept =
        span_equal_str(status, "not_returned") || (e->force && span_equal_str(status, "sent"));
    if (!span_equal_str(status, "dead") && !e->is_kept && !is_moved) {
        struct buf text;
        buf_init(&text, TEXT_BYTES_MAX);
        text_escape(status, TEXT_ONE_LINE, &text);
        cli_error(cli, "%s is %.*s: %s", e->what, (int)text.n, (const char *)text.p,
                  span_equal_str(status, "sent")
                      ? "it may still return; use --force to send a copy now"
                      : "only a dead letter can be edited");
        buf_release(&text);
        return CLI_CONFLICT;
    }
    if (copy > 0 && !e->force) {
        cli_error(cli, "%s: an edited copy was sent in its place: %lld (--force sends another)",
                  e->what, (long long)copy);
        return CLI_CONFLICT;
    }
    return -1;
}

/* Replaces both buffers with the content of a letter, or of one side of a preview. False if it is invalid. */
static bool read_content(const struct json *message, bool is_decoded, struct buf *headers,
                         struct buf *payload) {
    buf_clear(headers);
    buf_clear(payload);
    if (json_is(json_get(message, "headers"), JSON_OBJECT))
        json_dump_exact(json_get(message, "headers"), headers);
    const struct json *decoded = json_get(message, "decoded"), *value = json_get(decoded, "value");
    struct span base64 = reply_text(message, "payload_base64");
    if (is_decoded && span_equal_str(reply_text(decoded, "format"), "text") && value != NULL)
        buf_add_span(payload, reply_text(decoded, "value"));
    else if (is_decoded && value != NULL)
        json_dump_exact(value, payload);
    else if (base64.n > 0)
        return base64_decode(base64, payload) == OK;
    else
        buf_add_span(payload, reply_text(message, "payload"));
    return true;
}

static bool is_json_document(struct span text) {
    struct json *root = json_parse_container(text);
    json_free(root);
    return root != NULL;
}

static bool uses_editor(const struct edit *e) {
    return e->patch.n == 0 && e->file == NULL;
}

static int read_letter(struct edit *e, struct remote *r) {
    remote_begin_queue(r, e->queue);
    buf_printf(&r->path, "/messages/%lld", (long long)e->id);
    int code = remote_call(r, "GET", e->what);
    if (code < 0)
        code = check_dead(e, r->cli, r->reply);
    if (code >= 0)
        return code;
    e->is_collected = json_get(r->reply, "source") != NULL;
    e->is_masked = json_get(r->reply, "masked") != NULL;
    const struct json *decoded = json_get(r->reply, "decoded");
    const struct span format = reply_text(decoded, "format");
    e->is_decoded = uses_editor(e) && !e->is_headers && json_get(decoded, "value") != NULL;
    e->is_json = e->is_decoded && !span_equal_str(format, "text");
    if (e->is_decoded && (span_equal_str(format, "protobuf") || span_equal_str(format, "amqp"))) {
        cli_error(r->cli,
                  "%s: the fields of %s payload cannot be edited; replace it with --payload",
                  e->what, span_equal_str(format, "amqp") ? "an AMQP-encoded" : "a Protobuf");
        return CLI_FAILED;
    }
    if (!read_content(r->reply, e->is_decoded, &e->headers, &e->payload)) {
        cli_error(r->cli, "%s: the server sent invalid base64", e->what);
        return CLI_FAILED;
    }
    /* The server then restores the formatting that a mask removed, or applies a source's schema. */
    e->is_decoded |= uses_editor(e) && !e->is_headers && decoded == NULL &&
                     (e->is_masked || e->is_collected) && is_json_document(buf_span(&e->payload));
    return -1;
}

/* -- the copy -------------------------------------------------------------------------------- */

/* Replaces new_headers by them as compact JSON; empty when there are none. */
static int take_headers(struct edit *e, const struct cli *cli) {
    struct json_error error;
    struct span text = buf_span(&e->new_headers);
    size_t spaces = 0;
    while (spaces < text.n && memchr(" \t\r\n", text.p[spaces], 4) != NULL)
        spaces++;
    if (spaces == text.n) {
        buf_clear(&e->new_headers);
        return -1;
    }
    struct json *v = json_parse(text, &error);
    if (v == NULL) {
        cli_error(cli, "the headers: line %d, column %d: %s", error.line, error.column, error.text);
        return CLI_FAILED;
    }
    bool is_object = json_is(v, JSON_OBJECT);
    if (is_object) {
        buf_clear(&e->new_headers);
        if (json_count(v) > 0)
            json_dump_exact(v, &e->new_headers);
    } else {
        cli_error(cli, "the headers: must be a JSON object");
    }
    json_free(v);
    return is_object ? -1 : CLI_FAILED;
}

static int edit_headers(struct edit *e, const struct cli *cli) {
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    text_add_json(e->headers.n > 0 ? buf_span(&e->headers) : span_str("{}"), true, 0, &text);
    buf_add_byte(&text, '\n');
    int code = editor_run(cli, buf_span(&text), LIMIT_PAYLOAD_MOST, &e->new_headers);
    buf_release(&text);
    if (code >= 0)
        return code;
    code = take_headers(e, cli);
    if (code >= 0)
        editor_keep(cli, buf_span(&e->new_headers));
    return code;
}

static int edit_payload(struct edit *e, const struct cli *cli) {
    if (e->is_json) {
        struct buf indented;
        buf_init(&indented, REMOTE_REPLY_MAX);
        text_add_json(buf_span(&e->payload), true, 0, &indented);
        buf_add_byte(&indented, '\n');
        buf_release(&e->payload);
        e->payload = indented;
    }
    return editor_run(cli, buf_span(&e->payload), LIMIT_PAYLOAD_MOST, &e->new_payload);
}

/* Fills new_payload and new_headers. */
static int make_copy(struct edit *e, const struct cli *cli) {
    if (e->is_headers) {
        buf_add_span(&e->new_payload, buf_span(&e->payload));
        return edit_headers(e, cli);
    }
    buf_add_span(&e->new_headers, buf_span(&e->headers));
    if (e->file != NULL)
        return input_read_payload(cli, e->file, LIMIT_PAYLOAD_MOST, &e->new_payload);
    int code = edit_payload(e, cli);
    if (code >= 0 || !e->is_decoded || span_is_utf8(buf_span(&e->new_payload)))
        return code;
    cli_error(cli, "%s: the edited text is not UTF-8", e->what);
    editor_keep(cli, buf_span(&e->new_payload));
    return CLI_FAILED;
}

/* -- sending it ------------------------------------------------------------------------------ */

static void write_body(const struct edit *e, bool is_dry_run, struct json_writer *w) {
    json_begin(w, '{');
    if (e->patch.n > 0) {
        json_name(w, "patch");
        json_put_raw(w, buf_span(&e->patch));
    } else if (e->is_headers) {
        json_name(w, "headers");
        json_put_raw(w, e->new_headers.n > 0 ? buf_span(&e->new_headers) : span_str("null"));
    } else if (e->is_decoded || payload_is_text(buf_span(&e->new_payload))) {
        json_name(w, e->is_decoded ? "payload_decoded" : "payload");
        json_put_string(w, buf_span(&e->new_payload));
    } else {
        json_name(w, "payload_base64");
        json_put_base64(w, buf_span(&e->new_payload));
    }
    body_put_flag(w, "force", e->force);
    body_put_text(w, "reason", e->reason);
    body_put_text(w, "topic", e->topic);
    body_put_flag(w, "dry_run", is_dry_run);
    json_end(w, '}');
}

static void post(const struct edit *e, struct remote *r, bool is_dry_run) {
    struct json_writer w;
    remote_begin_queue(r, e->queue);
    buf_printf(&r->path, "/messages/%lld/edit", (long long)e->id);
    json_writer_init(&w, &r->body);
    write_body(e, is_dry_run, &w);
    remote_run(r, "POST", is_dry_run ? SEND_CHECK_WAIT_S : 0);
}

static bool read_preview(struct edit *e, const struct remote *r, bool is_decoded) {
    return read_content(json_get(r->reply, "before"), is_decoded, &e->headers, &e->payload) &&
           read_content(json_get(r->reply, "after"), is_decoded, &e->new_headers, &e->new_payload);
}

/* Leaves the server's check in r->reply, if one is needed. The server applies a patch and validates a decoded
 * value, so for those a refusal ends the command before any question. */
static int check_copy(struct edit *e, struct remote *r) {
    const bool is_required = e->is_dry_run || e->patch.n > 0 || e->is_decoded;
    if (!is_required && r->cli->quiet)
        return -1;
    post(e, r, true);
    int code = is_required ? remote_check(r, e->what) : -1; /* else the edit reports any error */
    if (code >= 0 || e->patch.n == 0)
        return code;
    /* If only a wrapper has changed, the decoded values are equal. */
    if (read_preview(e, r, true) &&
        (!span_equal(buf_span(&e->payload), buf_span(&e->new_payload)) ||
         read_preview(e, r, false)))
        return -1;
    cli_error(r->cli, "%s: the server sent invalid base64", e->what);
    return CLI_FAILED;
}

static void show_changes(const struct edit *e) {
    struct buf text = {.max = TEXT_BYTES_MAX};
    change_add("headers", buf_span(&e->headers), buf_span(&e->new_headers), &text);
    change_add("payload", buf_span(&e->payload), buf_span(&e->new_payload), &text);
    if (text.n > 0)
        (void)fwrite(text.p, 1, text.n, stderr);
    buf_release(&text);
}

/* The output is the check alone, as for a replay. */
static int show_dry_run(const struct edit *e, const struct remote *r) {
    if (!r->cli->quiet)
        show_changes(e);
    struct buf text = {.max = SIZE_MAX};
    struct json_writer w;
    json_writer_init(&w, &text);
    json_begin(&w, '{');
    for (size_t i = 0; json_is(r->reply, JSON_OBJECT) && i < json_count(r->reply); i++) {
        const struct span name = json_name_at(r->reply, i);
        if (span_equal_str(name, "before") || span_equal_str(name, "after"))
            continue;
        json_name(&w, (const char *)name.p);
        json_put_value(&w, json_member_at(r->reply, i));
    }
    json_end(&w, '}');
    struct json *check = json_parse_container(buf_span(&text));
    const int code = out_only(r->cli, check != NULL ? check : r->reply);
    json_free(check);
    buf_release(&text);
    return code;
}

static int confirm(const struct edit *e, const struct remote *r) {
    const struct cli *cli = r->cli;
    if (!e->is_sure || !cli->quiet)
        show_changes(e);
    if (!cli->quiet && remote_is_success(r))
        send_check_show(cli, r->reply);
    struct buf text = {.max = TEXT_BYTES_MAX};
    buf_add_str(&text, "Send this copy of ");
    text_escape(span_str(e->what), TEXT_ONE_LINE, &text);
    buf_add_str(&text, "?");
    buf_add_byte(&text, '\0');
    int code = e->is_sure ? -1 : ask_yes(cli, (const char *)text.p);
    buf_release(&text);
    return code;
}

static const struct column columns[] = {
    {.title = "ID", .member = "id", .is_right = true},
    {.title = "STATUS", .member = "status"},
    {.title = "COPY OF", .member = "parent_id", .is_right = true},
    {.title = "QUEUE", .member = "queue", .is_name = true},
};

static int send_copy(const struct edit *e, struct remote *r) {
    post(e, r, false);
    int code = remote_check(r, e->what);
    if (code >= 0)
        return code;
    cli_note(r->cli, "%s: sent as %lld; the original remains %s", e->what,
             (long long)reply_number(r->reply, "id", 0),
             e->is_kept ? "as a kept copy" : "a dead letter");
    struct buf unconfirmed = {.max = SIZE_MAX};
    confirmations_add(&unconfirmed, r);
    code = out_one(r->cli, OUT_COLUMNS(columns), r->reply);
    if (code == CLI_DONE)
        code = confirmations_await(r, e->queue, buf_span(&unconfirmed));
    buf_release(&unconfirmed);
    return code;
}

static bool is_unchanged(const struct edit *e) {
    return span_equal(buf_span(&e->payload), buf_span(&e->new_payload)) &&
           span_equal(buf_span(&e->headers), buf_span(&e->new_headers));
}

static int report_unchanged(const struct edit *e, const struct cli *cli) {
    cli_note(cli, "%s: unchanged; nothing was sent", e->what);
    return CLI_DONE;
}

static int run(struct edit *e, struct remote *r) {
    int code = read_letter(e, r);
    if (code < 0 && e->patch.n == 0)
        code = make_copy(e, r->cli);
    if (code >= 0)
        return code;
    if (e->patch.n == 0 && is_unchanged(e))
        return report_unchanged(e, r->cli);
    code = check_copy(e, r);
    /* A preview does not show changes to masked values, and a very large letter has none. */
    if (code < 0 && !e->is_masked && json_get(r->reply, "after") != NULL && is_unchanged(e))
        return report_unchanged(e, r->cli);
    if (code < 0) {
        code = e->is_dry_run ? show_dry_run(e, r) : confirm(e, r);
        if (code >= 0)
            return code;
        code = send_copy(e, r);
    }
    if (code != CLI_DONE && uses_editor(e))
        editor_keep(r->cli, buf_span(e->is_headers ? &e->new_headers : &e->new_payload));
    return code;
}

/* -- the command ----------------------------------------------------------------------------- */

static int check(const struct cli *cli, struct edit *e) {
    bool is_patch = patch_args_given(&e->patch_args);
    if (is_patch + e->is_headers + (e->file != NULL) > 1)
        return cli_usage_error(
            cli, "--payload, --headers, or --set, --remove and --header: only one of them");
    if (!is_patch && e->file == NULL && !isatty(STDIN_FILENO))
        return cli_usage_error(
            cli,
            "cannot open an editor without a terminal; use --payload, --set, --remove or --header");
    if (!e->is_sure && !e->is_dry_run && !isatty(STDIN_FILENO))
        return cli_usage_error(cli, "cannot prompt without a terminal; this needs --yes");
    return is_patch ? patch_args_build(&e->patch_args, cli, &e->patch) : -1;
}

static struct edit given;

static const struct option_spec options[] = {
    {.name = "payload",
     .value = "FILE",
     .text = &given.file,
     .help = "read the new payload from FILE (-: standard input)"},
    {.name = "headers",
     .flag = &given.is_headers,
     .help = "edit the headers, as JSON, instead of the payload"},
    PATCH_OPTION_SET(given.patch_args),
    PATCH_OPTION_REMOVE(given.patch_args),
    PATCH_OPTION_HEADER(given.patch_args),
    {.name = "force",
     .flag = &given.force,
     .help = "send even if an edited copy was already sent, or the topic is compacted"},
    OPTION_TOPIC(&given.topic),
    {.name = "dry-run",
     .flag = &given.is_dry_run,
     .help = "print the check of the destination, and send nothing"},
    OPTION_REASON(&given.reason),
    OPTION_YES(&given.is_sure),
    OPTION_END,
};

static int run_edit(struct cli *cli, char **args) {
    int code = story_read_id(cli, args[1], &given.id);
    if (code >= 0)
        return code;
    given.queue = args[0];
    (void)snprintf(given.what, sizeof given.what, "%s %lld", given.queue, (long long)given.id);
    edit_init(&given);
    code = check(cli, &given);
    if (code < 0)
        code = run(&given, cli->remote);
    edit_release(&given);
    return code;
}

const struct command edit_command = {
    .name = "edit",
    .summary = "Resend a modified copy of a dead letter",
    .usage = "QUEUE ID [options]",
    .help =
        "Unless an option specifies the change, the payload opens in $VISUAL, $EDITOR or vi. The command\n"
        "shows the changes and asks for confirmation. The original is kept and records the id of the copy.\n",
    .examples =
        "  nixie edit emails 42\n"
        "  nixie edit emails 42 --set 'payload.to=\"ann@example.org\"' --header tenant=acme --yes\n"
        "  nixie edit emails 42 --payload corrected.json\n",
    .args_min = 2,
    .args_max = 2,
    .takes_queue = true,
    .options = options,
    .run = run_edit,
};
