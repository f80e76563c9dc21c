/* The backend's calls about topics. topic_changes.h describes the four that change topics. */
#ifndef BACKEND_IGGY_TOPICS_TOPICS_H
#define BACKEND_IGGY_TOPICS_TOPICS_H

#include "backend/backend.h"

/* As in backend.h. */
void iggy_topics_op(struct backend *b, struct backend_topics *t);
void iggy_create_op(struct backend *b, struct backend_create *c);
void iggy_delete_op(struct backend *b, struct backend_delete *d);
void iggy_grow_op(struct backend *b, struct backend_grow *g);
void iggy_configure_op(struct backend *b, struct backend_configure *c);
void iggy_usage_op(struct backend *b, struct backend_usage *u);
#endif
