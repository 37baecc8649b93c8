/* The result of an operation, said once and written in the client's form: JSON, or the XML of the Query protocol,
 * where the items of a list stand side by side under names of their own. Any thread. */
#pragma once

#include "base/json.h"
#include "wire/sqs/text.h"

#define ANSWER_DEPTH 8

struct answer {
    bool is_xml;
    struct buf *out;
    struct json_writer json;
    struct answer_level {
        const char *element; /* of XML that is open; NULL: a list or a map has none */
        const char *item;    /* of a list or a map: the name of each element in it */
        char end;            /* of JSON */
    } levels[ANSWER_DEPTH];
    unsigned depth;
};

/* Members follow; answer_end ends them. */
void answer_begin(struct answer *a, bool is_xml, struct buf *out);
void answer_end(struct answer *a);

/* Text is UTF-8, of characters that XML knows (text_is_plain). */
void answer_text(struct answer *a, const char *name, struct span text);
void answer_str(struct answer *a, const char *name, const char *text);
void answer_flag(struct answer *a, const char *name, bool value);
void answer_number(struct answer *a, const char *name, int64_t value);
void answer_base64(struct answer *a, const char *name, struct span bytes);

/* A list "Messages" of items "Message": objects between answer_item and answer_close, or texts. */
void answer_list(struct answer *a, const char *name, const char *item);
void answer_item(struct answer *a);
void answer_item_text(struct answer *a, struct span text);
void answer_close(struct answer *a); /* the list, or the item */

/* A map "Attributes", in XML elements "Attribute" of a Name and a Value ("Tag": Key and Value). A value is a text,
 * or an object between answer_entry and answer_entry_close. */
void answer_map(struct answer *a, const char *name, const char *item);
void answer_entry_text(struct answer *a, struct span name, struct span text);
void answer_entry(struct answer *a, struct span name);
void answer_entry_close(struct answer *a);

/* Appends text as XML has it: markup and carriage returns are escaped. */
void xml_escape(struct span text, struct buf *out);
