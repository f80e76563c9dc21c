/* What to do about a value of the configuration file that has a form which no setting takes. */
#ifndef CONFIG_TOML_ADVICE_H
#define CONFIG_TOML_ADVICE_H

#include "config/toml.h"
#include "config/value.h"

#define TOML_ADVICE_BYTES (VALUE_WHY_BYTES + 160)

/*
 * Writes the cause, and a remedy only if the setting accepts its result. Never quotes the value. Blocks.
 * v           the index of the setting, and key its name in the file
 * text, form  as for toml_key_fn; form is not TOML_FORM_GOOD
 * home        as for value_clean
 */
void toml_advice(int v, const char *key, const char *text, enum toml_form form, const char *home,
                 char out[TOML_ADVICE_BYTES]);
#endif
