/* The help texts, which list the commands and the settings, and the values of the settings. */
#ifndef APP_COMMANDS_CONFIG_PRINT_H
#define APP_COMMANDS_CONFIG_PRINT_H

#include <stdio.h>

#include "config/config.h"

/* For --help: the commands and all settings. */
void config_print_help(FILE *to);

/* For -h: the commands and the usual settings. */
void config_print_short_help(FILE *to);

/* One line for each setting: IGGY_KAFKA_NAME=value (source). Secrets are shown as ***. */
void config_print(const struct config *c, FILE *to);
#endif
