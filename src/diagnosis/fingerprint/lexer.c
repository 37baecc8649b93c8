#include "diagnosis/fingerprint/lexer.h"

#include "base/ascii.h"
#include "diagnosis/fingerprint/fingerprint.h"
#include "diagnosis/fingerprint/identifier.h"
#include "diagnosis/fingerprint/token.h"
#include "diagnosis/fingerprint/vocabulary.h"

enum {
    NAME_BYTES_MAX = 100,
    CODE_BYTES_MAX = 10,
    SECRET_BYTES_MIN = 16, /* a longer identifier may be a token or an account number */
    HEX_BYTES_MIN = 8,
};

/* -- context ----------------------------------------------------------------------------------- */

static uint8_t byte_at(struct span s, size_t i) {
    return i < s.n ? s.p[i] : 0;
}

static bool is_one_of(uint8_t c, const char *set) {
    return c != 0 && strchr(set, c) != NULL;
}

static struct span rest_after(const struct lexer *l, size_t n) {
    return span_of(l->text.p + l->at + n, l->text.n - l->at - n);
}

static uint8_t byte_before(const struct lexer *l) {
    return byte_at(l->text, l->at - 1);
}

static size_t count_of(struct span s, bool (*is_kind)(uint8_t c)) {
    size_t n = 0;
    for (size_t i = 0; i < s.n; i++)
        n += is_kind(s.p[i]);
    return n;
}

static bool has_byte(struct span s, char c) {
    return s.n > 0 && memchr(s.p, c, s.n) != NULL;
}

/* True if the previous word is of this class, and in the same clause. */
static bool follows(const struct lexer *l, enum word_class class) {
    const struct span word = l->previous.text;
    if (word.n == 0 || l->previous.kind == LEXEME_VALUE)
        return false;
    for (const uint8_t *p = word.p + word.n; p < l->text.p + l->at; p++)
        if (is_one_of(*p, ",;.)]\n"))
            return false;
    return word_is(word, class);
}

/* Also accepts a linking word in between: "responded with 503". */
static bool follows_loosely(const struct lexer *l, enum word_class class) {
    return follows(l, class) || (follows(l, WORDS_LINKING) && word_is(l->before, class));
}

static struct lexeme lexeme(const struct lexer *l, enum lexeme_kind kind, size_t n) {
    return (struct lexeme){.kind = kind, .text = span_of(l->text.p + l->at, n)};
}

static struct lexeme value(const struct lexer *l, const char *placeholder, size_t n) {
    struct lexeme x = lexeme(l, LEXEME_VALUE, n);
    x.placeholder = placeholder;
    return x;
}

static struct lexeme sensitive(struct lexeme x, bool is_sensitive) {
    x.is_sensitive = is_sensitive;
    return x;
}

/* Non-ASCII punctuation and the no-break space end a word. */
static bool is_word_at(struct span s, size_t i) {
    const uint8_t c = byte_at(s, i), next = byte_at(s, i + 1);
    return is_word(c) && c != 0xc2 && !((c == 0xe2 || c == 0xe3) && next == 0x80);
}

/* True for the first byte of a Chinese, Japanese or Korean character. No space separates those from values. */
static bool is_cjk(uint8_t c) {
    return c >= 0xe3 && c <= 0xef;
}

/* Words that are joined by punctuation: order_id, web-1.internal, blk_-42. */
static size_t compound_bytes(struct span s) {
    size_t n = 0;
    for (size_t i = 0; i < s.n; i++) {
        if (is_word_at(s, i) && (s.p[i] & 0xc0) != 0x80 && is_cjk(s.p[i]) != is_cjk(s.p[0]))
            break;
        if (is_word_at(s, i))
            n = i + 1;
        else if (n == 0 || i > n + 1 || !is_one_of(s.p[i], "_-./$@+#"))
            break;
    }
    return n;
}

/* -- codes ------------------------------------------------------------------------------------- */

