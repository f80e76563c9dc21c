/* ListPartitionReassignments, v0: the list is empty, because no reassignment ever starts (D18-1). */
#include "kafka/request.h"

void list_partition_reassignments_handle(struct request *r) {
    const int16_t refusal = request_refusal(r, STR_NULL);
    const struct list_partition_reassignments_res out = {.error_code = refusal,
                                                         .error_message = refusal_text(refusal)};
    list_partition_reassignments_reply(r, &out);
}
