#include "app/commands/password_input.h"

#include <signal.h>
#include <stdlib.h>
#include <termios.h>
#include <unistd.h>

#include "base/utf8.h"
#include "config/text.h"
#include "iggy/iggy.h"

#define TERMINAL_LINE_BYTES 4096 /* Linux cuts a longer line */

static int take_password(const struct password_input *input, struct str text, char *out) {
    const int least = input->is_new ? IGGY_PASSWORD_BYTES_MIN : 1;
    const int most = input->is_new ? IGGY_PASSWORD_BYTES_MAX : PASSWORD_INPUT_BYTES - 1;
    const char *place = input->file ? " in the first line of " : "", *file = input->file ? input->file : "";
    if (text.len < least || text.len > most)
        return commands_fail(EXIT_USAGE, "the password%s%s must have %d to %d bytes", place, file, least,
                             most);
    if (input->is_new && !utf8_is_valid(text.ptr, (size_t)text.len))
        return commands_fail(EXIT_USAGE, "the password%s%s is not UTF-8, which clients send", place, file);

    snprintf(out, PASSWORD_INPUT_BYTES, "%.*s", (int)text.len, text.ptr);
    return 0;
}

/* ---- from a file ---- */

static int take_first_line(const struct password_input *input, const char *text, char *out) {
    const struct str line = {text, (int32_t)strcspn(text, "\r\n")};
    if (text_flaw(line))
        fprintf(stderr, "iggy-gateway-kafka: %s has %s around the password; only the password counts\n",
                input->file, text_flaw(line));

    return take_password(input, text_clean(line), out);
}

static int from_file(const struct password_input *input, char *out) {
    static const struct value_type type = {.kind = VALUE_FILE};
    char flaw[VALUE_WHY_BYTES] = "out of memory", *path = NULL, *text = NULL;
    const char *why = flaw;

    enum status st = value_clean(&type, input->file, getenv("HOME"), &path, flaw);
    if (!st)
        st = text_file_read(path, &text, &why);
    const int code = st ? commands_fail(EXIT_USAGE, "%s: %s (%s)", input->file, why, input->option)
                        : take_first_line(input, text, out);

    text_free(text);
    text_free(path);
    return code;
}

/* ---- from the terminal ---- */

static struct termios usual_terminal;

/* SA_RESETHAND has restored the default action, so the raised signal ends the program. */
static void restore_and_end(int number) {
    tcsetattr(STDIN_FILENO, TCSAFLUSH, &usual_terminal);
    raise(number);
}

static bool echo_off(void) {
    const struct sigaction action = {.sa_handler = restore_and_end, .sa_flags = (int)SA_RESETHAND};
    if (tcgetattr(STDIN_FILENO, &usual_terminal) != 0)
        return false;

    sigaction(SIGINT, &action, NULL);
    sigaction(SIGQUIT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);

    struct termios hidden = usual_terminal;
    hidden.c_lflag = (hidden.c_lflag | ICANON) & ~(tcflag_t)(ECHO | ECHONL);
    hidden.c_cc[VSUSP] = _POSIX_VDISABLE; /* after Ctrl-Z, a shell would switch the echo on */
    return tcsetattr(STDIN_FILENO, TCSANOW, &hidden) == 0;
}

static int prompt(const struct password_input *input, const char *suffix, char *out) {
    char line[TERMINAL_LINE_BYTES + 1] = "";
    fprintf(stderr, "%s of %s%s: ", input->label, input->user, suffix);
    const ssize_t got = read(STDIN_FILENO, line, TERMINAL_LINE_BYTES);
    fputc('\n', stderr);

    const int code = got > 0 ? take_password(input, (struct str){line, (int32_t)strcspn(line, "\r\n")}, out)
                             : commands_fail(EXIT_USAGE, "no password was typed");
    explicit_bzero(line, sizeof line);
    return code;
}

static int from_terminal(const struct password_input *input, char *out) {
    char again[PASSWORD_INPUT_BYTES] = "";
    if (!echo_off())
        return commands_fail(EXIT_USAGE, "no terminal for the prompt \"%s of %s\"; give %s=FILE",
                             input->label, input->user, input->option);

    int code = prompt(input, "", out);
    if (!code && input->is_new)
        code = prompt(input, ", again", again);
    if (!code && input->is_new && strcmp(out, again) != 0)
        code = commands_fail(EXIT_USAGE, "the two passwords differ");

    tcsetattr(STDIN_FILENO, TCSANOW, &usual_terminal);
    explicit_bzero(again, sizeof again);
    return code;
}

int password_input_read(const struct password_input *input, char out[PASSWORD_INPUT_BYTES]) {
    assert(input->label && input->user && input->option);
    return input->file ? from_file(input, out) : from_terminal(input, out);
}
