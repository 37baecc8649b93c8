/* The rules for the machine's identity, and the provider with a method that does no I/O. Nothing leaves loopback. */
#include "check.h"

#include "base/clock.h"
#include "credentials/ambient.h"
#include "credentials/aws.h"
#include "credentials/kafka.h"

#include <stdlib.h>

static const atomic_bool never;
static char error[CREDENTIAL_ERROR_MAX];

static bool allows(const char *url) {
    return ambient_allows_url(&aws_method, &(struct credential_config){0}, url, error);
}

static void the_identity_goes_to_the_services_of_aws(void) {
    static const char *const urls[] = {
        "sqs://sqs.eu-west-1.amazonaws.com",
        "sqs://SQS.EU-WEST-1.AMAZONAWS.COM:443/",
        "sqs://sqs-fips.us-gov-west-1.amazonaws.com",
        "sqs://sqs.ap-southeast-2.api.aws",
        "sqs://sqs.cn-northwest-1.amazonaws.com.cn",
        "sqs://sqs.cn-north-1.api.amazonwebservices.com.cn",
        "sqs://sqs.eusc-de-east-1.amazonaws.eu",
        "sqs://vpce-0a-b1-eu-west-2a.sqs.eu-west-2.vpce.amazonaws.com",
        "sqs://queue.amazonaws.com",
        "sqs://ap-south-1.queue.amazonaws.com",
        "kafka+ssl://b-1.shop.ab12.c2.kafka.us-east-1.amazonaws.com:9098,b-2.shop.ab12.c2.kafka.us-east-1.amazonaws.com:9098",
        "kafka+ssl://boot-ab12.c1.kafka-serverless.us-east-1.amazonaws.com:9098",
    };
    for (size_t i = 0; i < sizeof urls / sizeof urls[0]; i++) {
        (void)ambient_configure(NULL, NULL);
        CHECK(!allows(urls[i]));
        (void)ambient_configure("aws", NULL);
        CHECK(allows(urls[i]));
    }
}

static void it_goes_to_no_host_that_a_customer_controls(void) {
    static const char *const urls[] = {
        "sqs://ec2-192-0-2-1.eu-west-1.compute.amazonaws.com",
        "sqs://sqs.s3.amazonaws.com",
        "sqs://sqs.s3-eu-west-1.amazonaws.com",
        "sqs://sqs.s3-external-1.amazonaws.com",
        "sqs://sqs.eu-west-1.s3.amazonaws.com",
        "sqs://abc.execute-api.eu-west-1.amazonaws.com",
        "sqs://vpce-0a.vpce-svc-0b.eu-west-1.vpce.amazonaws.com",
        "sqs://sqs.eu-west-1.amazonaws.com.example.com",
        "sqs://sqs.eu-west-1.amazonaws.com@example.com",
        "sqs://sqs.eu-west-1.amazonaws.com:443@example.com",
        "sqs://example.com#sqs.eu-west-1.amazonaws.com",
        "sqs+http://sqs.eu-west-1.amazonaws.com",
        "kafka+ssl://a.kafka.s3-website-us-east-1.amazonaws.com",
        "kafka+ssl://b-1.kafka.us-east-1.amazonaws.com:9098,example.com:9098",
        "kafka://b-1.kafka.us-east-1.amazonaws.com:9092",
        "sqs://",
        "sqs",
    };
    (void)ambient_configure("aws", NULL);
    for (size_t i = 0; i < sizeof urls / sizeof urls[0]; i++)
        CHECK(!allows(urls[i]));
}

static void further_hosts_are_listed(void) {
    (void)ambient_configure("aws", "a.example, *.brokers.example:9098,[::1]:1");
    CHECK(allows("sqs+http://A.example:1/") && allows("sqs://[::1]:1"));
    CHECK(allows("kafka://b.c.brokers.example:9098"));
    CHECK(!allows("sqs://b.a.example") && !allows("kafka://b.brokers.example:9099"));
    CHECK(!allows("kafka://brokers.example:9098") && !allows("kafka://mybrokers.example:9098"));
    CHECK(!ambient_check_hosts("*", error) && !ambient_check_hosts("*.", error));
    CHECK(!ambient_check_hosts(".a.example", error));
    (void)ambient_configure("aws", "a.example:443,b.example:80,c.example:9092");
    CHECK(allows("sqs://a.example") && allows("https://a.example/"));
    CHECK(allows("sqs+http://b.example") && allows("kafka+ssl://c.example"));
    CHECK(!allows("sqs+http://a.example") && !allows("sqs://b.example"));
}

static bool has_sts(const char *url, const char *options, const char *expected) {
    struct json *json = json_parse_container(span_str(options));
    const struct credential_config config = {.url = url, .options = json};
    struct credential_fetch f;
    char region[AWS_REGION_SIZE];
    credential_fetch_init(&f, &config, NULL);
    const bool ok = strcmp(aws_sts_url(&f, region), expected) == 0;
    credential_fetch_release(&f);
    json_free(json);
    return ok;
}

static void a_source_cannot_choose_the_host_of_sts(void) {
    clearenv();
    CHECK(has_sts("sqs://sqs.cn-north-1.amazonaws.com.cn", "{}",
                  "https://sts.cn-north-1.amazonaws.com.cn/"));
    CHECK(has_sts("kafka://b.my-shop-1.kafka.eu-west-1.amazonaws.com:9098,us-east-2", "{}",
                  "https://sts.eu-west-1.amazonaws.com/"));
    CHECK(has_sts("sqs://a", "{\"region\": \"s3-eu-west-1\"}",
                  "https://sts.us-east-1.amazonaws.com/"));
    CHECK(has_sts("sqs://a", "{\"region\": \"example.com/\"}",
                  "https://sts.us-east-1.amazonaws.com/"));
    setenv("AWS_REGION", "eu-north-1", 1);
    CHECK(
        has_sts("sqs://a", "{\"region\": \"us-west-2\"}", "https://sts.eu-north-1.amazonaws.com/"));
}

