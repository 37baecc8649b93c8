/* GET /events: what happens, as it happens, for whoever watches (server-sent events). Loop thread.
 *
 * While somebody listens, and for some minutes after, it looks once a second what is new: entries of the audit,
 * causes of which letters died, alerts, breakers. That becomes events, a bounded number each time: however many
 * letters die, a cause is one event a second, and says how many there are. Events stand in a ring, so that who comes
 * back goes on from the last one it saw. Each reader is written to as fast as it reads; one that is further behind
 * than the ring is long is sent away, and told why. */
#pragma once

struct api;
struct events;

struct events *events_new(struct api *api);
void events_free(struct events *e); /* its readers are gone */
