/* Each sample is a dead letter as its framework writes it. JSON is written with ' for ". */
#include "check.h"

#include "base/mem.h"
#include "model/metadata/header_table.h"
#include "model/metadata/properties.h"
#include "model/metadata/told.h"
#include "model/metadata/value.h"
#include "sources/dialects.h"

#include <inttypes.h>
#include <stdlib.h>

#define KAFKA "kafka://broker"
#define RABBITMQ "amqp://broker"
#define SQS "sqs://broker"
#define PULSAR "pulsar://broker"
#define STAMP "X-Message-Stamp-Symfony\\\\Component\\\\Messenger\\\\Stamp\\\\"

struct sample {
    const char *url, *options, *headers, *value, *key;
    const char *broker_dialect; /* if it is set, the broker rejected the letter in "work" */
    const char *failure;        /* dialect|topic|consumer|attempts|class|error */
    const char *sent_headers, *sent_value, *sent_key; /* NULL: unchanged */
};

static const struct sample samples[] = {
    /* Kafka */
    {KAFKA,
     .headers =
         "{'kafka_dlt-original-topic':'a','kafka_dlt-original-consumer-group':'g',"
         "'kafka_dlt-exception-fqcn':'org.springframework.x.ListenerExecutionFailedException',"
         "'kafka_dlt-exception-stacktrace':'org.springframework.x.RetryException: z\\nCaused by: shop.Late: slow\\n\\tat x',"
         "'x-original-url':'own','x-error':'own'}",
     .failure = "spring-kafka|a|g|-1|shop.Late|slow",
     .sent_headers = "{'x-original-url':'own','x-error':'own'}"},
    {KAFKA, .headers = "{'kafka_dlt-original-topic':'old','__connect.errors.topic':'new'}",
     .failure = "connect|new||-1||", .sent_headers = "{}"},
    {KAFKA, .headers = "{'dead-letter-topic':'new','kafka_dlt-original-topic':'old'}",
     .failure = "smallrye|new||-1||", .sent_headers = "{}"},
    {KAFKA, .headers = "{'x-original-topic':'no topic','x-exception-message':'slow'}",
     .failure = "spring-cloud-stream|||-1||slow", .sent_headers = "{}"},
    {KAFKA,
     .headers =
         "{'delayed-retry-count':'3','delayed-retry-topic':'a_retry_9','delayed-retry-reason':'slow'}",
     .failure = "smallrye|a_retry_9||3||slow", .sent_headers = "{}"},
    {KAFKA, .key = "7",
     .headers = "{'original_topic':'a','original_partition':'7','original_consumer_group':'g',"
                "'original_key':'k','original_attempts':'4','original_size':'own'}",
     .failure = "karafka|a|g|4||", .sent_headers = "{'original_size':'own'}", .sent_key = "k"},
    {KAFKA, .key = "7",
     .headers = "{'source_partition':'7','source_consumer_group':'g','source_key':'own'}",
     .failure = "karafka||g|-1||", .sent_headers = "{'source_key':'own'}"},
    {KAFKA, .headers = "{'source_topic':'own'}", .failure = "|||-1||"},
    {KAFKA,
     .headers =
         "{'_watermill_message_uuid':'1','topic_poisoned':'a','reason_poisoned':'slow','handler_poisoned':'h'}",
     .failure = "watermill|a||-1||slow", .sent_headers = "{'_watermill_message_uuid':'1'}"},

    /* x-error */
    {RABBITMQ, .broker_dialect = "x-death", .headers = "{'x-error-class':'Late','x-error':'slow'}",
     .failure = "x-death|work||-1|Late|slow"},
    {KAFKA, .headers = "{'x-error':'own'}", .failure = "|||-1||own"},
    {SQS, .headers = "{'x-error-class':'Late','x-error':'slow'}", .failure = "|||-1|Late|slow",
     .sent_headers = "{}"},
    {RABBITMQ,
     .headers = "{'x-error':'own','x-original-exchange':'','x-original-routingKey':'a',"
                "'x-exception-message':'slow','x-exception-stacktrace':'shop.Late: slow'}",
     .failure = "spring|a||-1|shop.Late|slow", .sent_headers = "{'x-error':'own'}"},

    /* .NET */
    {SQS,
     .value =
         "{'Headers':{'NServiceBus.MessageId':'1','NServiceBus.FailedQ':'a','NServiceBus.Retries':'3',"
         "'NServiceBus.ExceptionInfo.Message':'slow'}, 'Body':'e30='}",
     .failure = "nservicebus|a||-1||slow",
     .sent_value = "{'Headers':{'NServiceBus.MessageId':'1'}, 'Body':'e30='}"},
    {SQS,
     .headers =
         "{'NServiceBus.AmazonSQS.Headers':'{\\'NServiceBus.FailedQ\\':\\'a\\',\\'b\\':\\'c\\'}'}",
     .failure = "nservicebus|a||-1||",
     .sent_headers = "{'NServiceBus.AmazonSQS.Headers':'{\\'b\\':\\'c\\'}'}"},
    {PULSAR, .broker_dialect = "pulsar",
     .headers = "{'NServiceBus.MessageId':'1','NServiceBus.Retries':'3'}",
     .failure = "pulsar|work||-1||", .sent_headers = "{'NServiceBus.MessageId':'1'}"},
    {SQS,
     .headers =
         "{'MT-Reason':'fault','MT-Fault-Message':'slow','MT-Fault-InputAddress':'amazonsqs://eu/a?x=1'}",
     .value =
         "{'messageType':['urn:message:A'],'message':{'n':1.10},'headers':{'MT-Redelivery-Count':2}}",
     .failure = "masstransit|a||-1||slow", .sent_headers = "{}",
     .sent_value = "{'messageType':['urn:message:A'],'message':{'n':1.10},'headers':{}}"},
    {"servicebus://broker",
     .headers = "{'MT-Fault-InputAddress':'sb://host/shop/paid/Subscriptions/bill'}",
     .failure = "masstransit|shop/paid|bill|-1||", .sent_headers = "{}"},
    {SQS,
     .value =
         "{'headers':{'rbs2-msg-id':'1','rbs2-source-queue':'a','rbs2-error-details':"
         "'System.AggregateException: 5 unhandled exceptions (slow)\\r\\n ---> Shop.LateException: slow\\r\\n   at X'},'body':'e30='}",
     .failure = "rebus|a||-1|Shop.LateException|slow",
     .sent_value = "{'headers':{'rbs2-msg-id':'1'},'body':'e30='}"},
    {SQS,
     .value =
         "{'headers':{'rbs2-msg-id':'1','rbs2-error-details':"
         "'5 unhandled exceptions: 1/2/2026 12:00:00 +01:00: Npgsql.PostgresException (0x80004005): down'}}",
     .failure = "rebus|||-1|Npgsql.PostgresException|down",
     .sent_value = "{'headers':{'rbs2-msg-id':'1'}}"},
    {SQS, .value = "{'headers':{'rbs2-msg-id':'1','rbs2-time-to-be-received':'00:01:00'}}",
     .failure = "rebus|||-1||", .sent_value = "{'headers':{'rbs2-msg-id':'1'}}"},
    {RABBITMQ,
     .value = "{'Queue':'a','Exception':'Shop.LateException: slow','Message':'{\\'n\\':1}',"
              "'BasicProperties':{'Type':'Order','Headers':{'b':'c'}}}",
     .failure = "easynetq|a||-1|Shop.LateException|slow", .sent_headers = "{'b':'c'}",
     .sent_value = "{'n':1}"},

    /* PHP, Python and JavaScript */
    {RABBITMQ,
     .headers =
         "{'type':'Order','" STAMP "BusNameStamp':'[]',"
         "'" STAMP "SentToFailureTransportStamp':'[{\\'originalReceiverName\\':\\'async\\'}]',"
         "'" STAMP "RedeliveryStamp':'[{\\'retryCount\\':3},{\\'retryCount\\':0}]',"
         "'" STAMP
         "ErrorDetailsStamp':'[{\\'exceptionClass\\':\\'Late\\',\\'exceptionMessage\\':\\'slow\\'}]'}",
     .options = "{'default-topic':'other=b, async=messages'}",
     .failure = "symfony|messages|async|4|Late|slow",
     .sent_headers = "{'type':'Order','" STAMP "BusNameStamp':'[]'}"},
    {SQS,
     .headers =
         "{'X-Symfony-Messenger':'{\\'X-Message-Stamp-Symfony\\\\\\\\Component\\\\\\\\Messenger\\\\\\\\Stamp\\\\\\\\SentToFailureTransportStamp\\':"
         "\\'[{\\\\\\'originalReceiverName\\\\\\':\\\\\\'a\\\\\\'}]\\'}'}",
     .failure = "symfony|a|a|-1||", .sent_headers = "{'X-Symfony-Messenger':'{}'}"},
    {RABBITMQ, .broker_dialect = "x-death",
     .value = "{'actor_name':'bill','args':[1],'options':{'retries':20,'max_retries':20},"
              "'message_id':'7f','message_timestamp':1}",
     .failure = "x-death|work||-1||",
     .sent_value = "{'actor_name':'bill','args':[1],'options':{'max_retries':20},"
                   "'message_id':'7f','message_timestamp':1}"},
    {RABBITMQ, .broker_dialect = "x-death", .headers = "{'laravel':{'attempts':3}}",
     .value = "{'uuid':'1','displayName':'Bill','maxTries':3,'retryUntil':99,'data':{}}",
     .failure = "x-death|work||-1|Bill|", .sent_headers = "{'laravel':{}}",
     .sent_value = "{'uuid':'1','displayName':'Bill','maxTries':3,'retryUntil':null,'data':{}}"},
    {RABBITMQ, .broker_dialect = "x-death",
     .headers = "{'task':'bill','argsrepr':'()','retries':3,'eta':'2020','expires':'2021'}",
     .failure = "x-death|work||-1|bill|",
     .sent_headers = "{'task':'bill','argsrepr':'()','retries':0,'eta':'2020'}"},
    {RABBITMQ, .broker_dialect = "x-death", .headers = "{'retries':3,'expires':'own'}",
     .failure = "x-death|work||-1||"},
    /* {"body":"e30=","headers":{"id":"1","task":"bill","argsrepr":"()","retries":3}}, then with 0 */
    {SQS, .broker_dialect = "sqs", .failure = "sqs|work||-1|bill|",
     .value =
         "eyJib2R5IjoiZTMwPSIsImhlYWRlcnMiOnsiaWQiOiIxIiwidGFzayI6ImJpbGwiLCJhcmdzcmVwciI6IigpIiwicmV0cmllcyI6M319",
     .sent_value =
         "eyJib2R5IjoiZTMwPSIsImhlYWRlcnMiOnsiaWQiOiIxIiwidGFzayI6ImJpbGwiLCJhcmdzcmVwciI6IigpIiwicmV0cmllcyI6MH19"},
    {SQS, .broker_dialect = "sqs", .failure = "sqs|work||-1|bill|",
     .value =
         "eyJib2R5IjoiZTMwPSIsImhlYWRlcnMiOnsiaWQiOiIxIiwidGFzayI6ImJp\nbGwiLCJhcmdzcmVwciI6IigpIiwicmV0cmllcyI6M319\n",
     .sent_value =
         "eyJib2R5IjoiZTMwPSIsImhlYWRlcnMiOnsiaWQiOiIxIiwidGFzayI6ImJpbGwiLCJhcmdzcmVwciI6IigpIiwicmV0cmllcyI6MH19"},
    {RABBITMQ, .broker_dialect = "x-death",
     .headers =
         "{'rascal':{'originalQueue':'work','encryption':{'iv':'1'},'error':{'message':'slow'},"
         "'recovery':{'work':{'immediateNack':true}}}}",
     .failure = "x-death|work||-1||slow",
     .sent_headers = "{'rascal':{'originalQueue':'work','encryption':{'iv':'1'}}}"},
    {RABBITMQ, .headers = "{'rascal':{'originalQueue':'a','recovery':{'a':{'forwarded':1}}}}",
     .failure = "rascal|a||-1||", .sent_headers = "{'rascal':{'originalQueue':'a'}}"},

    /* AWS */
    {SQS,
     .value =
         "{'requestContext':{'functionArn':'f','condition':'RetriesExhausted','approximateInvokeCount':3},"
         "'requestPayload':{'n': 1.10},'responsePayload':{'errorType':'Late','errorMessage':'slow'}}",
     .failure = "lambda-destination||f|3|Late|slow", .sent_value = "{'n':1.10}"},
    {SQS,
     .value =
         "{'requestContext':{'functionArn':'f','approximateInvokeCount':3},'requestPayload':'text'}",
     .failure = "lambda-destination||f|3||", .sent_value = "'text'"},
    {SQS,
     .headers =
         "{'RULE_ARN':'arn:aws:events:r:1:rule/x','ERROR_CODE':'E','TARGET_ARN':'arn:aws:sqs:r:2:a'}",
     .failure = "eventbridge||arn:aws:sqs:r:2:a|-1|E|", .sent_headers = "{}"},
    {SQS,
     .headers =
         "{'RULE_ARN':'arn:aws:events:r:1:rule/x','ERROR_CODE':'NO_PERMISSIONS','TARGET_ARN':'arn:aws:sqs:r:1:a','RETRY_ATTEMPTS':'2'}",
     .failure = "eventbridge|a|arn:aws:sqs:r:1:a|3|NO_PERMISSIONS|", .sent_headers = "{}"},
    {SQS, .broker_dialect = "sqs", .headers = "{'ErrorCode':'own'}", .failure = "sqs|work||-1||"},

    /* mappings */
    {SQS,
     .options =
         "{'body-topic':'from','body-error':'error.text','header-attempts':'tries','unwrap':'data',"
         "'unwrap-encoding':'base64','reset-headers':'retry-*, delay'}",
     .headers = "{'tries':4,'retry-at':1,'delay':2,'own':3}",
     .value = "{'from':'a','error':{'text':'slow'},'data':'aGk='}", .failure = "custom|a||4||slow",
     .sent_headers = "{'own':3}", .sent_value = "hi"},
    {SQS, .options = "{'body-error':'error','unwrap':'data','unwrap-encoding':'base64'}",
     .value = "{'error':'slow','data':'aGVs\\r\\nbG8=\\n'}", .failure = "custom|||-1||slow",
     .sent_value = "hello"},
    {SQS, .options = "{'body-error':'error','unwrap':'data'}", .value = "{'data':'own'}",
     .failure = "|||-1||"},
    {PULSAR, .broker_dialect = "pulsar", .options = "{'header-error':'why','default-topic':'a'}",
     .headers = "{'why':'slow'}", .failure = "pulsar|work||-1||slow", .sent_headers = "{}"},
    {KAFKA, .options = "{'header-topic':'from'}",
     .headers = "{'from':'own','__streams.errors.topic':'a'}", .failure = "streams|a||-1||",
     .sent_headers = "{'from':'own'}"},
    {KAFKA, .options = "{'header-error':'why'}",
     .headers = "{'source_topic':'a','source_consumer_group':'g','why':'slow'}",
     .failure = "karafka|a|g|-1||slow", .sent_headers = "{}"},
    {KAFKA, .options = "{'default-topic':'x*=b,dead*=a'}", .failure = "|a||-1||"},
};

