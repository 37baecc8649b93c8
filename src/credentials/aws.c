/* The first origin that is configured is used, in the order of the AWS SDKs. Its failure never selects the next one,
 * which would be another identity. */
#include "credentials/aws.h"

#include "base/clock.h"
#include "base/json_member.h"
#include "credentials/ambient.h"
#include "credentials/aws_signature.h"
#include "wire/atom/xml.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <stdio.h>
#include <strings.h>

#define ALPHANUMERIC "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
#define IAM_NAME_CHARACTERS ALPHANUMERIC "_+=,.@-"
#define FORM_TYPE "application/x-www-form-urlencoded"
#define STS_VERSION "2011-06-15"
#define CONTAINER "the container credentials endpoint"
#define IMDS "the instance metadata service"

enum { SESSION_NAME_MAX = 64, EXTERNAL_ID_MIN = 2, EXTERNAL_ID_MAX = 1224 };

static bool consists_of(const char *text, const char *characters) {
    return text[0] != '\0' && text[strspn(text, characters)] == '\0';
}

/* -- regions and endpoints ------------------------------------------------------------------- */

static bool copy_region(struct span text, char ret[static AWS_REGION_SIZE]) {
    if (!ambient_is_aws_region(text))
        return false;
    for (size_t i = 0; i < text.n; i++)
        ret[i] = (char)tolower(text.p[i]);
    ret[text.n] = '\0';
    return true;
}

static struct span environment_region(void) {
    const struct span region = credential_env_text("AWS_REGION");
    return region.n > 0 ? region : credential_env_text("AWS_DEFAULT_REGION");
}

bool aws_region(const struct credential_config *config, char ret[static AWS_REGION_SIZE]) {
    const char *option = credential_option(config, "region");
    if (option != NULL)
        return copy_region(span_str(option), ret);
    bool is_found = false;
    /* The last such label counts: the name of a cluster or an endpoint may look similar. */
    for (const char *at = strstr(config->url, "://") + 2; *at == '/' || *at == '.';) {
        const size_t n = strcspn(++at, ".:,/");
        is_found |= copy_region(span_of(at, n), ret);
        at += n;
    }
    return is_found || copy_region(environment_region(), ret);
}

static const char *domain_of(const char *region) {
    static const char *const partitions[][2] = {
        {"cn-", "amazonaws.com.cn"},    {"eusc-", "amazonaws.eu"},
        {"us-iso-", "c2s.ic.gov"},      {"us-isob-", "sc2s.sgov.gov"},
        {"us-isof-", "csp.hci.ic.gov"}, {"eu-isoe-", "cloud.adc-e.uk"}};
    for (size_t i = 0; i < sizeof partitions / sizeof partitions[0]; i++)
        if (span_starts_with(span_str(region), partitions[i][0]))
            return partitions[i][1];
    return "amazonaws.com";
}

const char *aws_sts_url(struct credential_fetch *f, char ret_region[static AWS_REGION_SIZE]) {
    /* Only a well-formed region becomes part of the host: sts.s3-eu-west-1.amazonaws.com would be a bucket. */
    if (!copy_region(environment_region(), ret_region) && !aws_region(f->config, ret_region))
        snprintf(ret_region, AWS_REGION_SIZE, "us-east-1");
    const char *url = credential_env(f, "AWS_ENDPOINT_URL_STS");
    if (url == NULL)
        url = credential_env(f, "AWS_ENDPOINT_URL");
    if (url == NULL)
        return credential_printf(f, "https://sts.%s.%s/", ret_region, domain_of(ret_region));
    if (span_starts_with(span_str(url), "https://") || span_starts_with(span_str(url), "http://"))
        return url;
    credential_fail(f,
                    "AWS_ENDPOINT_URL_STS or AWS_ENDPOINT_URL must begin with https:// or http://");
    return NULL;
}

/* -- replies --------------------------------------------------------------------------------- */

static void set_key(struct credential_fetch *f, struct span key_id, struct span secret,
                    struct span token) {
    f->result.key_id = credential_keep(f, key_id);
    f->result.secret = credential_keep(f, secret);
    f->result.token = credential_keep(f, token);
    f->result.lifetime_ms = TIME_NEVER;
    credential_hide(f, secret);
    credential_hide(f, token);
}

static bool set_expiry(struct credential_fetch *f, const char *server, struct span expiration) {
    if (f->result.key_id.n == 0 || f->result.secret.n == 0)
        return credential_fail(f, "the reply of %s has no AccessKeyId and SecretAccessKey", server);
    if (!credential_time_left(f, expiration, &f->result.lifetime_ms))
        return credential_fail(f, "the reply of %s has no valid Expiration", server);
    return f->result.lifetime_ms > 0 ||
           credential_fail(f, "%s returned credentials that have expired", server);
}

