/*
 * Each node names a leader when the watcher asks. A node that has lost its peers still answers: a former leader
 * keeps naming itself, and a follower begins one election after the other. Both serve outdated copies, and leave
 * writes and logins without a response. So only the comparison with the majority shows such a node (G-25).
 */
#include <sys/param.h>

#include "iggy_client/routing/routing_impl.h"

#define ELECTION_WATCH_MS 200
#define DISSENT_MS        1000  /* a node may learn of a new leader this much later than the others */
#define SEARCH_MS         7000  /* above the time for which a follower without peers names one leader */
#define RETURN_MS         10000 /* by then, all gateways that can reach a returned node have found it */

/* Whether the node is a member that has answered within VOTE_MS. */
static bool node_votes(const struct routing_node *n, int64_t now_ms) {
    return n->is_member && !n->is_down && now_ms - n->vote_ms < VOTE_MS;
}

/* The leader that most members have named since that time, or ROUTING_NO_NODE. It may be down. */
static int32_t majority_leader(const struct routing *r, int64_t since_ms, int64_t now_ms) {
    int32_t votes[ROUTING_NODES_MAX] = {0};
    for (const struct routing_node *n = r->nodes; n < r->nodes + r->nodes_count; n++) {
        if (!node_votes(n, now_ms) || n->vote_ms < since_ms || n->vote == ROUTING_NO_NODE)
            continue;

        assert(n->vote < r->nodes_count);
        if (++votes[n->vote] * 2 > r->members_count)
            return n->vote;
    }
    return ROUTING_NO_NODE;
}

/* ---- one vote ---- */

/* A follower without peers names each node in turn, and so for a while also the true leader. */
static void node_agrees(struct routing *r, int32_t node, int64_t now_ms) {
    struct routing_node *n = &r->nodes[node];
    if (n->is_searching && n->vote != node && now_ms - n->first_vote_ms < SEARCH_MS)
        return;

    if (n->is_outvoted)
        n->returned_ms = now_ms;
    n->is_outvoted = n->is_searching = false;
    n->dissent_ms = 0;
}

/* The node may be the first to know a new leader, so the majority must confirm its own afterwards. */
static void node_dissents(struct routing *r, struct routing_node *n, int64_t now_ms) {
    if (n->is_outvoted) {
        n->is_searching |= n->first_vote_ms > n->dissent_ms;
    } else if (n->dissent_ms == 0) {
        n->dissent_ms = now_ms;
    } else if (now_ms - n->dissent_ms >= DISSENT_MS &&
               majority_leader(r, n->dissent_ms + DISSENT_MS / 2, now_ms) != ROUTING_NO_NODE) {
        n->is_outvoted = true;
        n->epoch++;
    }
}

void votes_take(struct routing *r, int32_t node, int32_t leader, int64_t now_ms) {
    struct routing_node *n = &r->nodes[node];
    if (n->vote != leader) {
        n->first_vote_ms = now_ms;
        if (node_votes(n, now_ms) && !n->is_outvoted)
            r->elected_ms = now_ms;
    }

    node_up(n, now_ms);
    n->vote = leader;
    n->vote_ms = now_ms;
    if (r->members_count == 0)
        return;

    const int32_t agreed = majority_leader(r, INT64_MIN, now_ms);
    const bool has_leader = agreed != ROUTING_NO_NODE && !r->nodes[agreed].is_down;
    if (has_leader && leader == agreed) {
        r->agreed_ms = now_ms;
        node_agrees(r, node, now_ms);
    } else if (has_leader && r->is_watched && n->is_member) {
        node_dissents(r, n, now_ms);
    } else if (!n->is_outvoted) {
        n->dissent_ms = 0;
    }

    /* After a refusal by the leader, one node's word is worth a try. */
    if (!n->is_outvoted)
        route_take(r, &r->leader, has_leader && !r->leader.is_stale ? agreed : leader, now_ms);
}

