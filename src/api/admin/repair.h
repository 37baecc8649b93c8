/* The routes of `nixie repair`. Loop thread. */
#pragma once

struct call;

void handle_repair_list(struct call *c);
void handle_repair(struct call *c);
