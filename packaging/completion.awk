# PROGRAM=path awk -f help.awk -f completion.awk completion.bash: prints the completion for bash. The words
# come from the program's --help and that of each command, which print the tables of options.

# The options of a help text, with blanks between them. One that takes a value ends with "=" and its choices.
function options_of(lines, count,    list, i, name, value, choices, choices_count, k) {
    for (i = 1; i <= count; i++) {
        if (!match(lines[i], /^  --[a-z0-9.-]+(=[^ ,]*)?/))
            continue

        name = value = substr(lines[i], 3, RLENGTH - 2)
        sub(/=.*/, "=", name)
        sub(/^[^=]*=?/, "", value)
        list = list " " name

        choices_count = split(value, choices, "|")
        for (k = 1; k <= choices_count && choices_count > 1; k++)
            if (choices[k] ~ /^[a-z0-9_-]+$/)
                list = list choices[k] ","
    }
    return list
}

function print_tables(    help, count, settings, i, name, lines, lines_count, own) {
    count = ask("--help", help)
    settings = options_of(help, count)
    print "    local settings='" settings "'"
    print "    local -A options=("

    while (++i <= count && help[i] !~ /^Commands/)
        continue
    while (help[++i] != "") {
        name = command_name(help[i])
        lines_count = ask(name " --help", lines)
        own = options_of(lines, lines_count)

        # The help of a command that reads the server's settings ends with --config.
        if (lines[lines_count - 2] ~ /^  --config=FILE/)
            print "        ['" name "']=\"" own "$settings\""
        else
            print "        ['" name "']='" own " --help'"
    }
    print "    )"
}

/# TABLES$/ {
    print_tables()
    next
}

{ print }