struct letter {
    struct source_config config;
    struct source_record record;
    struct json *options;
    struct buf list, scratch, prepared;
};

static char *texts[8];

/* Valid for the next seven calls. */
static struct span quoted(const char *text) {
    static size_t next;
    char **slot = &texts[next++ % 8];
    free(*slot);
    *slot = mem_strdup(text);
    for (char *c = *slot; (c = strchr(c, '\'')) != NULL;)
        *c = '"';
    return span_str(*slot);
}

static void letter_init(struct letter *l, const struct sample *s) {
    struct json_error error;
    *l = (struct letter){.list.max = SIZE_MAX, .scratch.max = SIZE_MAX, .prepared.max = SIZE_MAX};
    l->options = json_parse(quoted(s->options ? s->options : "{}"), &error);
    l->config = (struct source_config){.url = s->url, .options = l->options};
    l->record = (struct source_record){.key = span_str(s->key),
                                       .value = quoted(s->value ? s->value : "value"),
                                       .origin = SOURCE_ORIGIN_UNKNOWN};
    l->record.metadata.headers =
        header_list_from_json(quoted(s->headers ? s->headers : "{}"), &l->list);
    l->record.origin.read_from = span_str("dead");
    if (s->broker_dialect != NULL) {
        l->record.origin.dialect = span_str(s->broker_dialect);
        l->record.origin.topic = span_str("work");
        l->record.reason = REASON_REJECTED;
    }
}