bool aws_read_sts_reply(struct credential_fetch *f, struct span body) {
    struct arena arena = {0};
    struct xml_error unused;
    const struct xml *root = xml_parse(body, &arena, &unused), *c = NULL;
    for (const struct xml *e = root != NULL ? root->children : NULL; e && !c; e = e->next)
        c = xml_child(e, "Credentials");
    set_key(f, xml_child_text(c, "AccessKeyId"), xml_child_text(c, "SecretAccessKey"),
            xml_child_text(c, "SessionToken"));
    const bool ok = set_expiry(f, "STS", xml_child_text(c, "Expiration"));
    arena_release(&arena);
    return ok;
}

bool aws_read_metadata_reply(struct credential_fetch *f, const char *server,
                             const struct credential_reply *reply) {
    const struct json *json = reply->json;
    const struct span code = member_text(json, "Code");
    set_key(f, member_text(json, "AccessKeyId"), member_text(json, "SecretAccessKey"),
            member_text(json, "Token"));
    if (code.n > 0 && !span_equal_str(code, "Success"))
        return credential_fail_reply(f, server, reply);
    return set_expiry(f, server, member_text(json, "Expiration"));
}

/* -- origins --------------------------------------------------------------------------------- */

static bool from_secret(struct credential_fetch *f) {
    f->origin = "secret";
    const char *text = credential_secret(f, "credentials");
    if (text == NULL)
        return false;
    const struct json *json = credential_json(f, span_str(text));
    set_key(f, member_text(json, "AccessKeyId"), member_text(json, "SecretAccessKey"),
            member_text(json, "SessionToken"));
    return (f->result.key_id.n > 0 && f->result.secret.n > 0 && credential_result_is_valid(f)) ||
           credential_fail(
               f,
               "%s%s must be a JSON object with AccessKeyId, SecretAccessKey and optionally SessionToken",
               f->config->is_from_operator ? "credentials" : "the secret ",
               f->config->is_from_operator ? "" : credential_option(f->config, "credentials"));
}

static bool from_environment(struct credential_fetch *f) {
    f->origin = "environment";
    set_key(f, credential_env_text("AWS_ACCESS_KEY_ID"),
            credential_env_text("AWS_SECRET_ACCESS_KEY"), credential_env_text("AWS_SESSION_TOKEN"));
    return f->result.secret.n > 0 ||
           credential_fail(f, "AWS_ACCESS_KEY_ID is set, but AWS_SECRET_ACCESS_KEY is not");
}

/* "nixie-source-orders", which CloudTrail shows. */
static const char *session_name(struct credential_fetch *f) {
    char name[SESSION_NAME_MAX + 1];
    snprintf(name, sizeof name, "nixie-%s", f->config->owner);
    for (char *c = name; *(c += strspn(c, IAM_NAME_CHARACTERS)) != '\0';)
        *c = '-';
    return credential_printf(f, "%s", name);
}

static bool from_web_identity(struct credential_fetch *f) {
    f->origin = "web identity";
    const char *role = credential_env(f, "AWS_ROLE_ARN"),
               *session = credential_env(f, "AWS_ROLE_SESSION_NAME");
    if (role == NULL)
        return credential_fail(f, "AWS_WEB_IDENTITY_TOKEN_FILE is set, but AWS_ROLE_ARN is not");
    const char *token = credential_file(f, "AWS_WEB_IDENTITY_TOKEN_FILE",
                                        credential_env(f, "AWS_WEB_IDENTITY_TOKEN_FILE"));
    char region[AWS_REGION_SIZE];
    const struct credential_request request = {
        .server = "STS",
        .url = token != NULL ? aws_sts_url(f, region) : NULL,
        .body = credential_form(
            f, (const char *const[]){"Action", "AssumeRoleWithWebIdentity", "Version", STS_VERSION,
                                     "RoleArn", role, "RoleSessionName",
                                     session != NULL ? session : session_name(f),
                                     "WebIdentityToken", token, NULL})};
    struct credential_reply reply;
    return request.url != NULL && credential_http_ok(f, &request, &reply) &&
           aws_read_sts_reply(f, reply.body);
}

bool aws_container_url_is_allowed(const char *url) {
    if (!span_starts_with(span_str(url), "http://"))
        return span_starts_with(span_str(url), "https://");
    const char *host = url + strlen("http://");
    const size_t n = host[0] == '[' ? strcspn(host, "]") + 1 : strcspn(host, ":/");
    char name[INET6_ADDRSTRLEN + 2];
    struct in_addr ipv4;
    snprintf(name, sizeof name, "%.*s", (int)n, host);
    if (memchr(host, '@', strcspn(host, "/")) != NULL)
        return false;
    return (inet_pton(AF_INET, name, &ipv4) == 1 && ntohl(ipv4.s_addr) >> 24 == IN_LOOPBACKNET) ||
           span_is_one_of(span_str(name),
                          (const char *const[]){"localhost", "[::1]", "169.254.170.2",
                                                "169.254.170.23", "[fd00:ec2::23]", NULL});
}

