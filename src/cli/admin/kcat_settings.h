/* Gives kcat the connection of Kafka's tools, for the image's console producer and consumer. Main thread. */
#ifndef CLI_ADMIN_KCAT_SETTINGS_H
#define CLI_ADMIN_KCAT_SETTINGS_H

/*
 * Waits for the broker as the command topics does, and replaces the process by `command`, which ends with
 * NULL. Its environment has the addresses in KCAT_BROKERS. Unless client_file is empty, KCAT_CONFIG names an
 * inherited file in memory with the converted settings. An error is printed, and ends the process.
 */
void kcat_settings_exec(const char *address, const char *client_file, char **command)
    __attribute__((noreturn));
#endif
