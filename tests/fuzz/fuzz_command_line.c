/* Each line of the input is one argument. No command is run. */
#include "app/commands/commands.h"

#define INPUT_BYTES_MAX 1024

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Help texts and refusals would fill the fuzzer's log. */
static bool parse_quietly(char **argv, struct invocation *out, int *exit_code_out) {
    FILE *const output = stdout, *const errors = stderr;
    stdout = stderr = fopen("/dev/null", "we");
    ASSERT_ALWAYS(stdout);

    const bool continues = commands_parse(argv, out, exit_code_out);

    fclose(stdout);
    stdout = output;
    stderr = errors;
    return continues;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    char text[INPUT_BYTES_MAX + 1] = "", *rest = text, *argv[INPUT_BYTES_MAX + 3] = {"program"};
    if (size == 0 || size > INPUT_BYTES_MAX)
        return 0;

    memcpy(text, data, size);
    for (int i = 1; rest; i++)
        argv[i] = strsep(&rest, "\n");

    struct invocation call;
    int exit_code = 0;
    const bool continues = parse_quietly(argv, &call, &exit_code);

    ASSERT_ALWAYS(exit_code == 0 || (exit_code == EXIT_USAGE && !continues));
    if (continues && call.command)
        ASSERT_ALWAYS(call.command->operand ? call.operand && call.operand[0] : !call.operand);
    return 0;
}
