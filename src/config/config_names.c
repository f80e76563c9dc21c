/* The spelling of a setting's name in each source, and the nearest known name for a mistyped one. */
#include <ctype.h>
#include <stdio.h>

#include "config/config_impl.h"

/* Options that are not settings, spelled like settings. */
static const char *const other_options[] = {"HELP", "VERSION", "CHECK_CONFIG", "FOR_TESTS", "CONFIG"};

void variable_spell(const char *name, enum setting_source style, char *out) {
    if (style == FROM_ENVIRONMENT) {
        snprintf(out, CONFIG_NAME_BYTES, CONFIG_PREFIX "%s", name);
        return;
    }
    snprintf(out, CONFIG_NAME_BYTES, "%s%s", style == FROM_OPTION ? "--" : "", name);
    for (char *c = out; *c; c++)
        *c = *c == '_' && style == FROM_OPTION ? '-' : (char)tolower((unsigned char)*c);
}

enum quantity_unit variable_unit(const char *name) {
    static const char *const ends[] = {
        [QUANTITY_MS] = "_MS", [QUANTITY_SECS] = "_SECS", [QUANTITY_MINUTES] = "_MINUTES"};
    const char *end = strrchr(name, '_');

    for (enum quantity_unit unit = QUANTITY_MS; end && unit <= QUANTITY_MINUTES; unit++)
        if (strcmp(end, ends[unit]) == 0)
            return unit;
    return QUANTITY_COUNT;
}

int variable_find(const char *name, size_t len, enum setting_source style) {
    char spelled[CONFIG_NAME_BYTES];
    for (int v = 0; v < CONFIG_COUNT; v++) {
        variable_spell(config_variables[v].name, style, spelled);
        if (strlen(spelled) == len && memcmp(spelled, name, len) == 0)
            return v;
    }
    return -1;
}

static int least_of(int a, int b) {
    return a < b ? a : b;
}

/* Edit distance with swaps of neighbouring letters (optimal string alignment). */
static int edit_distance(const char *a, size_t a_len, const char *b, size_t b_len) {
    int rows[3][CONFIG_NAME_BYTES + 1];
    int *two_up = rows[0], *up = rows[1], *row = rows[2];
    for (size_t j = 0; j <= b_len; j++)
        up[j] = (int)j;
    for (size_t i = 1; i <= a_len; i++) {
        row[0] = (int)i;
        for (size_t j = 1; j <= b_len; j++) {
            row[j] = least_of(up[j - 1] + (a[i - 1] != b[j - 1]), least_of(up[j], row[j - 1]) + 1);
            if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1])
                row[j] = least_of(row[j], two_up[j - 2] + 1);
        }
        int *oldest = two_up;
        two_up = up;
        up = row;
        row = oldest;
    }
    return up[b_len];
}

/* The name as config.def would spell it, in capitals. Returns its length; 0 if it is too long or empty. */
static size_t name_normalize(struct str name, char *out) {
    if (name.len <= 0 || name.len >= CONFIG_NAME_BYTES)
        return 0;
    for (int32_t i = 0; i < name.len; i++)
        out[i] = name.ptr[i] == '-' ? '_' : (char)toupper((unsigned char)name.ptr[i]);
    return (size_t)name.len;
}

void name_search_init(struct name_search *search, struct str typed) {
    *search = (struct name_search){0};
    search->typed_len = name_normalize(typed, search->typed);
    search->distance = 2 + (int)search->typed_len / 3; /* a name with a larger distance is unrelated */
}

void name_search_offer(struct name_search *search, const char *known) {
    char name[CONFIG_NAME_BYTES];
    const size_t len = name_normalize(str_of(known), name), typed_len = search->typed_len;
    assert(len > 0);

    const bool is_beginning =
        typed_len >= 4 && typed_len < len && memcmp(name, search->typed, typed_len) == 0;
    const int distance = is_beginning ? 1 : edit_distance(search->typed, typed_len, name, len);
    if (distance < search->distance) {
        search->distance = distance;
        search->nearest = known;
    }
}

bool variable_nearest(const char *name, size_t len, enum setting_source style, char *out) {
    const size_t skip = style == FROM_ENVIRONMENT ? strlen(CONFIG_PREFIX) : style == FROM_OPTION ? 2 : 0;
    struct name_search search;
    if (len <= skip)
        return false;

    name_search_init(&search, (struct str){name + skip, (int32_t)(len - skip)});
    if (str_list_has(STR("PORT,HOST,ADDR,ADDRESS,LISTEN"),
                     (struct str){search.typed, (int32_t)search.typed_len})) {
        variable_spell(config_variables[CONFIG_BIND_ADDR].name, style, out);
        return true;
    }

    for (int v = 0; v < CONFIG_COUNT; v++)
        name_search_offer(&search, config_variables[v].name);
    for (size_t i = 0; style == FROM_OPTION && i < COUNT_OF(other_options); i++)
        name_search_offer(&search, other_options[i]);

    if (search.nearest)
        variable_spell(search.nearest, style, out);
    return search.nearest != NULL;
}
