#pragma once

/* Ends the output of a process that was killed from outside. trace_parse finds no trace in such a text. */
#define TRACE_KILLED_NOTE "\n[The process was killed. The exception above did not end it.]\n"
