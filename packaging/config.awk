# iggy-gateway-kafka --help | awk -f config.awk: prints the example configuration, with all keys commented out.

function print_comment(text,    words, count, line, i) {
    count = split(text, words, " ")
    line = "#"
    for (i = 1; i <= count; i++) {
        if (length(line " " words[i]) > 100) {
            print line
            line = "#"
        }
        line = line " " words[i]
    }
    print line
}

BEGIN {
    print "# Settings for iggy-gateway-kafka --config FILE. Options and environment variables override them."
    print "# A key after # shows its default, or <the kind of its value> if it has none."
    print "# Sizes and times can have units: \"64MiB\", \"30s\", \"7d\". --check-config checks this file."
}

# The description of a setting ends at the first line without its indent.
key != "" && /^      / {
    description = description $0
    next
}

key != "" {
    print ""
    print_comment(description)
    print "#" key " = " value
    key = description = ""
    settings++
}

/^[A-Z]/ { group = $0 }

/^  --.*,$/ {
    getline rest
    $0 = $0 rest
}

# "  --name=KIND, IGGY_KAFKA_NAME [default]"
/^  --/ && sub(/^IGGY_KAFKA_/, "", $2) {
    if (group != "")
        print "\n# ---- " group " ----"
    group = ""

    gsub(/^[^=]*=|,$/, "", $1)
    value = NF > 2 ? substr($3, 2, length($3) - 2) : "<" $1 ">"
    if (value !~ /^(-?[0-9]+|true|false)$/)
        value = "\"" value "\""
    key = tolower($2)
}

END { exit settings == 0 }
