# shellcheck shell=bash
# Completion of iggy-gateway-kafka for bash: commands, options, and values from a fixed list. Otherwise bash
# completes the name of a file. An option is "--name", or "--name=" and its choices if it takes a value.

_iggy_gateway_kafka() {
    local settings='' && local -A options=() # TABLES
    local word=$2 previous=$3 command='' known=$settings words=() each

    # bash makes "=" a word of its own.
    [[ $word != = ]] || word=''
    [[ $previous != = ]] || previous=${COMP_WORDS[COMP_CWORD - 2]}

    for each in "${!options[@]}"; do
        [[ "${COMP_WORDS[*]:1:COMP_CWORD-1} " != "$each "* ]] || command=$each known=${options[$each]}
    done

    if [[ $word = -* ]]; then
        for each in $known; do words+=("${each%%=*}"); done
    elif [[ $previous = --* && $known =~ \ "$previous"=([^ ]*) ]]; then
        IFS=, read -ra words <<< "${BASH_REMATCH[1]}"
    elif [[ -z $command ]]; then
        for each in "${!options[@]}"; do
            if ((COMP_CWORD == 1)); then
                words+=("${each%% *}")
            elif [[ $COMP_CWORD = 2 && $each = "$previous "* ]]; then
                words+=("${each#* }")
            fi
        done
    fi

    mapfile -t COMPREPLY < <(compgen -W "${words[*]}" -- "$word" | sort -u)
}

complete -o default -F _iggy_gateway_kafka iggy-gateway-kafka
