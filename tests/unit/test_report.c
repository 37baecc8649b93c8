#include "replica/report.h"

#include "check.h"

static struct buf text;

static bool comes_back(const struct report *r) {
    struct report back;
    buf_clear(&text);
    report_put(&text, r);
    return report_get(buf_span(&text), &back) && strcmp(r->name, back.name) == 0 &&
           strcmp(r->version, back.version) == 0 && strcmp(r->doors, back.doors) == 0 &&
           r->position == back.position && r->is_full == back.is_full &&
           r->is_cut_off == back.is_cut_off && r->requests_lead == back.requests_lead &&
           r->is_hung == back.is_hung && r->disk_wait_ms == back.disk_wait_ms &&
           strcmp(r->successor, back.successor) == 0;
}

static void what_is_put_comes_back(void) {
    struct report r = {.name = "n\"1\" \xc3\xa4",
                       .version = "0.1.0",
                       .doors = "http 10.0.0.1:8072\namqp [::1]:5672",
                       .position = 1ULL << 60,
                       .is_full = true,
                       .is_cut_off = true,
                       .is_hung = true,
                       .disk_wait_ms = 6000,
                       .requests_lead = true};
    CHECK(comes_back(&r));
    memset(r.name, 'n', sizeof r.name - 1);
    memset(r.successor, 's', sizeof r.successor - 1);
    memset(r.version, 'v', sizeof r.version - 1);
    memset(r.doors, '\n', sizeof r.doors - 1);
    CHECK(comes_back(&r));
    r = (struct report){.name = "a"};
    CHECK(comes_back(&r));
}

static bool is_refused(const char *s) {
    struct report back = {.name = "as it was"};
    return !report_get(span_str(s), &back) && strcmp(back.name, "as it was") == 0;
}

#define REPORT(node, version, doors, position, full)                                               \
    "{\"node\":" node ",\"version\":" version ",\"doors\":" doors ",\"position\":" position        \
    ",\"full\":" full "}"

static void what_is_none_is_refused(void) {
    CHECK(!is_refused(REPORT("\"a\"", "\"1\"", "\"\"", "5", "false")));
    CHECK(is_refused(REPORT("\"\"", "\"1\"", "\"\"", "5", "false")));
    CHECK(is_refused(REPORT("7", "\"1\"", "\"\"", "5", "false")));
    CHECK(is_refused(REPORT("\"a\\u0000b\"", "\"1\"", "\"\"", "5", "false")));
    CHECK(is_refused(REPORT("\"a\"", "\"1234567890123456789012345\"", "\"\"", "5", "false")));
    CHECK(is_refused(REPORT("\"a\"", "null", "\"\"", "5", "false")));
    CHECK(is_refused(REPORT("\"a\"", "\"1\"", "[]", "5", "false")));
    CHECK(is_refused(REPORT("\"a\"", "\"1\"", "\"\"", "-5", "false")));
    CHECK(is_refused(REPORT("\"a\"", "\"1\"", "\"\"", "5.5", "false")));
    CHECK(is_refused(REPORT("\"a\"", "\"1\"", "\"\"", "5", "0")));
    CHECK(is_refused("{\"node\":\"a\"}"));
    CHECK(is_refused("[]"));
    CHECK(is_refused(""));
}

static void a_name_has_an_end(void) {
    char s[200];
    snprintf(s, sizeof s, REPORT("\"%0*d\"", "\"1\"", "\"\"", "5", "false"), NODE_NAME_MAX, 7);
    CHECK(!is_refused(s));
    snprintf(s, sizeof s, REPORT("\"%0*d\"", "\"1\"", "\"\"", "5", "false"), NODE_NAME_MAX + 1, 7);
    CHECK(is_refused(s));
}

/* A later version may tell more. */
static void more_is_passed_over(void) {
    struct report r;
    CHECK(report_get(span_str("{\"load\":[1,2],\"full\":true,\"position\":9,\"doors\":\"\","
                              "\"version\":\"2\",\"node\":\"b\"}"),
                     &r));
    CHECK(r.position == 9 && r.is_full && strcmp(r.name, "b") == 0);
}

static void every_cut_is_refused(void) {
    struct report r = {.name = "a", .version = "0.1.0", .position = 1234}, back;
    buf_clear(&text);
    report_put(&text, &r);
    for (size_t n = 0; n < text.n; n++)
        CHECK(!report_get(span_of(text.p, n), &back));
}

int main(void) {
    buf_init(&text, SIZE_MAX);
    RUN(what_is_put_comes_back);
    RUN(what_is_none_is_refused);
    RUN(a_name_has_an_end);
    RUN(more_is_passed_over);
    RUN(every_cut_is_refused);
    buf_release(&text);
    return check_done();
}
