/* The routes under /sources, and the parts of other replies that concern sources. Loop thread. */
#pragma once

#include "api/front.h"

void handle_sources(struct call *c);
void handle_source(struct call *c);
void handle_source_put(struct call *c);
void handle_source_delete(struct call *c);
void handle_source_pause(struct call *c);
void handle_source_resume(struct call *c);
void handle_source_skip(struct call *c);

/* A copy of the stored definition; NULL if there is none that this server can run. */
struct source_definition *source_definition_load(const struct engine *e, struct span name);
