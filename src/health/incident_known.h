/* The deaths that people know of already, and that open no incident but a surge (struct known_deaths). Internal to src/health/. */
#pragma once

#include "health/incidents.h"

/* Adds deaths of the minute that is being judged. */
void known_deaths_add(struct incident_state *s, const struct harm *deaths);
/* Ends that minute, as death_history_add does, and forgets the errors that have had no death for an hour. */
void known_deaths_end_minute(struct incident_state *s, int64_t minutes,
                             struct finish_counts counts);
/* Removes an error whose last five minutes are a surge. False if there is none. */
bool known_deaths_take_surge(struct incident_state *s, const struct death_facts *d,
                             struct known_deaths *ret);
/* The same for its last day or, in its first two days, its last three hours. A small queue never has enough deaths in five minutes. */
bool known_deaths_take_slow_surge(struct incident_state *s, const struct death_facts *d,
                                  struct known_deaths *ret);
