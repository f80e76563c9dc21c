/* Any text as the host of an ACL. A network contains its first address, and the index finds the ACL by it. */
#include "users/bindings.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    const struct str host = {(const char *)data, (int32_t)size};
    const struct acl acl = {ACL_TOPIC, ACL_LITERAL, ACL_READ, ACL_ALLOW, STR("t"), STR("User:*"), host};
    const struct acl_network network = acl_network_of(host);
    struct bindings set = {0}, batch = {0};
    if (acl_problem(&acl))
        return 0;

    ASSERT_ALWAYS(!bindings_collect(&batch, &acl));
    bindings_prepare(&set, &batch);
    ASSERT_ALWAYS(!bindings_reserve(&set, &batch));
    bindings_merge(&set, &batch);

    const struct acl_client client = {STR("alice"), network.first};
    bool is_allowed = bindings_match(&set, &client, ACL_TOPIC, acl.name).allowed != 0;

    /* "::" stands for an unknown host, to which only a grant for all hosts applies. */
    bool is_unknown = memcmp(&client.host, &(struct acl_host){0}, sizeof client.host) == 0;
    ASSERT_ALWAYS(is_allowed == (is_unknown ? network.bits == 0 : network.bits <= ACL_HOST_BITS));

    bindings_release(&batch);
    bindings_release(&set);
    return 0;
}
