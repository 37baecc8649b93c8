#include "diagnosis/fingerprint/vocabulary.h"

#include "base/ascii.h"

enum { WORD_BYTES_MAX = 24 };

/* Each word has a space on both sides. */
static const char *const classes[] = {
    [WORDS_BEFORE_CODE] =
        " code status statuscode status_code errorcode error_code exitcode exit errno signal"
        " hresult sqlstate ",
    [WORDS_BEFORE_STATUS] =
        " http https httperror error response returned answered responded replied failed"
        " occurred http/1.0 http/1.1 http/2 http/2.0 ",
    [WORDS_BEFORE_REASON] =
        " code status errorcode error_code errno sqlstate reason kind type state ",
    [WORDS_BEFORE_NAME] =
        " field fields key attribute property column table relation constraint parameter"
        " argument method function module named class type reading setting variable invoke"
        " because header member missing required option ",
    [WORDS_BEFORE_SUBJECT] = " no invalid bad empty failed ",
    [WORDS_BEFORE_USER] = " user username login ",
    [WORDS_BEFORE_HOST] = " to at from tcp host server connect lookup econnrefused ",
    [WORDS_BEFORE_INPUT] = " string input text value values data token contains parameters ",
    [WORDS_NEAR_STATUS] = " got said gave received error response status ",
    [WORDS_COMMON_STATUSES] =
        " 400 401 402 403 404 405 408 409 410 413 415 422 429 500 502 503 504 ",
    [WORDS_FILE_EXTENSIONS] = " csv gz html jpg jpeg json mp4 parquet pdf png txt xlsx xml yaml ",
    [WORDS_AFTER_USER] = " from by not is has does was in on at to for with cannot already ",
    [WORDS_OF_USER] =
        " id name email address account password token role record data profile input type agent"
        " service session group table object is has does was not in on at to for with from by and"
        " or the a may can cannot must already phone status state error request ",
    [WORDS_OF_OTHER_CODES] =
        " zip postal coupon country area promo discount product currency voucher ",
    [WORDS_WITHIN_NAMES] = " al bin da de del den der di do dos du el la le van von ",
    [WORDS_LINKING] = " with of is was a an ",
    [WORDS_UNITS] =
        " b kb mb gb tb kib mib gib tib byte bytes ns us ms s sec secs second seconds millisecond"
        " milliseconds min mins minute minutes h hour hours day days week weeks month months year years"
        " g kg lb mm cm m km am pm utc gmt cet cest est edt cst cdt mst mdt pst pdt bst ist jst"
        " usd eur gbp jpy chf row rows item items record records attempt attempts ",
    [WORDS_CALENDAR] =
        " monday tuesday wednesday thursday friday saturday sunday mon tue wed thu fri sat sun"
        " january february march april may june july august september october november december"
        " jan feb mar apr jun jul aug sep sept oct nov dec ",
    [WORDS_TYPES] =
        " nonetype str int float bool list dict tuple bytes decimal.decimal datetime.datetime ",
    [WORDS_FIELDS] =
        " id name email phone address street city zip country currency amount price total quantity sku"
        " date time timestamp url title description items customer order password token version ",
    [WORDS_TOP_LEVEL_DOMAINS] =
        " com net org edu gov io co dev app cloud info biz ai local internal lan svc"
        " localdomain example test invalid corp consul de uk fr nl ch at se es it pl ru cn"
        " jp kr in br ca au us eu hk tw mx ",
};

bool word_is(struct span word, enum word_class class) {
    char needle[WORD_BYTES_MAX + 3] = " ";
    if (word.n == 0 || word.n > WORD_BYTES_MAX)
        return false;
    for (size_t i = 0; i < word.n; i++) {
        if (word.p[i] <= ' ')
            return false;
        needle[i + 1] = (char)(is_upper(word.p[i]) ? word.p[i] | 0x20 : word.p[i]);
    }
    needle[word.n + 1] = ' ';
    return strstr(classes[class], needle) != NULL;
}

static bool is_failure_word(struct span word) {
    static const char words[] =
        " no not non null nil none undefined cannot unable without too out bad invalid illegal wrong unknown empty"
        " negative positive zero full busy down gone lost broken corrupt reset timeout error failure conflict"
        " duplicate unique mismatch overflow deadlock forbidden unavailable unreachable insufficient malformed"
        " found exists large small long short high low open read write send sent start stop begin end create update"
        " delete insert get put post true false on off up success eof fraud stolen limit ";
    char needle[WORD_BYTES_MAX + 3] = " ";
    size_t capitals = 0;
    if (word.n > WORD_BYTES_MAX)
        return false;
    for (size_t i = 0; i < word.n; i++) {
        capitals += is_upper(word.p[i]);
        needle[i + 1] = (char)(word.p[i] | 0x20);
    }
    needle[word.n + 1] = ' ';
    const bool is_errno = word.n >= 5 && capitals == word.n && word.p[0] == 'E';
    const bool is_participle = word.n >= 6 && (strstr(needle, "ed ") || strstr(needle, "ing "));
    return is_errno || is_participle || strstr(words, needle) != NULL;
}

bool text_describes_failure(struct span text) {
    for (size_t start = 0, end; start < text.n; start = end) {
        end = start + 1;
        if (!is_letter(text.p[start]))
            continue;
        while (end < text.n && is_letter(text.p[end]) &&
               !(is_upper(text.p[end]) && is_lower(text.p[end - 1])))
            end++;
        if (is_failure_word(span_of(text.p + start, end - start)))
            return true;
    }
    return false;
}

bool text_follows_name(struct span rest) {
    static const char *const phrases[] = {" is required",       " is a required",  " is missing",
                                          " is null",           " is not defined", " is not set",
                                          " is not a function", " must ",          " object"};
    for (size_t i = 0; rest.n > 2 && i < sizeof phrases / sizeof *phrases; i++)
        if (rest.p[1] == (uint8_t)phrases[i][1] && span_starts_with(rest, phrases[i]))
            return true;
    return false;
}

bool text_follows_status(struct span status, struct span rest) {
    static const char *const phrases[] = {
        "400 Bad Request", "401 Unauthorized",  "402 Payment",      "403 Forbidden",
        "404 Not Found",   "405 Method",        "408 Request Time", "409 Conflict",
        "410 Gone",        "422 Unprocessable", "429 Too Many",     "500 Internal",
        "501 Not Impl",    "502 Bad Gateway",   "503 Service",      "504 Gateway"};
    while (rest.n > 0 && !is_word(rest.p[0]))
        rest = span_of(rest.p + 1, rest.n - 1);
    for (size_t i = 0; i < sizeof phrases / sizeof *phrases; i++)
        if (memcmp(status.p, phrases[i], 3) == 0 && span_starts_with_nocase(rest, phrases[i] + 4))
            return true;
    return span_starts_with(rest, "Client Error") || span_starts_with(rest, "Server Error");
}
