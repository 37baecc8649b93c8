#include "cli/policy/policy_help.h"

#include "base/help_text.h"
#include "model/policy/fields.h"

#include <stdio.h>

static const char *const section_titles[SECTION_END] = {
    [SECTION_RETRIES] = "Retries",           [SECTION_TIME_LIMITS] = "Time limits",
    [SECTION_PROTECTION] = "Protection",     [SECTION_OBJECTIVES] = "Objectives and alerts",
    [SECTION_DELIVERY] = "Delivery",         [SECTION_RETENTION] = "Size and retention",
    [SECTION_DEAD_LETTERS] = "Dead letters",
};

/* The built-in value is the one that the policy of a new queue shows, if any. */
static void print_row(const struct policy_row *row) {
    const struct policy_field *f = row->field;
    char path[POLICY_PATH_BYTES], built_in[32] = "";
    if (f->storage == POLICY_AS_INTEGER && !f->is_nullable && f->type != POLICY_WAITS) {
        if (f->type == POLICY_CHOICE)
            snprintf(built_in, sizeof built_in, " (%s)", f->choices[(int)f->fallback]);
        else if (f->type == POLICY_BOOL)
            snprintf(built_in, sizeof built_in, " (%s)", f->fallback != 0 ? "true" : "false");
        else
            snprintf(built_in, sizeof built_in, " (%.10g)", f->fallback);
    }
    help_printf("  %-27s  %s%s%s\n", policy_row_path(row, path), f->help, built_in,
                f->is_inherited ? " *" : "");
}

static void print_rows(enum policy_section section, bool are_inherited) {
    for (struct policy_row row = {0}; policy_row_next(&row);)
        if (row.field->section == section && row.field->is_inherited == are_inherited)
            print_row(&row);
}

void policy_settings_print_help(void) {
    help_printf(
        "\nA queue's own policy has the settings below. Change one with nixie queues QUEUE --set NAME=VALUE,\n"
        "or many with nixie apply. Built-in values are in parentheses. The server setting default.NAME\n"
        "replaces those marked *, and nixie queues QUEUE --effective shows what applies.\n");
    for (enum policy_section section = SECTION_RETRIES; section < SECTION_END; section++) {
        help_printf("\n%s:\n", section_titles[section]);
        print_rows(section, true);
        print_rows(section, false);
    }
}