static bool from_container(struct credential_fetch *f) {
    f->origin = "container";
    const char *path = credential_env(f, "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"),
               *file = credential_env(f, "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"),
               *token = credential_env(f, "AWS_CONTAINER_AUTHORIZATION_TOKEN");
    const char *url = path != NULL ? credential_printf(f, "http://169.254.170.2%s", path)
                                   : credential_env(f, "AWS_CONTAINER_CREDENTIALS_FULL_URI");
    if (!aws_container_url_is_allowed(url))
        return credential_fail(
            f, path != NULL ? "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI must begin with a slash"
                            : "AWS_CONTAINER_CREDENTIALS_FULL_URI must use HTTPS, or the loopback, "
                              "ECS or EKS address");
    if (file != NULL) {
        token = credential_file(f, "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", file);
        if (token == NULL)
            return false;
    }
    credential_hide(f, span_str(token));
    const struct credential_request request = {
        .server = CONTAINER,
        .url = url,
        .headers = {token != NULL ? credential_printf(f, "Authorization: %s", token) : NULL},
        .is_metadata = true};
    struct credential_reply reply;
    return credential_http_ok(f, &request, &reply) && aws_read_metadata_reply(f, CONTAINER, &reply);
}

/* Without a trailing slash. */
static const char *instance_endpoint(struct credential_fetch *f) {
    const char *url = credential_env(f, "AWS_EC2_METADATA_SERVICE_ENDPOINT"),
               *mode = credential_env(f, "AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE");
    if (url == NULL)
        return mode != NULL && strcasecmp(mode, "IPv6") == 0 ? "http://[fd00:ec2::254]"
                                                             : "http://169.254.169.254";
    const size_t n = strlen(url);
    return credential_printf(f, "%.*s", (int)(n - (url[n - 1] == '/')), url);
}

/* Each attempt has its own session token, so none can expire. */
static bool from_instance(struct credential_fetch *f) {
    static const char others[] = "AWS_ACCESS_KEY_ID, AWS_WEB_IDENTITY_TOKEN_FILE or "
                                 "AWS_CONTAINER_CREDENTIALS_*_URI";
    const char *disabled = credential_env(f, "AWS_EC2_METADATA_DISABLED");
    if (disabled != NULL && strcasecmp(disabled, "true") == 0)
        return credential_fail(
            f, "the server's environment has no %s, and AWS_EC2_METADATA_DISABLED is true", others);
    f->origin = "instance metadata";
    const char *endpoint = instance_endpoint(f);
    struct credential_request request = {
        .server = IMDS,
        .method = "PUT",
        .url = credential_printf(f, "%s/latest/api/token", endpoint),
        .headers = {"x-aws-ec2-metadata-token-ttl-seconds: 300", "Content-Length: 0"},
        .is_metadata = true};
    struct credential_reply reply;
    if (!credential_http_ok(f, &request, &reply))
        return credential_fail(f,
                               "%s. In a container on EC2, it needs a hop limit of 2; elsewhere, "
                               "the server's environment needs %s",
                               f->error, others);
    credential_hide(f, reply.body);
    request = (struct credential_request){
        .server = IMDS,
        .url = credential_printf(f, "%s/latest/meta-data/iam/security-credentials/", endpoint),
        .headers = {credential_printf(f, "x-aws-ec2-metadata-token: %s", reply.body.p)},
        .is_metadata = true};
    if (!credential_http(f, &request, &reply))
        return false;
    if (reply.status != 200 && reply.status != 404)
        return credential_fail_reply(f, IMDS, &reply);
    const char *role = (const char *)reply.body.p;
    role = credential_printf(f, "%.*s", (int)strcspn(role, "\r\n"), role);
    if (reply.status == 404 || !consists_of(role, IAM_NAME_CHARACTERS))
        return credential_fail(f, "the instance has no IAM role; attach an instance profile");
    request.url = credential_printf(f, "%s%s", request.url, role);
    return credential_http_ok(f, &request, &reply) && aws_read_metadata_reply(f, IMDS, &reply);
}

static bool fetch_identity(struct credential_fetch *f) {
    if (credential_option(f->config, "credentials") != NULL)
        return from_secret(f);
    if (credential_env(f, "AWS_ACCESS_KEY_ID") != NULL)
        return from_environment(f);
    if (credential_env(f, "AWS_WEB_IDENTITY_TOKEN_FILE") != NULL)
        return from_web_identity(f);
    if (credential_env(f, "AWS_PROFILE") != NULL)
        return credential_fail(f, "AWS_PROFILE is not supported; unset it, or set the variables "
                                  "that `aws configure export-credentials --format env` prints");
    if (credential_env(f, "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") != NULL ||
        credential_env(f, "AWS_CONTAINER_CREDENTIALS_FULL_URI") != NULL)
        return from_container(f);
    return from_instance(f);
}

