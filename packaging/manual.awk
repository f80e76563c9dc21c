# PROGRAM=path awk -f help.awk -f manual.awk: prints the manual page, from the program's --help and that of each command.

function escaped(text) {
    gsub(/\\/, "\\e", text)
    gsub(/-/, "\\-", text)
    gsub(/'/, "\\(aq", text)
    gsub(/\^/, "\\(ha", text)
    gsub(/[,|]/, "&\\:", text) # a long list of values may break here
    return "\\&" text
}

# Prints a line of a help text: an option with or without its description, a blank line, or prose.
function print_line(line,    columns) {
    split(line, columns, /  +/)
    if (line ~ /^  -/) {
        print ".TP\n\\fB" escaped(columns[2]) "\\fR"
        if (columns[3] != "")
            print escaped(columns[3])
    } else if (line == "") {
        print ".PP"
    } else {
        sub(/^      /, "", line)
        print escaped(line)
    }
}

function print_command(entry,    columns, lines, count, i) {
    split(entry, columns, /  +/)
    print ".SS " escaped(columns[2])

    count = ask(command_name(entry) " --help", lines)
    for (i = 3; i <= count; i++)
        if (lines[i] !~ /^(Exit codes:|  --config=FILE)/)
            print_line(lines[i])
}

BEGIN {
    ask("--version", version)
    split(version[1], title, /: | \(/)
    count = ask("--help", help)
    sub(/^Usage: /, "", help[1])

    print ".TH IGGY-GATEWAY-KAFKA 1 \"\" \"" title[1] "\"\n.nr HY 0\n.nh\n.ds AD l\n.ad l"
    print ".SH NAME\niggy-gateway-kafka \\- " title[2]
    print ".SH SYNOPSIS\n" escaped(help[1]) "\n.SH DESCRIPTION"
    for (i = 3; i <= count && help[i] !~ /^Commands/; i++)
        print_line(help[i])

    print ".SH COMMANDS\nWithout a command, the program starts the server. A command reads the server's settings, too; those with the options of Kafka's tools read only its variables."
    while (help[++i] != "")
        print_command(help[i])

    print ".SH OPTIONS"
    for (i++; i <= count && help[i] !~ /^Exit codes:/; i++)
        if (help[i] ~ /^[A-Z]/ && help[i + 1] ~ /^  --/)
            print ".SS " escaped(help[i])
        else
            print_line(help[i])

    print ".SH EXIT STATUS\n.TP\n0\nThe command is done, or SIGINT or SIGTERM has stopped the server."
    print ".TP\n1\nThe command or health check failed, or the server could not start."
    print ".TP\n2\nThe command line or a setting is not valid."
    print ".TP\n3\nA backup or the plan of a repair has found corruption, or the comparison of an import has no proof."
    print ".SH FILES\n.TP\n.I " escaped("/etc/iggy-gateway-kafka/config.toml")
    print escaped("The settings of the Debian package's service. The program reads a file only with --config.")
    print ".TP\n.I " escaped("/var/lib/iggy-gateway-kafka") "\nThe data directory of that service."
    print ".TP\n.I " escaped("iggy-gateway-kafka-import")
    print "The commands that connect as a Kafka client start this second program, which must be in the directory of the first."
    print ".TP\n.I " escaped("iggy-gateway-kafka-check")
    print escaped("This script checks that a running gateway keeps records and committed offsets. See its --help.")
}
