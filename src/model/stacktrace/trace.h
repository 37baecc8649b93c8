/* Reads a stack trace of Python, the JVM, Node.js, .NET, Go, Ruby, PHP or Rust as a chain of exceptions.
 * Time is linear in the text. Pure functions; any thread.
 *
 * Version 3 of the cause keys depends on the result (model/fingerprint/cause.h). */
#pragma once

#include "base/bytes.h"

#define TRACE_CHAIN_MAX 8  /* a longer chain loses exceptions from its middle */
#define TRACE_FRAMES_MAX 5 /* per exception and list */

enum trace_language {
    TRACE_NONE,
    TRACE_PYTHON,
    TRACE_JVM,
    TRACE_NODE,
    TRACE_DOTNET,
    TRACE_GO,
    TRACE_RUBY,
    TRACE_PHP,
    TRACE_RUST,
};

enum frame_origin { FRAME_APPLICATION, FRAME_LIBRARY, FRAME_RUNTIME };

struct trace_frame {
    struct span function, file; /* either may be empty */
    struct span archive;        /* the JAR file that a JVM logger has added */
    struct span statement;      /* the source line that Python prints */
    uint32_t line;              /* 0 if unknown */
    enum frame_origin origin;
};

/* The innermost distinct frames, innermost first. */
struct trace_frames {
    struct trace_frame items[TRACE_FRAMES_MAX];
    size_t count;
};

struct trace_exception {
    struct span
        type; /* empty if the text has only frames; "panic" or "uncaught" if there is no class */
    struct span message; /* may have several lines */
    struct trace_frames application, other;
};

struct trace {
    enum trace_language language;
    struct trace_exception chain[TRACE_CHAIN_MAX]; /* the root cause, then its wrappers */
    size_t count;
};

/* Reads the last trace in `text`, which may also contain log lines. Returns false if there is none. The
 * result points into the text. */
bool trace_parse(struct span text, struct trace *ret);
/* The same with a queue's rules for the origin of frames (frame_rules.h). */
struct json;
bool trace_parse_with(struct span text, const struct json *rules, struct trace *ret);

/* Returns the innermost application frame of the chain, or NULL. */
const struct trace_frame *trace_culprit(const struct trace *t);

/* If `text` contains a trace, appends at most `bytes_max` (1 KiB or more) of it and returns true. Until it
 * fits, it loses library frames, then outer application frames, then the middle of long texts. Every
 * omission is marked. */
bool trace_shorten(struct span text, size_t bytes_max, struct buf *out);

/* Returns `text` if it fits, a shortened trace in `storage`, or the beginning of any other text. */
struct span trace_fit(struct span text, size_t bytes_max, struct buf *storage);
