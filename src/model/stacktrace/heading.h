/* Recognizes "Type: message" and the prefixes of loggers. Private to model/stacktrace. Pure functions; any thread. */
#pragma once

#include "base/bytes.h"

/* Returns the type at the start of a heading, or an empty span. Node.js and .NET may add a code to it, as
 * in "Error [ERR_X]: " and "SqlException (0x80131904): ". */
struct span heading_type(struct span line);

/* True if the name ends as those of most exception classes do. */
bool heading_names_exception(struct span type);

/* Returns the line from the first exception that it names, or an empty span. */
struct span heading_find(struct span line);

/* Weaker evidence: returns the line from its last name such as NoSuchKey or com.shop.NotFound, or from the
 * "error" of node-postgres, that a colon follows. Otherwise an empty span. */
struct span heading_guess(struct span line);

/* Reads "Type: message", "Type (message):" or "message (Type)", as Ruby's loggers write them. */
bool heading_read_ruby(struct span line, struct span *ret_type, struct span *ret_message);

/* True if the line begins with a time or a log level. */
bool log_line_is_record(struct span line);

/* Returns the text after a record's log level, or else the whole line. */
struct span log_line_message(struct span line);
