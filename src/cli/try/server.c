#include "base/json_merge.h"
#include "base/random_text.h"
#include "cli/servers.h"
#include "cli/shared/spool.h"
#include "cli/text.h"
#include "cli/try/try.h"
#include "model/scope.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

enum { PAYLOAD_BYTES_MIN = 16 * 1024 * 1024 };

/* -- the process ----------------------------------------------------------------------------- */

/* The server writes all its addresses at once. Returns false if it has exited instead. */
static bool read_addresses(struct try_server *t, int fd) {
    char text[PIPE_BUF] = "";
    (void)!read(fd, text, sizeof text - 1);
    const char *http = strstr(text, "listening http "), *amqp = strstr(text, "listening amqp ");
    /* Without any address, a client would fall back to the default port of a real server. */
    (void)sscanf(amqp != NULL ? amqp : "listening amqp 127.0.0.1:0", "listening amqp %63s",
                 t->amqp);
    return http != NULL && sscanf(http, "listening http %63s", t->http) == 1;
}

static bool spawn(struct try_server *t, size_t payload_bytes, int stdout_fd) {
    char name[] = "nixie", command[] = "serve", *argv[] = {name, command, NULL};
    char **env =
        environment_for_server(t, MIN(MAX(payload_bytes, PAYLOAD_BYTES_MIN), LIMIT_PAYLOAD_MOST));
    t->process.directory = t->directory;
    const bool is_started = supervisor_start(&t->process, "/proc/self/exe", argv, env, stdout_fd);
    environment_free(env);
    return is_started;
}

int try_server_start(struct try_server *t, const struct cli *cli, size_t payload_bytes_max) {
    int fds[2];
    t->secret[sizeof t->secret - 1] = '\0';
    if (!random_hex(t->secret, sizeof t->secret - 1)) {
        cli_error(cli, "cannot generate a secret: %s", strerror(errno));
        return CLI_FAILED;
    }
    (void)snprintf(t->directory, sizeof t->directory, "%s/nixie-try-XXXXXX", spool_directory());
    if (mkdtemp(t->directory) == NULL) {
        cli_error(cli, "a temporary directory in %s: %s", spool_directory(), strerror(errno));
        return CLI_FAILED;
    }
    bool is_ready = false;
    if (pipe2(fds, O_CLOEXEC) == 0) {
        const bool is_started = spawn(t, payload_bytes_max, fds[1]);
        (void)close(fds[1]);
        is_ready = is_started && read_addresses(t, fds[0]);
        (void)close(fds[0]);
    }
    if (!is_ready) {
        (void)rmdir(t->directory);
        cli_error(cli, TRY_SERVER_NAME " did not start");
        return CLI_FAILED;
    }
    t->cli = (struct cli){.command = cli->command,
                          .servers = servers_parse(t->http),
                          .token = t->secret,
                          .timeout_s = cli->timeout_s,
                          .remote = &t->remote,
                          .quiet = true};
    t->cli.server = t->cli.servers->urls[0];
    remote_init(&t->remote, &t->cli);
    return -1;
}

void try_server_release(struct try_server *t) {
    supervisor_stop(&t->process);
    if (t->cli.servers != NULL)
        remote_release(&t->remote);
    servers_free(t->cli.servers);
}

/* -- queues ---------------------------------------------------------------------------------- */

static void copy_member(struct json_writer *w, const struct json *object, const char *name) {
    if (json_get(object, name) != NULL) {
        json_name(w, name);
        json_put_value(w, json_get(object, name));
    }
}

/* One attempt decides. Of the real policy, it keeps what workers depend on and what defines a cause. */
static int create_queue(struct remote *r, const struct try_letter *l) {
    static const char *const kept[] = {"lease_seconds", "max_attempt_seconds", "group_by",
                                       "application_frames"};
    const struct json *policy = json_get(l->queue, "policy");
    struct json_writer w;
    remote_begin_queue(r, l->queue_name);
    json_writer_init(&w, &r->body);
    json_begin(&w, '{');
    body_put_number(&w, "max_deliveries", 1);
    for (size_t i = 0; i < sizeof kept / sizeof *kept; i++)
        copy_member(&w, policy, kept[i]);
    if (span_equal_str(reply_text(policy, "order"), "batch")) /* sessions and FIFO queues */
        copy_member(&w, policy, "order");
    copy_member(&w, l->queue, "protocols");
    json_end(&w, '}');
    return remote_call(r, "PUT", TRY_SERVER_NAME);
}

/* Creates a topic, and a queue of the same name that receives all its messages. */
static int capture_topic(struct remote *r, const char *name) {
    remote_begin_topic(r, name);
    const int code = remote_call(r, "PUT", TRY_SERVER_NAME);
    if (code >= 0)
        return code;
    remote_begin_topic(r, name);
    buf_add_str(&r->path, "/subscriptions/");
    text_add_segment(name, &r->path);
    return remote_call(r, "PUT", TRY_SERVER_NAME);
}

