/* Why a user was refused, in words for the operator. Any thread; nothing here blocks or allocates. */
#ifndef USERS_EXPLANATION_H
#define USERS_EXPLANATION_H

#include "users/users.h"

#define EXPLANATION_BYTES    400
#define EXPLANATION_INACTIVE "The user is deleted or inactive."

/* The texts are terminated, and cut if necessary. */
struct explanation {
    char need[64];                  /* such as "Write on the topic"; "": no ACL is about the action */
    char reason[EXPLANATION_BYTES]; /* sentences; can quote an ACL, which not every user may see */
    bool is_final;                  /* an ACL or the user's state decides, and no permission would help */
};

/* The Iggy permission that allows an action, for a sentence. Static text; NULL: there is none. */
const char *explanation_permission(enum user_action action);

/* Sets `need`, and a reason for a user who has only Iggy's permissions. */
void explanation_init(struct explanation *e, enum user_action action);

/* Copies the name of a user; "": the user is deleted. */
void users_name_of(struct users *u, uint32_t user_id, char out[ACL_TEXT_BYTES_MAX]);

/* For a question that users_decide or users_decide_principal has not allowed to the user with this name. */
void users_explain(struct users *u, struct str name, struct acl_host host, const struct question *q,
                   struct explanation *out);
#endif
