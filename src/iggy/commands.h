/* The commands, and the result section of responses. Rows: commands.def. Any thread. */
#ifndef IGGY_COMMANDS_H
#define IGGY_COMMANDS_H

#include "base/wbuf.h"
#include "iggy/header.h"
#include "iggy/message.h"

enum iggy_command_code {
#define COMMAND(name, code, ...) IGGY_CMD_##name = (code),
#include "iggy/commands.def"
#undef COMMAND
};

/* Indexes of a table with all commands. */
enum iggy_command_place {
#define COMMAND(name, ...) IGGY_PLACE_##name,
#include "iggy/commands.def"
#undef COMMAND
    IGGY_COMMANDS_COUNT
};

enum iggy_plane {
    IGGY_PLANE_READ,      /* reads only, except for polls that commit */
    IGGY_PLANE_METADATA,  /* changes of metadata, executed once for each request number */
    IGGY_PLANE_PARTITION, /* sends and offset commits */
};

struct iggy_command {
    const char *name;
    const struct iggy_schema *(*request)(void);
    const struct iggy_schema *(*answer)(void);
    struct iggy_versions on; /* versions that have it */
    uint16_t code;           /* enum iggy_command_code */
    uint8_t operation, reply_operation;
    bool needs_login;
};

/* By enum iggy_command_code; NULL: this version has no such command. Static memory. */
const struct iggy_command *iggy_command_by_code(uint32_t code, uint32_t version);

enum iggy_command_place iggy_command_place(const struct iggy_command *c);
const struct iggy_command *iggy_command_at(enum iggy_command_place place);

/* The command of a request; NULL as above. A Register gives login_password, but can be any login (iggy/login.h). */
const struct iggy_command *iggy_command_of(const struct iggy_request_header *r, uint32_t version);

enum iggy_plane iggy_command_plane(const struct iggy_command *c);

/* Sets operation and code in the header of a request. */
void iggy_command_stamp(const struct iggy_command *c, struct iggy_request_header *r);

struct iggy_outcome {
    uint32_t code;        /* 0: success; else an error (iggy/errors.h) without payload */
    struct bytes payload; /* the command's answer; points into the body */
};

/* Reads the outcome from the status, or from the result section. ST_TRUNCATED, ST_INVALID: a malformed section. */
MUST_USE enum status iggy_reply_open(const struct iggy_reply_header *r, struct bytes body,
                                     struct iggy_outcome *out);

/* Writes the result section of a response, if the operation has one. code 0: success, and the payload follows. Errors as wbuf_put. */
MUST_USE enum status iggy_reply_begin(uint8_t operation, uint32_t code, struct wbuf *out);

/* For IGGY_OP_REGISTER only if the body is not empty. */
bool iggy_operation_has_result(uint8_t operation);
#endif