static void letter_release(struct letter *l) {
    json_free(l->options);
    buf_release(&l->list);
    buf_release(&l->scratch);
    buf_release(&l->prepared);
}

static void check_text(struct span actual, const char *expected) {
    bool is_equal = span_equal(actual, quoted(expected));
    if (!is_equal)
        printf("# %.*s instead of %s\n", (int)actual.n, actual.p, expected);
    CHECK(is_equal);
}

static void check_failure(const struct source_record *r, const char *expected) {
    const struct source_origin *o = &r->origin;
    struct buf text = {.max = SIZE_MAX};
    const struct span parts[] = {o->dialect, o->topic, o->consumer, r->error_class, r->error};
    for (size_t i = 0; i < 5; i++) {
        buf_add_span(&text, parts[i]);
        buf_add_str(&text, i < 4 ? "|" : "");
        if (i == 2)
            buf_printf(&text, "%" PRId64 "|", o->attempts);
    }
    check_text(buf_span(&text), expected);
    buf_release(&text);
}

static void check_prepared(struct letter *l, const struct sample *s) {
    uint64_t digest = source_dialect_digest(&l->config, &l->record);
    source_dialect_prepare(&l->config, &l->record, false, &l->prepared);
    CHECK(source_dialect_digest(&l->config, &l->record) == digest);
    struct buf headers = {.max = SIZE_MAX};
    headers_to_json(l->record.metadata.headers, NULL, &headers);
    check_text(headers.n > 0 ? buf_span(&headers) : span_str("{}"), s->sent_headers
                                                                        ? s->sent_headers
                                                                    : s->headers ? s->headers
                                                                                 : "{}");
    check_text(l->record.value, s->sent_value ? s->sent_value : s->value ? s->value : "value");
    CHECK(span_equal(l->record.key, span_str(s->sent_key ? s->sent_key : s->key)));
    buf_release(&headers);
}

