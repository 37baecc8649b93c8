#include "check.h"

#include "base/settings_file.h"

#include <stdio.h>
#include <string.h>

/* What is read, as "section|name=value@line " each, and "!trouble@line". */
static const char *read_bytes(const char *text, size_t n) {
    static char said[1024];
    size_t at = 0;
    struct settings_file f;
    struct settings_line l;
    said[0] = '\0';
    settings_file_init(&f, span_of(text, n));
    while (settings_file_next(&f, &l))
        at += (size_t)snprintf(said + at, sizeof said - at, "%.*s|%s%s%.*s@%u ", (int)l.section.n,
                               (const char *)l.section.p, l.name, l.has_value ? "=" : "",
                               (int)l.value.n, (const char *)l.value.p, l.line);
    if (f.trouble != NULL)
        snprintf(said + at, sizeof said - at, "!%s@%u", f.trouble, f.line);
    return said;
}

static const char *read(const char *text) {
    return read_bytes(text, strlen(text));
}

#define IS(text, expected) CHECK(strcmp(read(text), expected) == 0)

static void lines(void) {
    IS("", "");
    IS("\n\n# nothing\n  ; at all\n", "");
    IS("http = 127.0.0.1:1\ndata=/d", "|http=127.0.0.1:1@1 |data=/d@2 ");
    IS("a =\n", "|a=@1 ");
    IS("insecure\nb = c = d\n", "|insecure@1 |b=c = d@2 ");
}

/* Files as people save them say what clean ones do. */
static void editors(void) {
    static const char clean[] = "|http=:1@1 |data=/d@3 ";
    IS("http = :1\n\ndata = /d\n", clean);
    IS("\xef\xbb\xbfhttp = :1\r\n\r\ndata = /d\r\n", clean);
    IS("  http\t=\t:1  \t\n \ndata = /d \r", clean);
    IS("\u00a0http\u00a0=\u00a0:1\u200b\n\u00a0\ndata = /d\u00a0# here\n", clean);
    IS("data = \"\u00a0d\"\nname = voil\u00e0\n", "|data=\u00a0d@1 |name=voil\u00e0@2 ");
    CHECK(strcmp(read_bytes("h\0t\0=\0", 6), "!contains a NUL byte; save the file as UTF-8@1") ==
          0);
    CHECK(strcmp(read_bytes("a = b\1c\n", 8), "!contains a control character@1") == 0);
    IS("a = b\n# Gr\xf6\xdf\n", "!is not UTF-8; save the file as UTF-8@2");
}

static void names(void) {
    IS("NIXIE_HTTP_NAMES=x\n--http-names=x\nHttp_Names = x\n",
       "|http-names=x@1 |http-names=x@2 |http-names=x@3 ");
    IS("http 127.0.0.1:1\n", "!must be: name = value@1");
    IS("ok = 1\n= x\n", "|ok=1@1 !has no name before the =@2");
    IS("Default.max_retries = 8\n", "|default.max_retries=8@1 ");
    IS("h/t = x\n", "!has a name with characters other than letters, digits, - and .@1");
    IS("aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa = x",
       "!has a name that is too long@1");
}

static void comments_and_quotes(void) {
    IS("a = b # c\nd = e#f ; g\ninsecure # h=i\n", "|a=b@1 |d=e#f@2 |insecure@3 ");
    IS("a = # none\n", "|a=@1 ");
    IS("a = \" b # c \" # d\ne = 'f\"g'\nh = i\"j\"\n", "|a= b # c @1 |e=f\"g@2 |h=i\"j\"@3 ");
    IS("a = \"b\n", "!has a quote that is not closed@1");
    IS("a = \"b\" c\n", "!has text after the closing quote@1");
}

static void sections(void) {
    IS("a = 1\n[ prod ] # here\nb = 2\n[x]\nc = 3\n", "|a=1@1 prod|b=2@3 x|c=3@5 ");
    IS("[prod\n", "!is a section without a ] at its end@1");
    IS("[]\n", "!is a section without a name@1");
    IS("[", "!is a section without a ] at its end@1");
}

int main(void) {
    RUN(lines);
    RUN(editors);
    RUN(names);
    RUN(comments_and_quotes);
    RUN(sections);
    return check_done();
}
