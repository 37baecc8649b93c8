#include "doctor/live/refusals.h"

#include "doctor/check.h"
#include "doctor/durations.h"
#include "net/refusals.h"

/* The names are stored as the subjects of open problems. */
static const struct {
    const char *name;
    const char *refused; /* a singular noun */
    const char *reason, *fix;
} limits[SERVER_LIMITS] = {
    [SERVER_LIMIT_CONNECTIONS] =
        {"connections-max", "connection", "connections-max is reached",
         "restart a client that leaks connections, or raise connections-max and reload"},
    [SERVER_LIMIT_DESCRIPTORS] =
        {"file-descriptors", "connection", "file descriptors have run out",
         "restart a client that leaks connections, or raise the unit's LimitNOFILE="},
    [SERVER_LIMIT_REQUESTS] =
        {"inflight-max", "request", "inflight-max is reached",
         "reduce the client's concurrent requests and long polls, or raise inflight-max and reload"},
    [SERVER_LIMIT_SQS_MESSAGES] =
        {"sqs-inflight-max", "request", "a queue has reached sqs-inflight-max",
         "make the consumers delete their messages, or raise sqs-inflight-max and reload"},
    [SERVER_LIMIT_SIZE] = {"payload-max", "request", "they exceed payload-max or body-max",
                           "send smaller messages, or raise the setting and restart the server"},
    [SERVER_LIMIT_REQUEST_MEMORY] =
        {"request-memory", "request", "other requests use all memory for request bodies",
         "stop a client with slow uploads or open transactions, or raise memory-max and reload"},
    [SERVER_LIMIT_REPLY_MEMORY] =
        {"reply-memory", "request", "too many replies are waiting to be sent",
         "stop a client that does not read its replies, or raise memory-max and reload"},
    [SERVER_LIMIT_CONSUMERS] = {"consumers", "consumer", "the limit on consumers is reached",
                                "restart a client that leaks consumers; nixie workers lists them"},
    [SERVER_LIMIT_EVENT_STREAMS] = {"event-streams", "event stream",
                                    "the limit on event streams is reached",
                                    "close unused web consoles and other readers of /events"},
    [SERVER_LIMIT_IMPORTS] = {"imports", "import", "the limit on concurrent imports is reached",
                              "import definitions one after another"},
    [SERVER_LIMIT_QUEUES] = {"queues", "request", "the limit on queues is reached",
                             "delete unused queues, and correct the client that creates them"},
    [SERVER_LIMIT_EXCHANGES] = {"exchanges", "request",
                                "the limit on exchanges and topics is reached",
                                "delete unused ones, and correct the client that creates them"},
    [SERVER_LIMIT_BINDINGS] = {"bindings", "request",
                               "the limit on bindings and subscriptions is reached",
                               "delete unused ones, and correct the client that creates them"},
    [SERVER_LIMIT_JOBS] = {"jobs", "dead-letter job", "the limit on active jobs is reached",
                           "resume or cancel the jobs that have stopped"},
};

static void check_limit(struct check *c, const struct loop *loop, enum server_limit limit) {
    const struct refusal_episode *episode = refusals_lasting(loop, limit);
    if (episode == NULL)
        return;
    c->subject = span_str(limits[limit].name);
    buf_add_str(&c->fact, "the server has refused ");
    put_count(&c->fact, episode->count, limits[limit].refused);
    buf_add_str(&c->fact, " in ");
    doctor_put_span(&c->fact, episode->last_at - episode->first_at);
    buf_printf(&c->fact, ", because %s", limits[limit].reason);
    const struct client_count client = refusals_largest_client(episode);
    const bool counts_connections =
        limit == SERVER_LIMIT_CONNECTIONS || limit == SERVER_LIMIT_DESCRIPTORS;
    if (client.count > 0) {
        buf_printf(&c->fact, "; the largest client is %s, with ", client.host);
        put_count(&c->fact, client.count, counts_connections ? "open connection" : "refusal");
    }
    buf_add_str(&c->fix, limits[limit].fix);
    tell(c, "D183", SEVERITY_CRITICAL);
}

void refusal_findings(const struct loop *loop, const char *reload_error, doctor_found *found,
                      void *ctx) {
    struct check c;
    check_init(&c, NULL, found, ctx);
    for (enum server_limit limit = 0; limit < SERVER_LIMITS; limit++)
        check_limit(&c, loop, limit);
    if (reload_error != NULL && reload_error[0] != '\0') {
        buf_add_str(&c.fact,
                    "a reload was refused, and the next start would fail: the error is in ");
        const struct span place = span_str(reload_error);
        buf_add_span(&c.fact, span_is_utf8(place) ? place : span_str("the settings"));
        buf_add_str(&c.fix, "read the error in the server's log, correct the settings, and reload");
        tell(&c, "D184", SEVERITY_WARN);
    }
    check_release(&c);
}