/* Weaker evidence is enough for the statuses that services usually send. */
static bool is_likely_status(const struct lexer *l, struct span number) {
    if (!word_is(number, WORDS_COMMON_STATUSES))
        return false;
    const struct span rest = rest_after(l, number.n + (l->at + number.n < l->text.n));
    const bool follows_address =
        l->previous.kind == LEXEME_VALUE && has_byte(l->previous.text, '/');
    return follows_address || follows_loosely(l, WORDS_NEAR_STATUS) ||
           word_is(span_of(rest.p, compound_bytes(rest)), WORDS_NEAR_STATUS);
}

static bool is_http_status(const struct lexer *l, struct span number) {
    if (number.n != 3 || number.p[0] < '1' || number.p[0] > '5')
        return false;
    const struct span rest = rest_after(l, number.n);
    const bool is_first = l->previous.text.n == 0 && number.p[0] >= '4' &&
                          (rest.n == 0 || rest.p[0] == ':' || span_starts_with(rest, " - ") ||
                           byte_at(rest, 2) == '.' || is_upper(byte_at(rest, 1)));
    return is_first || is_likely_status(l, number) || follows_loosely(l, WORDS_BEFORE_STATUS) ||
           text_follows_status(number, rest);
}

/* True if `s` begins with a mail server's reply, as Python prints it: (550, b'no such user') */
static bool is_smtp_reply(struct span s) {
    return byte_at(s, 0) == '(' && is_one_of(byte_at(s, 1), "45") && is_digit(byte_at(s, 2)) &&
           is_digit(byte_at(s, 3)) && span_starts_with(span_of(s.p + 4, s.n - 4), ", b") &&
           is_one_of(byte_at(s, 7), "'\"");
}

/* `text` begins here and has a digit. */
static bool is_code(const struct lexer *l, struct span text) {
    const size_t digits = count_of(text, is_digit);
    const bool is_integer = digits + (text.p[0] == '-') == text.n;
    if (text.n > CODE_BYTES_MAX || has_byte(text, '.'))
        return false;
    if (is_integer && is_http_status(l, text))
        return true;
    if (l->at > 0 && is_smtp_reply(span_of(text.p - 1, l->text.n - l->at + 1)))
        return true;
    const bool is_character_code = l->before.n == 3 && l->before.p[0] == '\''; /* '<' (code 60) */
    if (follows_loosely(l, WORDS_BEFORE_CODE) && !is_character_code &&
        !word_is(l->before, WORDS_OF_OTHER_CODES))
        return digits <= 5 || span_starts_with(text, "0x");
    if (is_integer) /* "Error 1062", and (1062, "Duplicate entry") */
        return digits == 4 &&
               ((l->at == 1 && byte_before(l) == '(') ||
                (l->previous.text.n == 5 && span_starts_with_nocase(l->previous.text, "error")));
    return span_starts_with(text, "ORA-") ||
           (l->at == 0 && text.p[0] == 'E' && digits + 1 == text.n);
}

/* -- constraints ------------------------------------------------------------------------------- */

/* True if `text`, which begins here, is the name of a database's constraint. Frameworks generate those, so they look like IDs.
 * constraint "UQ_1a2b", constraint [uk_1a2b], constraint failed: CHK_1a2b, unique index 'IX_1a2b', Duplicate entry '7' for key 'IDX_1a2b' */
static bool is_constraint_name(const struct lexer *l, struct span text, bool is_quoted) {
    const struct span word = l->previous.text;
    if (text.n == 0 || text.n > NAME_BYTES_MAX || has_byte(text, ' ') || has_byte(text, '@'))
        return false;
    if (span_equal_str(word, "failed") && span_equal_str(l->before, "constraint"))
        return is_letter(text.p[0]) && byte_at(l->text, l->at - 2) == ':';
    if (word.n == strlen("constraint") && span_starts_with_nocase(word, "constraint"))
        return follows(l, WORDS_BEFORE_NAME) &&
               (is_quoted || (is_letter(text.p[0]) && is_one_of(byte_before(l), "[(")));
    if (span_equal_str(word, "index"))
        return is_quoted && span_equal_str(l->before, "unique");
    return is_quoted && span_equal_str(word, "key") && span_equal_str(l->before, "for") &&
           memmem(l->text.p, l->at, "Duplicate entry ", strlen("Duplicate entry ")) != NULL;
}

