#include "base/log_output.h"

#include "base/clock.h"
#include "base/logging.h"
#include "base/number.h"

#include <errno.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { PREFIX_BYTES = 3 };

static atomic_int log_format = LOG_FORMAT_TEXT;

void log_format_set(enum log_format format) {
    atomic_store_explicit(&log_format, (int)format, memory_order_relaxed);
}

/* systemd tells where its journal listens, which gives each line a time of its own. */
static bool is_journal(void) {
    const char *journal = getenv("JOURNAL_STREAM");
    const char *colon = journal != NULL ? strchr(journal, ':') : NULL;
    struct stat st;
    char digits[NUMBER_DIGITS_MAX];
    return colon != NULL && fstat(STDERR_FILENO, &st) == 0 &&
           span_equal(span_of(journal, (size_t)(colon - journal)),
                      number_decimal(st.st_dev, digits)) &&
           span_equal(span_str(colon + 1), number_decimal(st.st_ino, digits));
}

/* Nobody may read the pipe that is written to: the server must not wait for that. */
static bool is_read(void) {
    struct pollfd p = {.fd = STDERR_FILENO, .events = POLLOUT};
    return poll(&p, 1, 0) != 0;
}

static void write_all(const char *p, size_t n) {
    while (n > 0) {
        ssize_t written = write(STDERR_FILENO, p, n);
        if (written < 0 && errno == EINTR)
            continue;
        if (written <= 0)
            return; /* there is nobody left to tell */
        p += written;
        n -= (size_t)written;
    }
}

/* The journal takes the level from the front of a line; "info" is what it takes without. */
static const char *journal_prefix(const char *level) {
    switch (*level) {
    case 'f':
        return "<2>";
    case 'e':
        return "<3>";
    case 'w':
        return "<4>";
    case 'd':
        return "<7>";
    default:
        return "";
    }
}

/* One write a line, so that lines of two threads do not mix. */
void log_output(struct log_line *line) {
    int saved_errno = errno;
    enum log_format format =
        (enum log_format)atomic_load_explicit(&log_format, memory_order_relaxed);
    bool is_json = format == LOG_FORMAT_JSON, has_journal = is_journal();
    char time[TIME_TEXT_SIZE + sizeof ".000Z"], out[PREFIX_BYTES + LOG_LINE_MAX];
    int64_t now = clock_now_ms();
    time_format(now, time);
    if (is_json) {
        time[10] = 'T';
        char *fraction = memcpy(time + TIME_TEXT_SIZE - 1, ".000Z", sizeof ".000Z");
        char digits[NUMBER_DIGITS_MAX];
        const struct span ms = number_decimal((uint64_t)now % 1000, digits);
        memcpy(fraction + strlen(".000") - ms.n, ms.p, ms.n);
    }
    line->time = is_json || !has_journal ? time : NULL;
    const char *prefix = has_journal ? journal_prefix(line->level) : "";
    size_t n = strlen(prefix);
    memcpy(out, prefix, n);
    n += log_line_write(line, format, out + n);
    if (is_read())
        write_all(out, n);
    errno = saved_errno;
}
