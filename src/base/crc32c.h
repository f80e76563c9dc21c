/* CRC-32C (Castagnoli, RFC 3720): the checksum of Kafka's record batches. */
#ifndef BASE_CRC32C_H
#define BASE_CRC32C_H

#include "base/base.h"

/* Continues a CRC over len more bytes; crc is 0 for the first ones. Uses the CPU's instruction if there is one. */
uint32_t crc32c(uint32_t crc, const void *ptr, size_t len);

/* The same for CPUs without that instruction. */
uint32_t crc32c_portable(uint32_t crc, const void *ptr, size_t len);

/* The same as a CPU without AVX-512 computes it, so that tests reach that code on every machine. */
uint32_t crc32c_scalar(uint32_t crc, const void *ptr, size_t len);
#endif
