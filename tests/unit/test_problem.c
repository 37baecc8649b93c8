/* How errors look in the API. */
#include "check.h"

#include "api/problem.h"

static struct buf body;
static struct reply reply;

static void problems(void) {
    reply_init(&reply, &body);
    buf_add_str(&body, "half a reply");
    reply_problem(&reply, 409, "wrong \"state\"", "message %d is %s", 7, "dead");
    CHECK(
        span_equal_str(buf_span(&body),
                       "{\"type\":\"about:blank\",\"title\":\"wrong \\\"state\\\"\",\"status\":409,"
                       "\"detail\":\"message 7 is dead\"}"));
    CHECK(strcmp(reply.content_type, "application/problem+json") == 0 && reply.status == 409);

    struct field_errors errors = {0};
    field_error_add(&errors, "[1].", "payload", "required", "is required");
    reply_fields(&reply, &errors);
    CHECK(reply.status == 422);
    CHECK(span_equal_str(buf_span(&body),
                         "{\"type\":\"about:blank\",\"title\":\"invalid fields\",\"status\":422,"
                         "\"detail\":\"a field is invalid\","
                         "\"errors\":[{\"field\":\"[1].payload\",\"code\":\"required\",\"message\":"
                         "\"is required\"}]}"));

    errors.count = 0;
    field_error_add_at(&errors, "q", "bad_filter", 12, 0, "a value is missing");
    reply_fields(&reply, &errors);
    CHECK(span_equal_str(buf_span(&body),
                         "{\"type\":\"about:blank\",\"title\":\"invalid fields\",\"status\":422,"
                         "\"detail\":\"a field is invalid\","
                         "\"errors\":[{\"field\":\"q\",\"code\":\"bad_filter\",\"message\":"
                         "\"a value is missing\",\"position\":12,\"length\":0}]}"));
}

static void long_details_are_cut_at_a_character(void) {
    struct buf text;
    buf_init(&text, 2000);
    for (int i = 0; i < 400; i++)
        buf_add_str(&text, "\xe2\x82\xac");
    buf_add_byte(&text, '\0');
    reply_init(&reply, &body);
    reply_problem(&reply, 400, "t", "x%s", (const char *)text.p);
    CHECK(span_is_utf8(buf_span(&body)));
    buf_release(&text);
}

static void every_error_has_a_status(void) {
    static const struct {
        enum err e;
        unsigned status;
    } wanted[] = {{ERR_INVALID, 400},
                  {ERR_TOO_LARGE, 413},
                  {ERR_NO_QUEUE, 404},
                  {ERR_TOO_MANY_KEYS, 409},
                  {ERR_NO_MESSAGE, 404},
                  {ERR_WRONG_STATE, 409},
                  {ERR_STALE_LEASE, 409},
                  {ERR_NOT_EMPTY, 409},
                  {ERR_QUEUE_FULL, 429},
                  {ERR_TOO_MANY_QUEUES, 507},
                  {ERR_NO_GROUP, 404},
                  {ERR_NO_JOB, 404},
                  {ERR_TOO_MANY_JOBS, 429},
                  {ERR_REDRIVE_LIMIT, 409},
                  {ERR_EDITED, 409},
                  {ERR_NO_VHOST, 404},
                  {ERR_NO_EXCHANGE, 404},
                  {ERR_NO_POLICY, 404},
                  {ERR_IN_USE, 409},
                  {ERR_REFUSED, 409},
                  {ERR_TOO_MANY_EXCHANGES, 507},
                  {ERR_TOO_MANY_BINDINGS, 507},
                  {ERR_DISK_FULL, 507},
                  {ERR_IO, 500},
                  {ERR_CORRUPT, 500},
                  {ERR_LOCKED, 500},
                  {ERR_VERSION, 500}};
    for (size_t i = 0; i < sizeof wanted / sizeof wanted[0]; i++) {
        reply_init(&reply, &body);
        reply_error(&reply, wanted[i].e);
        CHECK_EQ(reply.status, wanted[i].status);
    }
    reply_error(&reply, ERR_QUEUE_FULL);
    CHECK(reply.retry_after_s > 0);
    reply_error(&reply, ERR_TOO_MANY_JOBS);
    CHECK(reply.retry_after_s > 0);
}

static void every_error_has_a_text(void) {
    for (enum err e = OK; e <= ERR_VERSION; e++)
        CHECK(err_text(e) != NULL);
}

int main(void) {
    buf_init(&body, 65536);
    RUN(problems);
    RUN(long_details_are_cut_at_a_character);
    RUN(every_error_has_a_status);
    RUN(every_error_has_a_text);
    buf_release(&body);
    return check_done();
}