/* -- quotations -------------------------------------------------------------------------------- */

static const struct {
    const char *open, *close;
} quotes[] = {
    {"\"", "\""}, {"'", "'"}, {"`", "`"}, {"`", "'"},   {"“", "”"},
    {"‘", "’"},   {"«", "»"}, {"»", "«"}, {"„", "“"},   {"„", "”"},
    {"‚", "‘"},   {"‹", "›"}, {"”", "”"}, {"「", "」"}, {"『", "』"},
};

/* Returns the offset of the closing quote in `s`, or 0. An apostrophe within a word closes nothing. */
static size_t find_close(struct span s, size_t start, const char *close, bool is_escaped) {
    for (size_t i = start; i < s.n; i++) {
        if (s.p[i] == '\\' && !is_escaped)
            i++;
        else if (s.p[i] == (uint8_t)close[0] &&
                 span_starts_with(span_of(s.p + i, s.n - i), close) &&
                 !(close[0] == '\'' && is_word(byte_at(s, i + 1))))
            return i;
    }
    return 0;
}

/* Identifiers of programs have few digits. Short capitals are data, such as a currency. */
static bool may_be_name(struct span s) {
    if (s.n == 0 || s.n > NAME_BYTES_MAX || is_digit(s.p[0]) || count_of(s, is_digit) > 2)
        return false;
    for (size_t i = 0; i < s.n; i++)
        if (!is_word(s.p[i]) && !is_one_of(s.p[i], "_-.$()<>[]\\") &&
            !(has_byte(s, '(') && is_one_of(s.p[i], ", :")))
            return false;
    return (count_of(s, is_lower) > 0 || has_byte(s, '_')) && !identifier_is_random(s);
}

/* True for a common field name, also as the last part of customer_id or order.total. */
static bool is_field_name(struct span s) {
    size_t start = s.n;
    while (start > 0 && is_letter(s.p[start - 1]))
        start--;
    return start < s.n && is_lower(s.p[start]) &&
           word_is(span_of(s.p + start, s.n - start), WORDS_FIELDS);
}

static struct lexeme classify_quotation(struct lexer *l, struct span inside, size_t open,
                                        size_t n) {
    const struct span rest = rest_after(l, n);
    const bool is_member = byte_at(rest, 0) == ':' && l->at > 0 &&
                           is_one_of(byte_at(l->text, l->at - 1 - (byte_before(l) == ' ')), "{,");
    const bool is_reason = follows(l, WORDS_BEFORE_REASON) || follows(l, WORDS_BEFORE_STATUS);
    if (is_member || (is_reason && inside.n <= CODE_BYTES_MAX && count_of(inside, is_digit) > 0) ||
        (has_byte(inside, ' ') && !has_byte(inside, '(') && !follows(l, WORDS_BEFORE_INPUT) &&
         !span_starts_with(rest, " is not valid") && text_describes_failure(inside))) {
        l->nested_end = l->at + open + inside.n;
        return lexeme(l, LEXEME_SEPARATOR, open);
    }
    if (is_constraint_name(l, inside, true))
        return lexeme(l, LEXEME_NAME, n);
    if (may_be_name(inside) &&
        (l->quotes_are_names || follows(l, WORDS_BEFORE_NAME) || text_follows_name(rest) ||
         word_is(inside, WORDS_TYPES) || is_field_name(inside) ||
         (is_reason && text_describes_failure(inside))))
        return lexeme(l, LEXEME_NAME, n);
    return sensitive(value(l, "<s>", n),
                     has_byte(inside, '@') || has_byte(inside, '/') ||
                         (inside.n >= SECRET_BYTES_MIN && count_of(inside, is_digit) > 0));
}

static struct lexeme read_quotation(struct lexer *l) {
    const struct span s = rest_after(l, 0);
    for (unsigned i = 0; i < sizeof quotes / sizeof *quotes; i++) {
        if (s.p[0] != (uint8_t)quotes[i].open[0] || (l->unclosed & 1U << i) ||
            !span_starts_with(s, quotes[i].open))
            continue;
        const size_t open = strlen(quotes[i].open);
        const size_t close = find_close(s, open, quotes[i].close, byte_before(l) == '\\');
        if (close > 0)
            return classify_quotation(l, span_of(s.p + open, close - open), open,
                                      close + strlen(quotes[i].close));
        l->unclosed |= 1U << i;
    }
    return (struct lexeme){0};
}

