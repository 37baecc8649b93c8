#include "cli/shared/comparison.h"

#include "cli/out.h"
#include "cli/remote.h"
#include "cli/text.h"
#include "cli/when.h"

/* Only all is 100%, and only none is 0%. */
static void add_share(const struct json *share, struct buf *text) {
    const uint64_t matching = reply_count(share, "matching"),
                   compared = reply_count(share, "compared");
    const double percent = compared > 0 ? 100 * (double)matching / (double)compared : 0;
    if (matching > 0 && percent < 1)
        buf_add_str(text, "<1%");
    else
        buf_printf(text, "%.0f%%", matching < compared && percent > 99 ? 99 : percent);
}

/* The messages that a cause's letters are compared with. */
struct baseline {
    const char *name;
    const char
        *member; /* of the comparison and of each difference; NULL if there are no such messages */
    const char *singular, *plural;
};

static const struct baseline *baseline_of(const struct json *comparison) {
    static const struct baseline all[] = {
        {"neighbors", "succeeded", "neighboring record without a failure",
         "neighboring records without a failure"},
        {"other_causes", "others", "letter of another cause", "letters of other causes"},
        {"earlier", "others", "earlier letter", "earlier letters"},
        {"none", NULL, NULL, NULL},
        {NULL, "succeeded", "succeeded message", "succeeded messages"},
    };
    const struct baseline *b = all;
    while (b->name != NULL && !span_equal_str(reply_text(comparison, "baseline"), b->name))
        b++;
    return b;
}

static void print_difference(const struct json *difference, const struct baseline *b,
                             bool has_retries, struct buf *text) {
    const struct span among = reply_text(difference, "among");
    buf_clear(text);
    buf_add_str(text, "  ");
    buf_add_span(text, reply_text(difference, "field"));
    buf_add_byte(text, ' ');
    buf_add_span(text, reply_text(difference, "description"));
    buf_add_str(text, " in ");
    add_share(json_get(difference, "letters"), text);
    buf_add_str(text, has_retries ? " of these messages" : " of these letters");
    if (b->member != NULL) {
        buf_add_str(text, " and ");
        add_share(json_get(difference, b->member), text);
        buf_printf(text, " of %s%s", b->plural, among.n > 0 ? " where " : "");
        buf_add_span(text, among);
    }
    out_line(buf_span(text));
}

static void add_comparison_title(const struct json *comparison, const struct baseline *b,
                                 bool has_differences, bool has_retries, struct buf *text) {
    const struct span since = reply_text(comparison, "recent_since");
    if (b->member == NULL) {
        buf_add_str(text, "There are no succeeded messages to compare with. ");
        buf_add_str(text, has_differences ? "The error points to these fields:"
                                          : "The error points to no field.");
    } else if (!has_differences && reply_count(comparison, b->member) == 0) {
        buf_add_str(text, since.n > 0
                              ? "There are no earlier letters of the same origin to compare with."
                              : "The queue holds no succeeded messages to compare with.");
    } else {
        buf_add_str(text, has_differences ? "Differences between "
                                          : "No significant difference between ");
        text_add_counted(reply_count(comparison, "letters"),
                         has_retries ? "failed message" : "dead letter",
                         has_retries ? "failed messages" : "dead letters", text);
        if (since.n > 0) {
            buf_add_str(text, " since ");
            when_add(since, text);
        }
        buf_add_str(text, " and ");
        text_add_counted(reply_count(comparison, b->member), b->singular, b->plural, text);
        if (reply_text(comparison, "computed_at").n > 0) {
            buf_add_str(text, ", as of ");
            when_add(reply_text(comparison, "computed_at"), text);
        }
        buf_add_byte(text, has_differences ? ':' : '.');
    }
}

void comparison_print(const struct json *comparison, bool has_retries) {
    if (reply_count(comparison, "letters") == 0)
        return;
    const struct json *hints = json_get(comparison, "hints");
    const struct json *differences = hints != NULL ? hints : json_get(comparison, "differences");
    const size_t n = json_is(differences, JSON_ARRAY) ? json_count(differences) : 0;
    const struct baseline *b = baseline_of(comparison);
    const struct span error = reply_text(comparison, "neighbors_error");
    struct buf text = {.max = TEXT_BYTES_MAX}, correlated = {.max = TEXT_BYTES_MAX};
    add_comparison_title(comparison, b, n > 0, has_retries, &text);
    out_line(span_str(""));
    out_line(buf_span(&text));
    for (size_t i = 0; i < n; i++) {
        const struct json *difference = json_at(differences, i);
        if (json_get(difference, "correlated") == NULL) {
            print_difference(difference, b, has_retries, &text);
        } else {
            buf_add_str(&correlated, correlated.n == 0 ? "  Correlated fields: " : ", ");
            buf_add_span(&correlated, reply_text(difference, "field"));
        }
    }
    if (correlated.n > 0)
        out_line(buf_span(&correlated));
    if (error.n > 0) {
        buf_clear(&text);
        buf_add_str(&text, "The neighboring records could not be read: ");
        buf_add_span(&text, error);
        out_line(buf_span(&text));
    }
    buf_release(&text);
    buf_release(&correlated);
}
