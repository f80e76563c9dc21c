/*
 * The Iggy server of fuzz_gateway.c: the fake server of the unit tests as the peer of a simulation, with faults
 * that change its responses. Each function that takes an input reads its choices from it.
 */
#ifndef FUZZ_FAULTY_IGGY_H
#define FUZZ_FAULTY_IGGY_H

#include "backend/iggy/testing/fake_server_test.h"
#include "simulation.h"

#define FAULTY_IGGY_ADDRESS "127.0.0.1:1" /* only in the simulation; further nodes have the next ports */

extern const struct simulated_peer faulty_iggy;

/* Returns an empty server, which is valid until faulty_iggy_end. is_cluster: it lists three nodes. */
struct fake_server *faulty_iggy_begin(uint32_t version, bool is_cluster);

/* The client must have closed all its connections. */
void faulty_iggy_end(void);

/* Adds a fault for later responses. It borrows bytes of the input. */
void faulty_iggy_add_fault(struct rbuf *in);

/* Changes the server at once, as another client, retention or a crash would. */
void faulty_iggy_change(struct rbuf *in);
#endif