static void samples_are_read_and_prepared(void) {
    for (const struct sample *s = samples; s < samples + sizeof samples / sizeof *samples; s++) {
        struct letter l;
        letter_init(&l, s);
        source_dialect_read(&l.config, &l.record, &l.scratch);
        check_failure(&l.record, s->failure);
        struct buf again = {.max = SIZE_MAX}; /* as in a remap */
        source_dialect_read(&l.config, &l.record, &again);
        check_failure(&l.record, s->failure);
        check_prepared(&l, s);
        buf_release(&again);
        letter_release(&l);
    }
}

static void letters_stored_without_a_dialect_are_prepared(void) {
    for (const struct sample *s = samples; s < samples + sizeof samples / sizeof *samples; s++) {
        struct letter l;
        letter_init(&l, s);
        check_prepared(&l, s);
        letter_release(&l);
    }
}

static void easynetq_gets_its_route_and_properties_back(void) {
    struct letter l;
    letter_init(
        &l, &(struct sample){
                RABBITMQ,
                .value = "{'Queue':'a','Exchange':'e','RoutingKey':'k','Exception':'','Message':'',"
                         "'BasicProperties':{'Type':'Order','CorrelationId':'c','Priority':2}}"});
    struct source_route route = {0};
    CHECK(source_dialect_read_routed(&l.config, &l.record, &route, &l.scratch));
    CHECK(span_equal_str(route.exchange, "e") && span_equal_str(route.key, "k"));
    source_dialect_prepare(&l.config, &l.record, false, &l.prepared);
    struct envelope v;
    struct properties p = {0};
    CHECK(envelope_unpack(l.record.envelope, &v) == OK && properties_read(v.properties, &p));
    CHECK(span_equal_str(p.type, "Order") && span_equal_str(p.correlation_id, "c"));
    CHECK_EQ(p.priority, 2);
    letter_release(&l);
}