/* -- the method ------------------------------------------------------------------------------ */

/* Replaces the result with the credentials of the role. */
static bool assume_role(struct credential_fetch *f, const char *role) {
    char region[AWS_REGION_SIZE];
    struct credential_request request = {
        .server = "STS",
        .url = aws_sts_url(f, region),
        .body = credential_form(
            f, (const char *const[]){"Action", "AssumeRole", "Version", STS_VERSION, "RoleArn",
                                     role, "RoleSessionName", session_name(f), "ExternalId",
                                     credential_option(f->config, "aws-external-id"), NULL})};
    if (request.url == NULL || !credential_result_is_valid(f))
        return false;
    const char *host = strstr(request.url, "://") + strlen("://"), *path = strchr(host, '/');
    const struct aws_signer signer = {
        f->result.key_id, f->result.secret, f->result.token, region, "sts", f->server_now};
    const struct aws_post post = {.host = span_of(host, strcspn(host, "/")),
                                  .path = span_str(path != NULL ? path : "/"),
                                  .body = span_str(request.body),
                                  .content_type = FORM_TYPE};
    struct buf lines = {.max = SIZE_MAX};
    aws_sign_post(&signer, &post, &lines);
    const char *line = credential_keep_buffer(f, &lines);
    for (size_t i = 0; *line != '\0'; line += strlen(line) + 1)
        request.headers[i++] = line;
    struct credential_reply reply;
    return (credential_http_ok(f, &request, &reply) && aws_read_sts_reply(f, reply.body)) ||
           credential_fail(f, "cannot assume the role: %s", f->error);
}

static bool fetch(struct credential_fetch *f) {
    const char *role = credential_option(f->config, "aws-role");
    return fetch_identity(f) && (role == NULL || assume_role(f, role));
}

static bool check(struct credential_fetch *f) {
    const char *role = credential_option(f->config, "aws-role"),
               *id = credential_option(f->config, "aws-external-id");
    if (role != NULL && (!span_starts_with(span_str(role), "arn:") || !strstr(role, ":role/")))
        return credential_fail(
            f, "the option aws-role must be an ARN such as arn:aws:iam::123456789012:role/NAME");
    if (id != NULL && role == NULL)
        return credential_fail(f, "the option aws-external-id needs aws-role");
    if (id != NULL && (strlen(id) < EXTERNAL_ID_MIN || strlen(id) > EXTERNAL_ID_MAX ||
                       !consists_of(id, IAM_NAME_CHARACTERS ":/")))
        return credential_fail(
            f, "the option aws-external-id must have %d to %d letters, digits or any of _+=,.@:/-",
            EXTERNAL_ID_MIN, EXTERNAL_ID_MAX);
    return true;
}

static bool is_ambient(const struct credential_config *config) {
    return credential_option(config, "credentials") == NULL;
}

static const struct credential_option options[] = {
    {"credentials", true}, {"region", false}, {"aws-role", false}, {"aws-external-id", false}, {0},
};

/* Customers control many other hosts in these domains, such as those of instances, buckets and API gateways. */
static const char *const hosts[] = {
    "sqs.REGION.amazonaws.com",
    "sqs-fips.REGION.amazonaws.com",
    "sqs.REGION.api.aws",
    "sqs-fips.REGION.api.aws",
    "*.sqs.REGION.vpce.amazonaws.com",
    "*.sqs-fips.REGION.vpce.amazonaws.com",
    "queue.amazonaws.com",
    "REGION.queue.amazonaws.com",
    "sqs.REGION.amazonaws.com.cn",
    "sqs.REGION.api.amazonwebservices.com.cn",
    "*.sqs.REGION.vpce.amazonaws.com.cn",
    "REGION.queue.amazonaws.com.cn",
    "sqs.REGION.amazonaws.eu",
    "sqs.REGION.api.amazonwebservices.eu",
    "sqs.REGION.c2s.ic.gov",
    "sqs.REGION.sc2s.sgov.gov",
    "sqs.REGION.csp.hci.ic.gov",
    "sqs.REGION.cloud.adc-e.uk",
    "**.kafka.REGION.amazonaws.com",
    "**.kafka-serverless.REGION.amazonaws.com",
    "**.kafka.REGION.amazonaws.com.cn",
    "**.kafka-serverless.REGION.amazonaws.com.cn",
    NULL,
};

const struct credential_method aws_method = {
    .name = "aws",
    .options = options,
    .is_ambient = is_ambient,
    .hosts = hosts,
    .check = check,
    .fetch = fetch,
};
