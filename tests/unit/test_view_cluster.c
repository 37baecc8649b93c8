/* What the API shows of a cluster. */
#include "check.h"

#include "api/admin/view_cluster.h"

static struct buf out;

static bool shows(const struct cluster_view *v, const char *wanted) {
    struct json_writer w;
    buf_clear(&out);
    json_writer_init(&w, &out);
    view_cluster(v, &w);
    bool same = span_equal_str(buf_span(&out), wanted);
    if (!same)
        printf("# %.*s\n# %s\n", (int)out.n, (const char *)out.p, wanted);
    return same;
}

static void its_nodes(void) {
    const struct cluster_view v = {
        .epoch = 7,
        .confirmed_ms_ago = 120,
        .count = 2,
        .nodes = {{.name = "a",
                   .version = "1.2.3",
                   .doors = "http 10.0.0.1:8072\namqp [::1]:5672\n",
                   .leads = true,
                   .error = "",
                   .different_settings = "",
                   .heard_ms_ago = 100},
                  {.name = "b",
                   .version = "1.2.2",
                   .doors = "",
                   .is_away = true,
                   .is_incomplete = true,
                   .error = "refused",
                   .different_settings = "token, sqs-key",
                   .is_full = true,
                   .behind_bytes = 4096,
                   .heard_ms_ago = 60000}},
    };
    CHECK(shows(
        &v,
        "{\"leader\":\"a\",\"epoch\":7,\"confirmed_ms_ago\":120,\"kafka_errors\":[],\"nodes\":["
        "{\"name\":\"a\",\"leads\":true,\"away\":false,\"full\":false,\"hung\":false,\"behind_bytes\":0,"
        "\"heard_ms_ago\":100,\"version\":\"1.2.3\","
        "\"addresses\":{\"http\":\"10.0.0.1:8072\",\"amqp\":\"[::1]:5672\"},"
        "\"incomplete\":false,\"kafka_error\":null,\"different_settings\":[]},"
        "{\"name\":\"b\",\"leads\":false,\"away\":true,\"full\":true,\"hung\":false,\"behind_bytes\":4096,"
        "\"heard_ms_ago\":60000,\"version\":\"1.2.2\",\"addresses\":{},\"incomplete\":true,"
        "\"kafka_error\":\"refused\",\"different_settings\":[\"token\",\"sqs-key\"]}],"
        "\"count\":2}"));
}

/* At its start a node has heard of nobody. */
static void nobody_yet(void) {
    const struct cluster_view v = {.epoch = 1};
    CHECK(shows(&v, "{\"leader\":null,\"epoch\":1,\"confirmed_ms_ago\":0,"
                    "\"kafka_errors\":[],\"nodes\":[],\"count\":0}"));
}

static void an_odd_door_is_left_out(void) {
    const struct cluster_view v = {.count = 1,
                                   .nodes = {{.name = "a",
                                              .version = "1",
                                              .doors = "http\n\nsqs h:1",
                                              .error = "",
                                              .different_settings = ""}}};
    struct json_writer w;
    buf_clear(&out);
    json_writer_init(&w, &out);
    view_cluster(&v, &w);
    CHECK(memmem(out.p, out.n, "\"addresses\":{\"sqs\":\"h:1\"}", 25) != NULL);
}

int main(void) {
    buf_init(&out, 1 << 20);
    RUN(its_nodes);
    RUN(nobody_yet);
    RUN(an_odd_door_is_left_out);
    buf_release(&out);
    return check_done();
}
