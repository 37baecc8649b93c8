/* nixie push: sets, shows, tests or removes a queue's webhook endpoint, and rotates its secrets. */
#include "cli/commands/commands.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/remote.h"
#include "model/policy/push_policy.h"

#include <stdio.h>
#include <string.h>
#include <sys/random.h>

enum { KEY_BYTES = 32, TEST_WAIT_SECONDS = 600 };

static bool is_test, is_rotate, is_retire, is_off, is_external;
static const char *secret_name, *reason;

static const struct option_spec options[] = {
    {.name = "external",
     .flag = &is_external,
     .help = "the endpoint is somebody else's: its incidents go to the chat instead of the pager"},
    {.name = "test",
     .flag = &is_test,
     .help = "make one call without a message, and show its status and duration"},
    {.name = "rotate",
     .flag = &is_rotate,
     .help = "add a new secret; requests are signed with all secrets"},
    {.name = "retire", .flag = &is_retire, .help = "remove all secrets except the newest"},
    {.name = "off",
     .flag = &is_off,
     .help = "remove the endpoint and its secrets; messages stay in the queue"},
    {.name = "secret-name",
     .value = "NAME",
     .text = &secret_name,
     .max = 128,
     .help = "use this file in the server's secrets-dir instead of generating a secret"},
    OPTION_REASON(&reason),
    OPTION_END,
};

struct change {
    const char *queue, *url;
    const struct json *current; /* the queue, or NULL if it does not exist */
    struct buf secret;          /* if one is generated */
};

static const struct json *push_of(const struct json *queue) {
    return json_get(json_get(queue, "policy"), "push");
}

static int show(const struct cli *cli, const struct json *queue, struct span secret) {
    struct buf text;
    struct json_writer w;
    buf_init(&text, SIZE_MAX);
    json_writer_init(&w, &text);
    json_begin(&w, '{');
    json_name(&w, "queue");
    json_put_string(&w, reply_text(queue, "queue"));
    json_name(&w, "url");
    if (push_of(queue) != NULL)
        json_put_string(&w, reply_text(push_of(queue), "url"));
    else
        json_put_null(&w);
    body_put_number(&w, "secrets", (int64_t)json_count(json_get(push_of(queue), "secrets")));
    body_put_flag(&w, "external", push_is_external(push_of(queue)));
    if (secret.n > 0) {
        json_name(&w, "secret");
        json_put_string(&w, secret);
    }
    json_end(&w, '}');
    struct json *summary = json_parse(buf_span(&text), &(struct json_error){0});
    int code = out_only(cli, summary);
    json_free(summary);
    buf_release(&text);
    if (secret.n > 0)
        cli_note(cli, "give the secret to the receiver now: it cannot be shown again");
    if (json_is(json_get(queue, "paused"), JSON_OBJECT))
        cli_note(cli, "the queue is paused: nixie resume restarts delivery");
    else if (span_equal_str(reply_text(json_get(queue, "breaker"), "state"), "open"))
        cli_note(cli, "the circuit breaker is open: nixie resume restarts delivery at once");
    else if (json_get(queue, "throttled") != NULL)
        cli_note(cli, "the queue is throttled after a refused call: nixie resume ends its wait");
    return code;
}

static int test(struct remote *r, const char *queue) {
    remote_begin_queue(r, queue);
    buf_add_str(&r->path, "/push/test");
    remote_run(r, "POST", TEST_WAIT_SECONDS);
    int code = remote_check(r, queue);
    if (code >= 0)
        return code;
    code = out_only(r->cli, r->reply);
    return reply_text(r->reply, "error_class").n > 0 ? CLI_FAILED : code;
}

static bool generate_secret(struct buf *out) {
    uint8_t key[KEY_BYTES];
    if (getrandom(key, sizeof key, 0) != sizeof key)
        return false;
    buf_add_str(out, PUSH_SECRET_PREFIX);
    base64_encode(span_of(key, sizeof key), out);
    return true;
}

static void write_reference(struct json_writer *w, struct span name) {
    json_begin(w, '{');
    json_name(w, "name");
    json_put_string(w, name);
    json_end(w, '}');
}

/* The new secret, if any, followed by the first `kept` of the current ones. */
static void write_secrets(struct json_writer *w, const struct change *c, size_t kept) {
    const struct json *secrets = json_get(push_of(c->current), "secrets");
    json_name(w, "secrets");
    json_begin(w, '[');
    if (secret_name != NULL)
        write_reference(w, span_str(secret_name));
    else if (c->secret.n > 0)
        json_put_string(w, buf_span(&c->secret));
    for (size_t i = 0; i < kept && i < json_count(secrets); i++) {
        if (json_is(json_at(secrets, i), JSON_OBJECT))
            write_reference(w, reply_text(json_at(secrets, i), "name"));
        else
            json_put_str(w, PUSH_MASK);
    }
    json_end(w, ']');
}