static void check_finding(const struct sample *s, int kind) {
    struct letter l;
    letter_init(&l, s);
    struct source_destination d = {.topic = span_str("a"),
                                   .examples = &l.record,
                                   .example_count = 1,
                                   .findings.max = SIZE_MAX};
    source_dialect_inspect(&l.config, &d);
    CHECK_EQ(d.findings.n > 0 ? d.findings.p[0] : -1, kind);
    buf_release(&d.findings);
    letter_release(&l);
}

#define EASYNETQ(body, properties)                                                                 \
    "{'Queue':'a','Exception':'E','Message':" body ",'BasicProperties':{" properties "}}"
#define EASYNETQ_HEADER(value) EASYNETQ("''", "'Headers':{'h':" value "}")
#define WIRE(bytes)                                                                                \
    { (const uint8_t *)"\1h" bytes, sizeof(bytes) + 1 }

static void easynetq_headers_get_their_wire_types(void) {
    static const struct {
        const char *letter;
        struct span list;
    } cases[] = {
        {EASYNETQ_HEADER("{'Type':3,'Value':255}"), WIRE("B\377")},
        {EASYNETQ_HEADER("{'Type':4,'Value':-1}"), WIRE("b\377")},
        {EASYNETQ_HEADER("{'Type':5,'Value':-2}"), WIRE("s\377\376")},
        {EASYNETQ_HEADER("{'Type':6,'Value':2}"), WIRE("I\0\0\0\2")},
        {EASYNETQ_HEADER("{'Type':7,'Value':2}"), WIRE("i\0\0\0\2")},
        {EASYNETQ_HEADER("{'Type':8,'Value':2}"), WIRE("l\0\0\0\0\0\0\0\2")},
        {EASYNETQ_HEADER("{'Type':9,'Value':2}"), WIRE("f\100\0\0\0")},
        {EASYNETQ_HEADER("{'Type':10,'Value':2}"), WIRE("d\100\0\0\0\0\0\0\0")},
        {EASYNETQ_HEADER("{'Type':11,'Value':0.10}"), WIRE("D\2\0\0\0\12")},
        {EASYNETQ_HEADER("{'$type':'System.Byte[], x','$value':'/w=='}"), WIRE("S\0\0\0\1\377")},
        {EASYNETQ_HEADER("{'$type':'RabbitMQ.Client.AmqpTimestamp, x','UnixTime':2}"),
         WIRE("T\0\0\0\0\0\0\0\2")},
        {EASYNETQ_HEADER("{'$type':'List','$values':[true]},'x-death':[{}]"), WIRE("A\0\0\0\2t\1")},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct letter l;
        letter_init(&l, &(struct sample){RABBITMQ, .value = cases[i].letter});
        CHECK(source_dialect_prepare(&l.config, &l.record, false, &l.prepared) == NULL);
        CHECK(span_equal(l.record.metadata.headers, cases[i].list));
        letter_release(&l);
    }
}

