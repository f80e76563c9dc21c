/* The commands topics, groups, configs and acls, with the options and output of Kafka's tools. */
#ifndef CLI_ADMIN_ADMIN_H
#define CLI_ADMIN_ADMIN_H

/* words: the command's name, then its arguments, up to NULL. Each returns the exit code, or ends the process. */
int topics_tool_run(char **words);
int groups_tool_run(char **words);
int configs_tool_run(char **words);
int acls_tool_run(char **words);

/* The name is kafka-broker-api-versions, kafka-cluster or kafka-metadata-quorum. */
int cluster_tool_run(char **words);
#endif
