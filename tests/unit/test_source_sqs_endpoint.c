/* The signing region of an SQS host. Nothing connects to these hosts. */
#include "check.h"

#include "sources/sqs/endpoint.h"

/* NULL: the option `region` is required. */
static bool has_region(const char *url, const char *region, bool is_aws) {
    struct source_context context = {.config = &(struct source_config){.url = url}};
    struct sqs_endpoint e;
    if (!sqs_endpoint_read(&context, &e))
        return region == NULL && strstr(context.error, "option region") != NULL;
    return region != NULL && strcmp(e.region, region) == 0 && e.is_aws == is_aws;
}

static void the_region_is_read_from_every_form_of_host(void) {
    CHECK(has_region("sqs://sqs.eu-west-1.amazonaws.com", "eu-west-1", true));
    CHECK(has_region("sqs://SQS.EU-WEST-1.AMAZONAWS.COM:443/", "eu-west-1", true));
    CHECK(has_region("sqs://sqs.eu-west-1.api.aws", "eu-west-1", true));
    CHECK(has_region("sqs://sqs.eusc-de-east-1.amazonaws.eu", "eusc-de-east-1", true));
    CHECK(has_region("sqs://sqs.cn-north-1.amazonaws.com.cn", "cn-north-1", true));
    CHECK(has_region("sqs://sqs-fips.us-gov-west-1.amazonaws.com", "us-gov-west-1", true));
    CHECK(has_region("sqs://ap-south-1.queue.amazonaws.com", "ap-south-1", true));
    CHECK(has_region("sqs://queue.amazonaws.com", "us-east-1", true));
    CHECK(has_region("sqs://vpce-0a-b1.sqs.eu-west-2.vpce.amazonaws.com", "eu-west-2", true));
}

static void a_region_of_aws_is_never_guessed(void) {
    CHECK(has_region("sqs://sqs.amazonaws.com", NULL, true));
    CHECK(has_region("sqs://sqs.api.aws", NULL, true));
}

static void other_servers_get_the_default(void) {
    CHECK(has_region("sqs+http://127.0.0.1:9324", "us-east-1", false));
    CHECK(has_region("sqs+http://[::1]:9324", "us-east-1", false));
    CHECK(has_region("sqs://my-queue-1.example.com", "us-east-1", false));
}

static int64_t count_lag_ms(const char *url) {
    struct source_context context = {.config = &(struct source_config){.url = url}};
    return sqs_count_lag_ms(&context);
}

static void the_counts_of_aws_may_lag_by_a_minute(void) {
    CHECK_EQ(count_lag_ms("sqs://sqs.eu-west-1.amazonaws.com"), 60000);
    CHECK_EQ(count_lag_ms("sqs+http://127.0.0.1:9324"), 5000);
}

int main(void) {
    RUN(the_counts_of_aws_may_lag_by_a_minute);
    RUN(the_region_is_read_from_every_form_of_host);
    RUN(a_region_of_aws_is_never_guessed);
    RUN(other_servers_get_the_default);
    return check_done();
}