static void letters_that_cannot_be_restored_are_refused(void) {
    static const struct sample refused[] = {
        {RABBITMQ, .value = EASYNETQ_HEADER("{'Type':3,'Value':256}")},
        {RABBITMQ, .value = EASYNETQ_HEADER("{'Type':14,'Value':'?'}")},
        {RABBITMQ, .value = EASYNETQ_HEADER("{'UnixTime':2}")},
        {RABBITMQ, .value = EASYNETQ_HEADER("['YQ==']")},
        {RABBITMQ, .value = EASYNETQ_HEADER("'\\ufffd'")},
        {RABBITMQ, .value = EASYNETQ("null", "")},
        {RABBITMQ, .value = EASYNETQ("''", "'Expiration':'soon'")},
        {RABBITMQ, .value = EASYNETQ("'eyJhIjoxfQ=='", "'Type':'Order'")},
        {SQS, "{'unwrap':'m','unwrap-encoding':'base64'}", .value = "{'m':'?'}"},
        {SQS, .headers = "{'ERROR_CODE':'E','IS_PAYLOAD_TRUNCATED':'true'}"},
        {KAFKA, .key = "7", .headers = "{'original_partition':'7','original_consumer_group':'g'}"},
    };
    for (const struct sample *s = refused; s < refused + sizeof refused / sizeof *s; s++) {
        struct letter l;
        letter_init(&l, s);
        CHECK(source_dialect_prepare(&l.config, &l.record, false, &l.prepared) != NULL);
        letter_release(&l);
        check_finding(s, FINDING_WARNING);
    }
}

#define ENVELOPE                                                                                   \
    "O:36:\\'Symfony\\\\Component\\\\Messenger\\\\Envelope\\':1:{s:6:\\'stamps\\';a:1:{s:61:\\'Symfony\\\\Component\\\\Messenger\\\\Stamp\\\\SentToFailureTransportStamp\\';a:0:{}}"