/* A JSON object or a dictionary is one value, unless it describes an error. */
static size_t object_bytes(struct lexer *l) {
    enum { UNCLOSED_OBJECT = 1 << 20 };
    const struct span s = rest_after(l, 0);
    if (l->unclosed & UNCLOSED_OBJECT)
        return 0;
    size_t depth = 0, word = 0;
    for (size_t i = 0; i < s.n; i++) {
        depth += (size_t)((s.p[i] == '{') - (s.p[i] == '}'));
        if (depth == 0)
            return i + 1;
        if (is_letter(s.p[i]) || byte_before(l) == '=')
            continue;
        const struct span name = span_of(s.p + word, i - word);
        if (word_is(name, WORDS_BEFORE_CODE) || span_starts_with_nocase(name, "error") ||
            span_equal_str(name, "kind") || span_equal_str(name, "message") ||
            is_smtp_reply(span_of(s.p + i, s.n - i)))
            break;
        word = i + 1;
    }
    l->unclosed |= UNCLOSED_OBJECT;
    return 0;
}

/* -- words and identifiers --------------------------------------------------------------------- */

static size_t port_bytes(struct span s) {
    size_t n = 1;
    while (is_digit(byte_at(s, n)))
        n++;
    return byte_at(s, 0) == ':' && n > 1 ? n : 0;
}

static bool is_host(const struct lexer *l, struct span s, size_t port) {
    const uint8_t *dot = memrchr(s.p, '.', s.n);
    if (count_of(s, is_upper) > 0 || has_byte(s, '_') || has_byte(s, '/') || is_digit(s.p[s.n - 1]))
        return false;
    if (dot == NULL)
        return (port > 0 && follows(l, WORDS_BEFORE_HOST)) || span_equal_str(s, "localhost");
    return port > 0 ||
           word_is(span_of(dot + 1, (size_t)(s.p + s.n - dot) - 1), WORDS_TOP_LEVEL_DOMAINS);
}

static bool is_file_name(const struct lexer *l, struct span s) {
    const uint8_t *dot = memrchr(s.p, '.', s.n);
    return dot != NULL && !text_follows_name(rest_after(l, s.n)) &&
           word_is(span_of(dot + 1, (size_t)(s.p + s.n - dot) - 1), WORDS_FILE_EXTENSIONS);
}

static bool is_generated(struct span s) {
    size_t hash;
    const uint8_t *dash = memrchr(s.p, '-', s.n), *underscore = memrchr(s.p, '_', s.n);
    const uint8_t *last =
        dash != NULL && (underscore == NULL || dash > underscore) ? dash : underscore;
    const struct span suffix = last != NULL ? span_of(last + 1, (size_t)(s.p + s.n - last) - 1) : s;
    return (s.n >= HEX_BYTES_MIN && count_of(s, is_hex) == s.n) ||
           (last != NULL && (identifier_is_random(suffix) || identifier_pod(suffix, &hash) > 0));
}

/* The prefix of cus_4f9a, SKU-12 or shard3 is a word. */
static struct lexeme read_identifier(struct lexer *l, struct span s) {
    size_t n = 0;
    while (n < s.n && is_letter(s.p[n]))
        n++;
    const struct span prefix = span_of(s.p, n), suffix = span_of(s.p + n, s.n - n);
    if (n >= 2 && count_of(prefix, is_hex) < n && suffix.n > 0 &&
        (is_one_of(suffix.p[0], "_-") ? !has_byte(s, '.')
                                      : n >= 3 && count_of(suffix, is_digit) == suffix.n)) {
        l->suffix_end = l->at + s.n;
        return lexeme(l, LEXEME_WORD, n);
    }
    return sensitive(value(l, "<id>", s.n), s.n >= SECRET_BYTES_MIN);
}

