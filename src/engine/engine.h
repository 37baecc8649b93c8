/* The engine: the verbs of a queue and the state they act on. Each of the headers below is for one kind of
 * reader, and can be included alone; this is all of them but for AMQP's (topology.h).
 *
 * A verb checks the request against the state and *decides*: it appends effect records to the log
 * and apply_* changes the state by them, here and on recovery alike. An enqueue is one frame, all
 * or none; what a claim, a settle or a tick does to each message is a frame of its own: after a
 * crash some may be done and some not, and nobody was told. An error means that nothing the caller
 * asked for was done. What was done counts when log_durable() reaches log_end() as it was after the
 * call: the caller holds the reply back until then, also for reads.
 *
 * No clock, no socket, no thread, no global: `now` is an argument (milliseconds; it may go back),
 * random bits come from the seed, and the only file access is through the log. One engine belongs
 * to one thread.
 *
 * Spans given are borrowed for the call; spans returned are valid until the next call on this
 * engine. */
#pragma once

#include "engine/letters.h"
#include "engine/messages.h"
#include "engine/queues.h"
#include "engine/upkeep.h"
