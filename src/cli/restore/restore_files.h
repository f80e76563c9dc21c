/* The files in the temporary directory of `restore --topic`, which both programs use. */
#ifndef CLI_RESTORE_RESTORE_FILES_H
#define CLI_RESTORE_RESTORE_FILES_H

#define RESTORE_CLIENT_FILE "backup.properties" /* the address and the password of the private broker */
#define RESTORE_MARK_FILE   "keeps-all"         /* exists if the backup's topic has TOPIC_KEY_KEEPS_ALL */
#define RESTORE_STATE_FILE  "import.db"
#endif
