/* The user headers that hold the parts of a Kafka record: names and values as in the message (E-1 to E-22). */
#ifndef MAPPING_MARKERS_H
#define MAPPING_MARKERS_H

#define MARKER_VERSION  "kafka.v"         /* raw: 01; on each message from a gateway */
#define MARKER_KEY      "kafka.key"       /* raw */
#define MARKER_VALUE    "kafka.value"     /* raw: "null" or "empty"; the payload is one byte 00 */
#define MARKER_TIME     "kafka.ts"        /* i64: ms; if the message has another time */
#define MARKER_APPENDED "kafka.ts.append" /* raw: 01; the time is that of the append (LogAppendTime) */
#define MARKER_ENVELOPE "kafka.envelope"  /* raw: 01; the payload is an envelope */
#define MARKER_HEADER   "kafka.h."        /* followed by the name of a Kafka header; raw */

#define MARKER_BYTES(marker) (sizeof(marker) - 1)

#define MAPPING_VERSION  1
#define ENVELOPE_VERSION 1
#endif
