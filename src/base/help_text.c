#include "base/help_text.h"

#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { WIDTH = 80 };

static int hanging_indent(const char *line) {
    int indent = 0;
    for (int i = 0; i < WIDTH / 2 && line[i] != '\0'; i++) {
        if (line[i] == ' ' && line[i + 1] == ' ')
            indent = i + 2;
    }
    return indent;
}

/* The length of the first output line. It does not end before an option, which would look like the next entry of a list. */
static int find_break(const char *line, int width) {
    const int length = (int)strlen(line);
    for (int i = width; length > width && i > 0; i--) {
        if (line[i] == ' ' && line[i + 1] != '-')
            return i;
    }
    return length;
}

static void print_wrapped(const char *line) {
    const int hanging = hanging_indent(line);
    int indent = 0;
    do {
        const int n = find_break(line, WIDTH - indent);
        (void)printf("%*s%.*s\n", indent, "", n, line);
        line += (size_t)n + strspn(line + n, " ");
        indent = hanging;
    } while (*line != '\0');
}

static bool is_prose(const char *line) {
    return *line != ' ' && *line != '\n' && *line != '\0';
}

void help_printf(const char *format, ...) {
    char *text;
    va_list ap;
    va_start(ap, format);
    const int n = vasprintf(&text, format, ap);
    va_end(ap);
    if (n < 0)
        return;
    for (char *line = text, *end; (end = strchr(line, '\n')) != NULL;) {
        if (is_prose(line) && is_prose(end + 1)) {
            *end = ' ';
            continue;
        }
        *end = '\0';
        print_wrapped(line);
        line = end + 1;
    }
    free(text);
}