static void the_containers_token_needs_tls_or_a_local_agent(void) {
    CHECK(aws_container_url_is_allowed("http://169.254.170.2/v2/credentials/a"));
    CHECK(aws_container_url_is_allowed("http://169.254.170.23/v1/credentials"));
    CHECK(aws_container_url_is_allowed("http://[fd00:ec2::23]:80/v1/credentials"));
    CHECK(aws_container_url_is_allowed("https://example.com/"));
    CHECK(!aws_container_url_is_allowed("http://127.0.0.1.example.com/"));
    CHECK(!aws_container_url_is_allowed("http://127.0.0.1:80@example.com/"));
    CHECK(!aws_container_url_is_allowed("example.com"));
}

static _Atomic int64_t lifetime_ms;
static atomic_bool fails;

static bool fetch(struct credential_fetch *f) {
    f->result.token = span_str("test-token");
    f->result.lifetime_ms = lifetime_ms;
    return !fails || credential_fail(f, "down");
}

static struct credential_provider *provider_new(int64_t lifetime) {
    static const struct credential_option no_options[] = {{0}};
    static const struct credential_method method = {"test", no_options, .fetch = fetch};
    lifetime_ms = lifetime;
    fails = false;
    return credential_provider_new(&method, &(struct credential_config){.owner = "", .url = ""});
}

/* 0 if there is no credential. */
static uint64_t get(struct credential_provider *p) {
    struct credential c = {0};
    (void)credential_get(p, "", &never, &c, error);
    const uint64_t generation = c.generation;
    credential_release(&c);
    return generation;
}

static void a_credential_without_a_lifetime_is_used_once(void) {
    struct credential_provider *p = provider_new(0);
    CHECK(credential_generation(p) == 0 && get(p) == 1 && get(p) == 2);
    fails = true;
    CHECK(get(p) == 0 && strcmp(error, "down") == 0);
    credential_provider_free(p);
}

static void only_the_current_credential_is_replaced_when_refused(void) {
    struct credential_provider *p = provider_new(TIME_NEVER);
    CHECK(get(p) == 1 && get(p) == 1);
    credential_refused(p, 2);
    CHECK(get(p) == 1);
    credential_refused(p, 1);
    CHECK(get(p) == 2);
    enum { REFUSALS = 1000 };
    for (int i = 0; i < REFUSALS; i++)
        credential_refused(p, get(p));
    CHECK(get(p) < REFUSALS / 10); /* the backoff allows that many in 45 minutes */
    char text[] = "refused test-token";
    credential_redact(p, text);
    CHECK(strcmp(text, "refused **********") == 0);
    credential_provider_free(p);
}

static bool always(const struct credential_config *config) {
    (void)config;
    return true;
}

/* The first error of a client whose only broker is a closed port. */
static rd_kafka_resp_err_t first_kafka_error(const char *hosts) {
    static const struct credential_option no_options[] = {{0}};
    static const struct credential_method method = {"test", no_options, always, .fetch = fetch};
    (void)ambient_configure("test", hosts);
    struct credential_provider *p = credential_provider_new(
        &method, &(struct credential_config){.owner = "", .url = "kafka://bootstrap.invalid"});
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    rd_kafka_conf_set_events(conf, RD_KAFKA_EVENT_ERROR);
    rd_kafka_conf_set(conf, "bootstrap.servers", "127.0.0.1:1", error, sizeof error);
    rd_kafka_conf_set(conf, "security.protocol", "sasl_plaintext", error, sizeof error);
    rd_kafka_t *client = kafka_auth_new(RD_KAFKA_PRODUCER, conf, p, NULL, error);
    rd_kafka_queue_t *queue = rd_kafka_queue_get_main(client);
    rd_kafka_event_t *event = rd_kafka_queue_poll(queue, -1);
    const rd_kafka_resp_err_t code = kafka_auth_explain(client, rd_kafka_event_error(event),
                                                        rd_kafka_event_error_string(event), error);
    rd_kafka_event_destroy(event);
    rd_kafka_queue_destroy(queue);
    kafka_auth_destroy(client, 0);
    credential_provider_free(p);
    return code;
}

static void a_kafka_client_connects_only_to_permitted_brokers(void) {
    lifetime_ms = TIME_NEVER;
    fails = false;
    CHECK(first_kafka_error("bootstrap.invalid") == RD_KAFKA_RESP_ERR__AUTHENTICATION);
    CHECK(strstr(error, "not sent to 127.0.0.1:1") != NULL);
    CHECK(first_kafka_error("bootstrap.invalid,127.0.0.1") == RD_KAFKA_RESP_ERR__TRANSPORT);
}

int main(void) {
    RUN(the_identity_goes_to_the_services_of_aws);
    RUN(it_goes_to_no_host_that_a_customer_controls);
    RUN(further_hosts_are_listed);
    RUN(a_source_cannot_choose_the_host_of_sts);
    RUN(the_containers_token_needs_tls_or_a_local_agent);
    RUN(a_credential_without_a_lifetime_is_used_once);
    RUN(only_the_current_credential_is_replaced_when_refused);
    RUN(a_kafka_client_connects_only_to_permitted_brokers);
    return check_done();
}
