# Reads the help texts of the program at $PROGRAM, for manual.awk and completion.awk.

# Fills `lines` with the program's output, and returns their number. An option and its variable are one line.
function ask(arguments, lines,    command, count, line) {
    command = "\"$PROGRAM\" " arguments
    while ((command | getline line) > 0)
        if (count && lines[count] ~ /^  --[^ ]*,$/)
            lines[count] = lines[count] substr(line, 2)
        else
            lines[++count] = line
    if (close(command) != 0 || count == 0)
        exit 1
    return count
}

# The name in a line of the list of commands, without the operand.
function command_name(entry,    columns) {
    split(entry, columns, /  +/)
    sub(/ [^a-z].*/, "", columns[2])
    return columns[2]
}
