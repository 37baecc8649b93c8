/* Limits of the payload decoders. A payload or schema over a limit is reported as undecodable. */
#pragma once

#define DECODE_PAYLOAD_BYTES_MAX (256 * 1024)
#define DECODE_JSON_BYTES_MAX (1024 * 1024) /* also bounds the time: every value produces output */
#define DECODE_DEPTH_MAX 64
#define SCHEMA_BYTES_MAX (256 * 1024) /* including referenced schemas */
#define SCHEMA_NAMED_TYPES_MAX 1024
#define SCHEMA_NAME_BYTES_MAX 512
#define SCHEMA_ID_BYTES_MAX 36
