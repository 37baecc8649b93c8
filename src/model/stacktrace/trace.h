/* Reads a stack trace of Python, the JVM, Node.js, .NET, Go, Ruby, PHP or Rust as a chain of exceptions.
 * Time is linear in the text. Pure functions; any thread.
 *
 * Version 3 of the cause keys depends on the result (diagnosis/fingerprint/cause.h). */
#pragma once

#include "base/bytes.h"
#include "base/limits.h"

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
    uint32_t line, column;      /* 0 if unknown */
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
    struct span message;                    /* may have several lines */
    struct trace_frames application, other; /* a cause's key depends on these */
    struct trace_frames
        own; /* with an `own_package`: `application`, corrected by each frame's archive */
};

struct trace {
    enum trace_language language;
    struct trace_exception chain[TRACE_CHAIN_MAX]; /* the root cause, then its wrappers */
    size_t count;
    struct span text;        /* the input, without a logger's wrapping */
    struct span own_package; /* "com.shop." if a JVM logger has marked the application's classes */
    uint8_t storage[LIMIT_DETAIL];
};

/* Reads the last trace in `text`, which may also contain log lines. Returns false if there is none. The
 * result points into the text, or into itself if a logger had wrapped the trace. */
bool trace_parse(struct span text, struct trace *ret);
/* The same with a queue's rules for the origin of frames (frame_rules.h). */
struct json;
bool trace_parse_with(struct span text, const struct json *rules, struct trace *ret);
/* The same, but faster for frames that are in the cache (frame_cache.h), which may be NULL. */
struct frame_cache;
bool trace_parse_cached(struct span text, const struct json *rules, struct frame_cache *cache,
                        struct trace *ret);
/* Reads only the types and messages of the first .NET exception in `text`, which needs no frames. The
 * result points into the text. */
bool trace_parse_dotnet_headings(struct span text, struct trace *ret);

/* Returns the text before the first frame, or all of a text that has none, without a preamble and without white space at its ends. */
struct span trace_leading_text(struct span text);

/* Returns the exception that names the failure. `t` is not empty. */
const struct trace_exception *trace_root(const struct trace *t);
/* Returns the frames of `x` that identify the failure: the application's, if the chain has any. */
const struct trace_frames *trace_key_frames(const struct trace *t, const struct trace_exception *x);
/* The same for display, which prefers the `own` frames. */
const struct trace_frames *trace_shown_frames(const struct trace *t,
                                              const struct trace_exception *x);
/* Returns the innermost shown frame of the chain if it is the application's, or NULL. */
const struct trace_frame *trace_culprit(const struct trace *t);

enum trace_block_kind { TRACE_BLOCK_TEXT, TRACE_BLOCK_APPLICATION, TRACE_BLOCK_LIBRARY };

/* Consecutive lines of one kind. Runtime frames count as library frames. */
struct trace_block {
    enum trace_block_kind kind;
    struct span text;
    size_t frames;
};

/* Divides a parsed trace for display. The blocks add up to `t->text`. */
void trace_each_block(const struct trace *t, const struct json *rules,
                      void (*visit)(void *ctx, const struct trace_block *block), void *ctx);

/* If `text` contains a trace, appends at most `bytes_max` (1 KiB or more) of it and returns true. Until it
 * fits, it loses library frames, then outer application frames, then the middle of long texts. Every
 * omission is marked. */
bool trace_shorten(struct span text, size_t bytes_max, struct buf *out);

/* Returns `text` if it fits, a shortened trace in `storage`, or the beginning of any other text. */
struct span trace_fit(struct span text, size_t bytes_max, struct buf *storage);