/* Creates the queue's vhost. It keeps Celery's events, and the messages for exchanges without bindings, which may be failure reports. */
static int prepare_vhost(struct try_server *t, const char *queue) {
    struct remote *r = &t->remote;
    char vhost_name[TRY_NAME_BYTES], unrouted[TRY_NAME_BYTES];
    struct span vhost, name;
    scope_split(span_str(queue), &vhost, &name);
    const int prefix = (int)(strlen(queue) - name.n);
    (void)snprintf(vhost_name, sizeof vhost_name, "%.*s", (int)vhost.n, (const char *)vhost.p);
    (void)snprintf(t->events_queue, sizeof t->events_queue, "%.*sceleryev", prefix, queue);
    (void)snprintf(unrouted, sizeof unrouted, "%.*snixie.unrouted", prefix, queue);
    remote_begin(r);
    buf_add_str(&r->path, "/vhosts/");
    text_add_segment(vhost_name, &r->path);
    int code = remote_call(r, "PUT", TRY_SERVER_NAME);
    if (code < 0)
        code = capture_topic(r, t->events_queue);
    if (code < 0)
        code = capture_topic(r, unrouted);
    if (code >= 0)
        return code;
    remote_begin(r);
    buf_add_str(&r->path, "/policies/unrouted");
    remote_query(r, "vhost", vhost_name);
    buf_add_str(&r->body, "{\"pattern\": \".\", \"apply-to\": \"exchanges\", "
                          "\"definition\": {\"alternate-exchange\": \"nixie.unrouted\"}}");
    return remote_call(r, "PUT", TRY_SERVER_NAME);
}

/* -- letters --------------------------------------------------------------------------------- */

/* An import refuses a letter that is marked as masked, and a redrive would return a source's letter to its broker. */
static int import_letter(struct remote *r, const struct try_letter *l) {
    struct json_writer w;
    remote_begin(r);
    buf_add_str(&r->path, "/dead");
    json_writer_init(&w, &r->body);
    json_begin(&w, '{');
    body_put_text(&w, "queue", l->queue_name);
    json_name(&w, "letters");
    json_begin(&w, '[');
    json_begin(&w, '{');
    for (size_t i = 0; i < json_count(l->exported); i++) {
        const struct span name = json_name_at(l->exported, i);
        if (span_equal_str(name, "masked") || span_equal_str(name, "source_base64"))
            continue;
        json_add_name(name, &r->body);
        json_dump_exact(json_member_at(l->exported, i), &r->body);
    }
    json_end(&w, '}');
    json_end(&w, ']');
    json_end(&w, '}');
    return remote_call(r, "POST", TRY_SERVER_NAME);
}

int try_server_read_letter(struct try_server *t, const struct try_letter *l) {
    remote_begin_queue(&t->remote, l->queue_name);
    buf_printf(&t->remote.path, "/messages/%" PRId64, reply_number(l->exported, "id", 0));
    return remote_call(&t->remote, "GET", TRY_SERVER_NAME);
}

int try_server_read_cause(struct try_server *t, const struct json *letter, struct json **ret) {
    char key[64];
    const struct span group = reply_text(json_get(letter, "death"), "group");
    (void)snprintf(key, sizeof key, "%.*s", (int)group.n, (const char *)group.p);
    remote_begin(&t->remote);
    buf_printf(&t->remote.path, "/groups/%s", key);
    return remote_take(&t->remote, "GET", TRY_SERVER_NAME, ret);
}

/* A job follows a letter through the copies that a framework publishes of it. */
static int redrive_letter(struct remote *r, struct try_letter *l) {
    char filter[32];
    (void)snprintf(filter, sizeof filter, "id:%" PRId64, reply_number(l->exported, "id", 0));
    struct json_writer w;
    remote_begin(r);
    buf_add_str(&r->path, "/redrives");
    json_writer_init(&w, &r->body);
    json_begin(&w, '{');
    body_put_text(&w, "queue", l->queue_name);
    body_put_text(&w, "filter", filter);
    body_put_flag(&w, "force", true);
    json_end(&w, '}');
    const int code = remote_call(r, "POST", TRY_SERVER_NAME);
    l->job = reply_number(r->reply, "id", 0);
    return code;
}

static int load_letter(struct try_server *t, struct try_letter *l) {
    int code = create_queue(&t->remote, l);
    if (code < 0)
        code = import_letter(&t->remote, l);
    if (code < 0)
        code = try_server_read_letter(t, l);
    if (code < 0)
        code = try_server_read_cause(t, t->remote.reply, &l->cause);
    return code < 0 ? redrive_letter(&t->remote, l) : code;
}

int try_server_load(struct try_server *t, struct try_sample *s) {
    int code = prepare_vhost(t, s->letters[0].queue_name);
    for (size_t i = 0; code < 0 && i < s->count; i++)
        code = load_letter(t, &s->letters[i]);
    return code;
}