/* ---- the cluster as a whole ---- */

bool routing_has_quorum(const struct routing *r, int64_t now_ms) {
    return !r->is_watched || r->members_count == 0 || now_ms - r->agreed_ms < ROUTING_ELECTION_MS;
}

int32_t votes_lost_leader(const struct routing *r, int32_t node, int64_t now_ms) {
    const struct routing_node *n = &r->nodes[node];
    const int32_t leader = node_votes(n, now_ms) && !n->is_outvoted ? n->vote : ROUTING_NO_NODE;
    const bool is_lost = leader != ROUTING_NO_NODE && r->nodes[leader].is_down &&
                         now_ms - r->nodes[leader].down_ms < ROUTING_ELECTION_MS;
    return is_lost ? leader : ROUTING_NO_NODE;
}

int64_t routing_watch_ms(const struct routing *r, int64_t now_ms) {
    for (int32_t i = 0; i < r->nodes_count; i++) {
        const struct routing_node *n = &r->nodes[i];
        const bool is_judged = node_votes(n, now_ms) && n->dissent_ms > 0 && !n->is_outvoted;
        if (is_judged || votes_lost_leader(r, i, now_ms) != ROUTING_NO_NODE)
            return ELECTION_WATCH_MS;
    }
    return ROUTING_WATCH_MS;
}

int32_t routing_members_answering(const struct routing *r, int64_t now_ms) {
    int32_t count = 0;
    for (int32_t i = 0; i < r->nodes_count; i++)
        count += node_votes(&r->nodes[i], now_ms);
    return count;
}

/* ---- several gateways ---- */

static bool majority_answers(const struct routing *r, int64_t now_ms) {
    return routing_members_answering(r, now_ms) * 2 > r->members_count;
}

/*
 * If a node went silent at that time and the others have not missed it, only the way to it has failed. Votes do not
 * show the election of a partition, so a follower also gets the time for a login at the new primary.
 */
bool routing_may_be_electing(const struct routing *r, int64_t since_ms, int64_t now_ms) {
    const int32_t leader = majority_leader(r, INT64_MIN, now_ms);
    for (int32_t i = 0; i < r->nodes_count; i++) {
        const struct routing_node *n = &r->nodes[i];
        const bool is_cause = n->is_member && n->is_down && (i == leader || n->vote_ms > since_ms - VOTE_MS);
        const bool was_missed = i != leader && r->elected_ms >= n->vote_ms;
        if (is_cause && !was_missed &&
            now_ms - MAX(n->vote_ms, since_ms) >= ROUTING_ELECTION_MS + (i == leader ? 0 : VOTE_MS))
            return false;
    }
    return majority_answers(r, now_ms);
}

struct iggy_reach routing_reach(const struct routing *r, int64_t now_ms) {
    struct iggy_reach reach = {0};
    for (int32_t i = 0; i < r->nodes_count && routing_has_quorum(r, now_ms); i++) {
        const struct routing_node *n = &r->nodes[i];
        if (!n->is_member || !routing_may_use(r, i))
            continue;

        reach.nodes_max++;
        reach.nodes_min += node_votes(n, now_ms) && n->dissent_ms == 0 &&
                           (n->returned_ms == 0 || now_ms - n->returned_ms >= RETURN_MS);
    }
    return reach;
}

/* The few nodes that still answer may have lost their peers, and no majority would show that. */
void routing_on_contact(struct routing *r, enum iggy_contact contact, int64_t now_ms) {
    const bool is_isolated = contact == IGGY_CUT_OFF && r->members_count > 0 && !majority_answers(r, now_ms);
    for (int32_t i = 0; is_isolated && !r->is_isolated && i < r->nodes_count; i++)
        r->nodes[i].epoch++;

    r->is_isolated = is_isolated;
    r->is_cut_off = contact == IGGY_CUT_OFF;
    r->has_failover = contact != IGGY_ALONE;
}
