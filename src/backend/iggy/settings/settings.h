/* The backend's calls that the settings log serves (settings_log.h). */
#ifndef BACKEND_IGGY_SETTINGS_SETTINGS_H
#define BACKEND_IGGY_SETTINGS_SETTINGS_H

#include "backend/backend.h"

/* As in backend.h. */
MUST_USE enum status iggy_defaults_op(struct backend *b, struct arena *a, struct setting_list *out);
MUST_USE enum status iggy_assignment_op(struct backend *b, const struct uuid *id, struct arena *a,
                                        struct str *out);

/* As in backend.h. iggy_group_settings_op returns the known settings, and calls group_settings_renew. */
void iggy_configure_groups_op(struct backend *b, struct backend_configure_groups *call);
struct backend_group_settings iggy_group_settings_op(struct backend *b, struct str group);
MUST_USE enum status iggy_configured_groups_op(struct backend *b, struct arena *a, struct str **out,
                                               int32_t *count_out);
#endif
