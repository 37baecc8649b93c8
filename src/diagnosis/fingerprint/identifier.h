/* Identifiers that a machine made up of letters and digits, told from names that people gave: by how
 * seldom their neighbours stand side by side in words. Private to diagnosis/fingerprint/lexer.c; part of the keys,
 * so it must not change. Pure; any thread. */
#pragma once

#include "base/bytes.h"

#include <stdbool.h>

/* Whether a word (letters and digits alone) is random: NffrFeUfNV2Hib. Needs eight bytes, and digits
 * or letters of both cases among them. */
bool identifier_is_random(struct span word);

/* What Kubernetes puts behind a pod's name and its dash: 7d4b9c6f5d-x2x9k (of a deployment),
 * 28391720-x7k2p (of a cron job), x7k2p (of a daemon set or job). Its bytes, 0 when s begins with
 * something else; *ret_hash of them stand before the dash, if it has one. */
size_t identifier_pod(struct span s, size_t *ret_hash);