static void the_check_reports_what_a_redrive_cannot_keep(void) {
    check_finding(&(struct sample){SQS, .value = ENVELOPE "}"}, -1);
    check_finding(&(struct sample){SQS, .value = ENVELOPE}, FINDING_NO_WAY_BACK);
    check_finding(&(struct sample){SQS, .value = ENVELOPE "}", .headers = "{'Body-Sign':'1'}"},
                  FINDING_NO_WAY_BACK);
    check_finding(&(struct sample){RABBITMQ, .headers = "{'argsrepr':'','expires':null}"}, -1);
    check_finding(&(struct sample){RABBITMQ, .headers = "{'argsrepr':'','expires':'2021'}"},
                  FINDING_NOTE);
}

static void the_check_warns_of_letters_that_symfony_rejected(void) {
    for (int is_symfony = 0; is_symfony < 2; is_symfony++) {
        struct letter l;
        letter_init(&l, &(struct sample){RABBITMQ, .value = is_symfony ? ENVELOPE "}" : "other"});
        l.record.origin.dialect = span_str("x-death");
        l.record.reason = REASON_REJECTED;
        struct source_destination d = {.topic = span_str("work"),
                                       .examples = &l.record,
                                       .example_count = 1,
                                       .findings = {.max = SIZE_MAX}};
        source_dialect_inspect(&l.config, &d);
        CHECK_EQ(d.findings.n > 0 ? d.findings.p[0] : -1, is_symfony ? FINDING_WARNING : -1);
        buf_release(&d.findings);
        letter_release(&l);
    }
}

static void amqp_clients_of_the_server_use_the_same_table(void) {
    static const char *const headers[] = {"{'rascal':{'error':{'message':'slow'}}}",
                                          "{'reason_poisoned':'slow'}",
                                          "{'rbs2-error-details':'A.BException: slow'}",
                                          "{'MT-Fault-Message':'old','x-error':'slow'}"};
    for (size_t i = 0; i < sizeof headers / sizeof *headers; i++) {
        struct json_error error;
        struct json *object = json_parse(quoted(headers[i]), &error);
        CHECK(told_may_hold(quoted(headers[i])));
        check_text(told_read(object).error, "slow");
        json_free(object);
    }
    CHECK(!told_may_hold(quoted("{'task':'own'}")));
}

static uint64_t digest_of(const char *value) {
    struct letter l;
    letter_init(&l, &(struct sample){SQS, .value = value});
    uint64_t digest = source_dialect_digest(&l.config, &l.record);
    letter_release(&l);
    return digest;
}

static void distinct_messages_have_distinct_digests(void) {
    static const char *const pairs[][2] = {
        {"{'Headers':{'NServiceBus.MessageId':'1'},'Body':'a'}",
         "{'Headers':{'NServiceBus.MessageId':'1'},'Body':'b'}"},
        {"{'messageType':['urn:message:A'],'message':1}",
         "{'messageType':['urn:message:A'],'message':2}"},
        {"{'messageType':'own','message':1,'n':1}", "{'messageType':'own','message':1,'n':2}"},
        {"{'headers':{'argsrepr':'','id':'1'},'body':'a'}",
         "{'headers':{'argsrepr':'','id':'2'},'body':'a'}"}};
    for (size_t i = 0; i < sizeof pairs / sizeof *pairs; i++)
        CHECK(digest_of(pairs[i][0]) != digest_of(pairs[i][1]));
}

static void invalid_options_are_refused(void) {
    static const char *const options[] = {"{'unwrap':'a..b'}", "{'body-error':'$.a'}",
                                          "{'unwrap-encoding':'hex'}", "{'default-topic':'a='}",
                                          "{'default-topic':'*.dlq=*'}"};
    for (size_t i = 0; i < sizeof options / sizeof *options; i++) {
        struct letter l;
        letter_init(&l, &(struct sample){SQS, .options = options[i]});
        CHECK(!source_dialect_check(&(struct source_context){.config = &l.config}));
        letter_release(&l);
    }
}

int main(void) {
    RUN(samples_are_read_and_prepared);
    RUN(letters_stored_without_a_dialect_are_prepared);
    RUN(easynetq_gets_its_route_and_properties_back);
    RUN(easynetq_headers_get_their_wire_types);
    RUN(letters_that_cannot_be_restored_are_refused);
    RUN(the_check_reports_what_a_redrive_cannot_keep);
    RUN(the_check_warns_of_letters_that_symfony_rejected);
    RUN(amqp_clients_of_the_server_use_the_same_table);
    RUN(distinct_messages_have_distinct_digests);
    RUN(invalid_options_are_refused);
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        free(texts[i]);
    return check_done();
}
