/* For tests: storage for the groups "g", "g0" and "g1" of a rig, which saves as late as the rules allow. */
#ifndef GROUP_SAVED_RIG_TEST_H
#define GROUP_SAVED_RIG_TEST_H

#include "coordinator/rig_test.h"

/* Empties the storage, and sets the callback. Before rig_start. */
void saved_clear(struct rig *r);

/* Call this in `done`. If the response needs a save, the next saved_sync makes one. */
void saved_answer(const struct group_call *call);

/* Saves the changed groups if a response needs that, or `anyway`. Returns the number of saved groups. */
int saved_sync(struct rig *r, bool anyway);

/* Whether each group that was not reported as changed still has its saved state. */
bool saved_is_current(struct rig *r);

/* A crash: a new coordinator gets the last saved states. */
void saved_restart(struct rig *r);

struct bytes saved_state(void); /* of "g" */
#endif
