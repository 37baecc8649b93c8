/* The story of a message: a chain of lines on disk, newest first. Of a long one the first and the last attempts
 * are kept (src/log/README.md#attempt-history): when its message is written anew, and before it gets so
 * long that a message which is handed out for ever fills the disk. */
#pragma once

#include "engine/store/context.h"
#include "model/excuse.h"

/* The message was handed out again: its story may have become long. */
void story_note(struct engine *e, const struct slot *s);
/* Shortens long stories, a bounded amount; true when there are more. */
bool stories_shorten(struct engine *e);

/* A replacement for the line at `position`, or with position 0 a new line. */
struct story_amendment {
    uint64_t position;
    struct record_event line;
    bool is_error; /* it becomes the message's error */
};
/* Begins a frame with `then_bytes` to spare, and writes the amended history into it. False if the log has no room. */
bool story_amend(struct engine *e, const struct slot *s, const struct story_amendment *a,
                 size_t then_bytes);

/* Appends a message anew with its story, `*m` being its image as it will be (how: carried or
 * moved), in an open frame of at least carry_bytes. */
struct carry {
    struct buf lines;
    size_t count;
    uint64_t error;
    size_t bytes; /* what the frame needs */
};
void carry_plan(struct engine *e, const struct slot *s, const struct record_message *m,
                struct carry *c);
void carry_append(struct engine *e, const struct record_message *m, const struct carry *c);
void carry_release(struct carry *c);

/* True for a history line that error_attach may have written. */
bool error_is_attached(const struct record_event *line);

/* The line that precedes a free failure and names its excuse. It has the form of an attached error, which all releases leave out of
 * the history if a failure of the same attempt follows. */
struct record_event excuse_line(const struct record_event *failure, enum excuse excuse);
/* EXCUSE_NONE for any other line. */
enum excuse excuse_of_line(const struct record_event *line);
