#include "credentials/kafka_properties.h"

#include <stdio.h>

#define LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"

static char *trim(char *text) {
    text += strspn(text, " \t");
    size_t n = strlen(text);
    while (n > 0 && (text[n - 1] == ' ' || text[n - 1] == '\t'))
        text[--n] = '\0';
    return text;
}

bool kafka_properties_next(struct kafka_properties *p) {
    while (p->rest != NULL) {
        const bool has_crlf = strncmp(p->rest + strcspn(p->rest, "\r\n"), "\r\n", 2) == 0;
        char *line = trim(strsep(&p->rest, "\r\n"));
        if (has_crlf)
            p->rest++;
        p->line++;
        if (line[0] == '\0' || line[0] == '#' || line[0] == '!')
            continue;
        p->name = trim(strsep(&line, "="));
        p->value = line != NULL ? trim(line) : NULL;
        return true;
    }
    return false;
}

static bool is_printable(const char *text) {
    while (*text >= ' ' && *text <= '~')
        text++;
    return *text == '\0';
}

bool kafka_extensions_read(const char *list, struct kafka_extensions *ret) {
    ret->count = 0;
    if (list == NULL)
        return true;
    if ((size_t)snprintf(ret->text, sizeof ret->text, "%s", list) >= sizeof ret->text)
        return false;
    for (char *rest = ret->text; rest != NULL;) {
        char *value = strsep(&rest, ",");
        const char *name = trim(strsep(&value, "="));
        if (value == NULL || ret->count == sizeof ret->items / sizeof ret->items[0] ||
            name[0] == '\0' || name[strspn(name, LETTERS)] != '\0' || strcmp(name, "auth") == 0 ||
            !is_printable(value))
            return false;
        ret->items[ret->count++] = name;
        ret->items[ret->count++] = trim(value);
    }
    return true;
}
