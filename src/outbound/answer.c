#include "outbound/answer.h"

#include "base/clock.h"
#include "base/encoding.h"
#include "base/json_member.h"
#include "wire/atom/xml.h"

#include <stdlib.h>
#include <sys/param.h>

static struct span first_text(const struct json *object, const char *const *names) {
    struct span text = {0};
    for (; *names != NULL && text.n == 0; names++)
        text = member_text(object, *names);
    return text;
}

/* An error is a string, an object with a message, or a list whose first item is either. */
static struct span message_of(const struct json *error) {
    static const char *const names[] = {
        "error_description", "message",      "Message", "reason", "detail",
        "description",       "errorMessage", "title",   NULL};
    if (json_is(error, JSON_ARRAY) && json_count(error) > 0)
        error = json_at(error, 0);
    return json_is(error, JSON_STRING) ? json_string(error) : first_text(error, names);
}

/* The title of an error page, as from a proxy. Such pages are seldom well-formed XML. */
static struct span html_title(struct span page) {
    static const char tag[] = "<title>";
    const uint8_t *start = memmem(page.p, page.n, tag, strlen(tag));
    if (start == NULL)
        return (struct span){0};
    start += strlen(tag);
    const uint8_t *end = memchr(start, '<', page.n - (size_t)(start - page.p));
    return span_of(start, end != NULL ? (size_t)(end - start) : 0);
}

static struct answer_error read_xml(struct span body, struct arena *arena) {
    struct xml_error unused;
    const struct xml *root = xml_parse(body, arena, &unused), *list = xml_child(root, "Errors"),
                     *error = xml_child(list != NULL ? list : root, "Error");
    if (error == NULL) /* Service Bus, whose code only repeats the status */
        return (struct answer_error){.message = xml_child_text(root, "Detail")};
    return (struct answer_error){xml_child_text(error, "Code"), xml_child_text(error, "Message")};
}

struct answer_error answer_error_read(const struct json *json, struct span body,
                                      struct arena *arena) {
    static const char *const codes[] = {"error", "status", "code", "Code", NULL};
    if (json == NULL)
        return read_xml(body, arena);
    const struct json *nested = json_get(json, "error");
    const struct json *error = json_is(nested, JSON_OBJECT) ? nested : json;
    return (struct answer_error){first_text(error, codes), message_of(error)};
}

/* Further lines may quote the request with its credentials. */
static void add_first_line(struct span text, struct buf *out) {
    text = encoding_trim(text);
    size_t n = 0;
    while (n < MIN(text.n, ANSWER_TEXT_SIZE) && text.p[n] >= ' ' && text.p[n] != 0x7f)
        n++;
    if (n == 0)
        return;
    buf_add_str(out, ": ");
    encoding_repair(span_of(text.p, n), out);
}

struct answer_text answer_quote(const struct json *json, struct span body) {
    struct arena arena = {0};
    struct buf line = {.max = SIZE_MAX};
    const struct answer_error error = answer_error_read(json, body, &arena);
    add_first_line(error.code, &line);
    add_first_line(error.message, &line);
    add_first_line(message_of(json_get(json, "errors")), &line);
    add_first_line(message_of(json_get(json, "errorMessages")), &line);
    if (line.n == 0 && json == NULL)
        add_first_line(span_starts_with(encoding_trim(body), "<") ? html_title(body) : body, &line);
    struct answer_text result = {0};
    if (line.n > 0)
        memcpy(result.text, line.p, span_cut_utf8(buf_span(&line), sizeof result.text - 1).n);
    buf_release(&line);
    arena_release(&arena);
    return result;
}

int64_t answer_parse_retry_after_seconds(const char *value, int64_t now) {
    const size_t digits = strspn(value, "0123456789");
    const int64_t number = digits > 0 ? strtoll(value, NULL, 10) : curl_getdate(value, NULL);
    if (number < 0 ||
        value[digits] == '-') /* the year of an ISO 8601 date is not a number of seconds */
        return 0;
    const int64_t seconds = digits > 0 ? number : number - now / 1000;
    return MIN(MAX(seconds, 1), ANSWER_WAIT_SECONDS_MAX);
}

static const char *header_value(CURL *curl, const char *name) {
    struct curl_header *header;
    return curl_easy_header(curl, name, 0, CURLH_HEADER, -1, &header) == CURLHE_OK ? header->value
                                                                                   : "";
}

int64_t answer_date(CURL *curl) {
    const int64_t seconds = curl_getdate(header_value(curl, "Date"), NULL);
    return seconds > 0 && seconds < INT64_MAX / 2000 ? seconds * 1000 : 0;
}

int64_t answer_wait_ms(CURL *curl) {
    long status = 0;
    curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
    if (status < 400)
        return 0;
    const int64_t date = answer_date(curl);
    return 1000 * answer_parse_retry_after_seconds(header_value(curl, "Retry-After"),
                                                   date > 0 ? date : clock_now_ms());
}

bool answer_is_throttling(long status, bool has_retry_after) {
    return status == 429 || (status == 503 && has_retry_after);
}

/* Google reports a cancelled call as 499. */
bool answer_is_refusal(long status, bool has_retry_after) {
    return answer_is_throttling(status, has_retry_after) ||
           (status >= 400 && status < 499 && status != 408);
}
