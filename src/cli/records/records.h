/* The commands produce and consume, with the options and output of Kafka's console producer and consumer. */
#ifndef CLI_RECORDS_RECORDS_H
#define CLI_RECORDS_RECORDS_H

/* words: the command's name, then its arguments, up to NULL. Each returns the exit code, or ends the process. */
int produce_tool_run(char **words);
int consume_tool_run(char **words);
#endif