static struct lexeme read_suffix(const struct lexer *l) {
    const struct span s = span_of(l->text.p + l->at, l->suffix_end - l->at);
    if (!is_word(s.p[0]))
        return lexeme(l, LEXEME_SEPARATOR, 1);
    return sensitive(value(l, count_of(s, is_digit) == s.n ? "<n>" : "<id>", s.n),
                     s.n >= SECRET_BYTES_MIN || identifier_is_random(s));
}

static bool is_user_name(const struct lexer *l, struct span s) {
    const struct span rest = rest_after(l, s.n), next = rest_after(l, s.n + (rest.n > 0));
    const bool is_login = span_equal_str(l->previous.text, "for") && /* for alice from 10.0.0.1 */
                          span_starts_with(next, "from ") &&
                          is_digit(byte_at(next, strlen("from ")));
    if (!(is_login || follows(l, WORDS_BEFORE_USER)) || word_is(s, WORDS_OF_USER) ||
        text_describes_failure(s))
        return false;
    return byte_at(rest, 0) != ' ' || !is_word(byte_at(next, 0)) ||
           word_is(span_of(next.p, compound_bytes(next)), WORDS_AFTER_USER);
}

/* The right side of key=value, unless the key says that it describes the failure. */
static bool is_assigned(const struct lexer *l) {
    return byte_before(l) == '=' && !follows(l, WORDS_BEFORE_REASON) &&
           !follows(l, WORDS_BEFORE_NAME) && !follows(l, WORDS_BEFORE_STATUS);
}

static struct lexeme read_plain_word(const struct lexer *l, struct span s) {
    const struct span rest = rest_after(l, s.n);
    if (l->previous.kind == LEXEME_VALUE && word_is(s, WORDS_UNITS))
        return value(l, "<unit>", s.n);
    if (is_upper(s.p[0]) && word_is(s, WORDS_CALENDAR))
        return value(l, "<time>", s.n);
    if (l->ignores_names)
        return lexeme(l, LEXEME_WORD, s.n);
    const bool is_name = l->quotes_are_names || is_field_name(s) || follows(l, WORDS_BEFORE_NAME) ||
                         follows(l, WORDS_BEFORE_SUBJECT) || follows(l, WORDS_BEFORE_REASON) ||
                         text_follows_name(rest);
    return lexeme(l, is_name ? LEXEME_NAME : LEXEME_WORD, s.n);
}

static struct lexeme read_word(struct lexer *l) {
    const struct span rest = rest_after(l, 0);
    const size_t sign = is_one_of(rest.p[0], "+-");
    const struct span unsigned_rest = span_of(rest.p + sign, rest.n - sign);
    const size_t compound = sign + compound_bytes(unsigned_rest);
    const size_t number = sign + token_number(unsigned_rest);
    const struct span s = span_of(rest.p, number > compound ? number : compound);
    const size_t digits = count_of(s, is_digit), port = port_bytes(rest_after(l, s.n));
    if (digits > 0 && is_code(l, s))
        return lexeme(l, LEXEME_CODE, s.n);
    if (digits > 0 && is_constraint_name(l, s, false))
        return lexeme(l, LEXEME_NAME, s.n);
    if (number == s.n)
        return sensitive(value(l, "<n>", s.n), digits >= SECRET_BYTES_MIN - 3);
    if (is_host(l, s, port))
        return value(l, "<addr>", s.n + port);
    if (is_file_name(l, s))
        return value(l, "<path>", s.n);
    if (is_assigned(l) || is_user_name(l, s))
        return sensitive(value(l, "<s>", s.n), s.n >= SECRET_BYTES_MIN || is_assigned(l));
    if (span_starts_with(s, "HTTP/"))
        return lexeme(l, LEXEME_WORD, s.n);
    if (digits > 0 && follows(l, WORDS_BEFORE_NAME) && may_be_name(s) && has_byte(s, '_'))
        return lexeme(l, LEXEME_NAME, s.n);
    if (digits > 0 || is_generated(s))
        return read_identifier(l, s);
    return read_plain_word(l, s);
}

/* -- the next lexeme --------------------------------------------------------------------------- */