static void write_patch(struct buf *body, const struct change *c, bool is_new_origin) {
    if (is_off) {
        buf_add_str(body, "{\"push\":null}");
        return;
    }
    struct json_writer w;
    json_writer_init(&w, body);
    json_begin(&w, '{');
    json_name(&w, "push");
    json_begin(&w, '{');
    body_put_text(&w, "url", c->url);
    body_put_flag(&w, "external", is_external);
    bool replaces = is_new_origin || (c->url != NULL && secret_name != NULL);
    write_secrets(&w, c, replaces ? 0 : is_retire ? 1 : PUSH_SECRETS_MAX);
    json_end(&w, '}');
    json_end(&w, '}');
}

static int apply_change(struct remote *r, struct change *c) {
    const struct json *push = push_of(c->current);
    bool is_new_origin = c->url != NULL && !span_equal(push_url_origin(span_str(c->url)),
                                                       push_url_origin(reply_text(push, "url")));
    const char *error = NULL;
    if (push == NULL && c->url == NULL && !is_off)
        error = "the queue has no push endpoint";
    else if (is_rotate && json_count(json_get(push, "secrets")) == PUSH_SECRETS_MAX)
        error = "the queue already has three secrets: use --retire first";
    else if (is_new_origin && json_count(json_get(push, "headers")) > 0)
        error =
            "the endpoint's headers are not sent to another host: set the URL and headers with nixie apply, or use --off first";
    else if ((is_rotate || is_new_origin) && secret_name == NULL && !generate_secret(&c->secret))
        error = "cannot generate a secret";
    if (error != NULL) {
        cli_error(r->cli, "%s", error);
        return CLI_FAILED;
    }
    remote_begin_queue(r, c->queue);
    remote_query(r, "reason", reason);
    struct span tag = reply_text(c->current, "etag");
    if (tag.n > 0) {
        char quoted[64];
        snprintf(quoted, sizeof quoted, "\"%.*s\"", (int)tag.n, (const char *)tag.p);
        remote_header(r, "If-Match: ", quoted);
    }
    write_patch(&r->body, c, is_new_origin);
    int code = remote_call(r, c->current != NULL ? "PATCH" : "PUT", c->queue);
    if (code >= 0)
        return code;
    if (is_new_origin && secret_name == NULL && json_count(json_get(push, "secrets")) > 0)
        cli_error(
            r->cli,
            "warning: the secret does not sign calls to another host or port, and was replaced; "
            "to keep using it, set it again with --secret-name, or nixie queues QUEUE --set 'push.secrets=[\"whsec_...\"]'");
    return show(r->cli, r->reply, buf_span(&c->secret));
}

static int run_push(struct cli *cli, char **args) {
    struct remote *r = cli->remote;
    struct change c = {.queue = args[0], .url = args[1]};
    int actions = (c.url != NULL) + is_test + is_rotate + is_retire + is_off;
    if (actions > 1)
        return cli_usage_error(cli, "give only one of URL, --test, --rotate, --retire and --off");
    if (is_external && (is_test || is_off))
        return cli_usage_error(cli, "--external cannot be combined with --test or --off");
    if (secret_name != NULL && c.url == NULL && !is_rotate)
        return cli_usage_error(cli, "--secret-name needs a URL or --rotate");
    if (!span_is_utf8(span_str(c.url)))
        return cli_usage_error(cli, "the URL must be ASCII");
    if (is_test)
        return test(r, c.queue);
    remote_begin_queue(r, c.queue);
    remote_run(r, "GET", 0);
    bool is_new = c.url != NULL && r->status == 404;
    int code = is_new ? -1 : remote_check(r, c.queue);
    if (code >= 0)
        return code;
    struct json *reply = r->reply;
    r->reply = NULL;
    c.current = is_new ? NULL : reply;
    buf_init(&c.secret, SIZE_MAX);
    code = actions > 0 || is_external ? apply_change(r, &c) : show(cli, reply, span_str(""));
    if (code == CLI_FAILED && c.url != NULL && strstr(c.url, "://") == NULL)
        cli_note(cli, "this command sets a webhook's URL; nixie enqueue sends a message");
    buf_release(&c.secret);
    json_free(reply);
    return code;
}

const struct command push_command = {
    .name = "push",
    .summary = "Deliver a queue's messages to a webhook",
    .usage = "QUEUE [URL] [options]",
    .help =
        "The server POSTs each message to the URL and retries failures. For a new host or port, the command\n"
        "replaces the signing secrets with a new one, and prints it once. With only QUEUE, it shows the endpoint.\n",
    .examples = "  nixie push orders https://shop.example/hooks\n"
                "  nixie push acme https://acme.example/hooks --external\n"
                "  nixie push orders --test\n"
                "  nixie push orders --rotate\n",
    .args_min = 1,
    .args_max = 2,
    .takes_queue = true,
    .options = options,
    .run = run_push,
};