/* Titles are read again when they are merged. */
static struct lexeme read_placeholder(const struct lexer *l) {
    static const char *const placeholders[] = {"<n>",     "<s>",   "<id>",   "<addr>",
                                               "<email>", "<url>", "<path>", "<time>",
                                               "<unit>",  "<ptr>", "<*>"};
    for (size_t i = 0; i < sizeof placeholders / sizeof *placeholders; i++)
        if (span_starts_with(rest_after(l, 0), placeholders[i]))
            return value(l, placeholders[i], strlen(placeholders[i]));
    return (struct lexeme){0};
}

static struct lexeme read_known_form(const struct lexer *l) {
    const struct span s = rest_after(l, 0);
    const uint8_t c = s.p[0], before = byte_before(l);
    size_t n;
    if (is_word(before) && !is_cjk(byte_at(l->text, l->at - 3)))
        return (struct lexeme){0};
    if (!token_is_local(before) && (n = token_email(s)) > 0)
        return sensitive(value(l, "<email>", n), true);
    if ((n = token_url(s)) > 0)
        return sensitive(value(l, "<url>", n), true);
    if ((n = token_path(s)) > 0)
        return sensitive(value(l, "<path>", n), has_byte(span_of(s.p, n), '?'));
    if ((n = token_uuid(s)) > 0)
        return sensitive(value(l, "<id>", n), true);
    if ((is_digit(c) || is_upper(c)) && ((n = token_time(s)) > 0 || (n = token_duration(s)) > 0))
        return value(l, "<time>", n);
    if ((is_digit(c) && (n = token_ip4(s)) > 0 && compound_bytes(s) <= n) ||
        ((is_hex(c) || c == ':') && before != ':' && before != '.' && (n = token_ip6(s)) > 0))
        return value(l, "<addr>", n);
    return (struct lexeme){0};
}

static struct lexeme read_separator(const struct lexer *l) {
    const struct span s = rest_after(l, 0);
    size_t n = 1;
    while (s.p[0] >= 0x80 && (byte_at(s, n) & 0xc0) == 0x80)
        n++;
    return lexeme(l, LEXEME_SEPARATOR, n);
}

static struct lexeme read_lexeme(struct lexer *l) {
    const struct span s = rest_after(l, 0);
    const uint8_t c = s.p[0], before = byte_before(l);
    if (l->at < l->suffix_end)
        return read_suffix(l);
    if (c == ' ' || (l->at == l->nested_end && l->at > 0))
        return read_separator(l);
    struct lexeme x = c == '<' ? read_placeholder(l) : read_known_form(l);
    const bool follows_string_prefix = l->previous.text.n == 1 && is_one_of(before, "bfru");
    if (x.text.n == 0 && !is_word_at(s, 0) &&
        (!is_word(before) || before >= 0x80 || follows_string_prefix))
        x = read_quotation(l);
    if (x.text.n == 0 && c == '{')
        x = sensitive(value(l, "<s>", object_bytes(l)), !span_starts_with(s, "{}"));
    if (x.text.n == 0 && c == '(' &&
        (before == '=' || (before == ' ' && follows(l, WORDS_BEFORE_INPUT))) &&
        has_byte(s, ')')) /* Key (id)=(7) */
        x = sensitive(value(l, "<s>", (size_t)((const uint8_t *)memchr(s.p, ')', s.n) - s.p) + 1),
                      true);
    if (x.text.n > 0)
        return x;
    const bool is_signed = is_one_of(c, "+-") && is_digit(byte_at(s, 1)) && !is_word(before);
    return is_signed || is_word_at(s, 0) ? read_word(l) : read_separator(l);
}

struct lexer lexer_begin(struct span message, bool quotes_are_names) {
    return (struct lexer){.text = span_cut_utf8(message, FINGERPRINT_MESSAGE_MAX),
                          .quotes_are_names = quotes_are_names};
}

bool lexer_next(struct lexer *l, struct lexeme *ret) {
    if (l->at == l->text.n)
        return false;
    *ret = read_lexeme(l);
    l->at += ret->text.n;
    if (ret->kind != LEXEME_SEPARATOR) {
        l->before = l->previous.text;
        l->previous = *ret;
    }
    return true;
}
