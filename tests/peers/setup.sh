#!/bin/bash
# setup.sh [PART...]   install the Kafka broker and the client programs that the tests use (default: all parts)
#
# PART = kafka jvm java junit python librdkafka node oidc go rust c bench iggy_python iggy_rust standin steady old_confluent old_python. The default
# leaves out those that few tests need: suites node_confluent helm kubernetes
# testcontainers spring actionlint. Everything goes to $PEERS_HOME (default
# ~/.cache/iggy-gateway-kafka/peers, about 2 GB). A part whose inputs did not change is skipped. tools/setup installs
# the system packages of each part.
# env: PEERS_OLD_PYTHON (/usr/bin/python3) runs Iggy's SDK and old clients, which have no wheels for the Python of the tests.
# FORCE=1 does parts again. Logs: $PEERS_HOME/log/PART.log. Exit 1: a part failed.
# Exit 4: Iggy's SDK has no wheel for that Python.
set -u -o pipefail
. "$(dirname "${BASH_SOURCE[0]}")/env.sh"
H=$PEERS_HOME
OLD_PYTHON=${PEERS_OLD_PYTHON:-/usr/bin/python3}
ALL="node oidc iggy_rust standin rust go kafka jvm java junit steady iggy_python old_confluent old_python c bench librdkafka python" # the longest ones start first
BY_NAME="suites node_confluent helm kubernetes testcontainers spring actionlint"
case ${1:-} in -h | --help) usage ;; esac
cd "$TESTS" || exit 1 # where .python-version applies

say() { printf '%s [%s] %s\n' "$(date +%T)" "$1" "$2"; }

wheel() { # PACKAGE==VERSION FOLDER TARGET: FOLDER of a package of PyPI becomes TARGET
    rm -rf "$H/tmp/$2" "$3"
    "$H/py/bin/python" -m pip install -q --no-input --no-deps --no-compile --target "$H/tmp/$2" "$1" && mv "$H/tmp/$2/$2" "$3" && rm -r "$H/tmp/$2"
}

npm_ci() { # FOLDER [PARENT]: the locked packages of tests/PARENT/FOLDER; the default is clients/matrix
    mkdir -p "$H/$1" && cp "$TESTS/${2:-clients/matrix}/$1"/package{,-lock}.json "$H/$1/" || return 1
    (cd "$H/$1" && npm ci --no-audit --no-fund --ignore-scripts)
}

do_kafka() { # the jar files of the broker with its command line tools, of the client libraries 3.9 and 2.8, and of Kafka Streams and Connect
    local name names="kafka kafka39 kafka28 streams connect"
    rm -rf "$H/tmp/maven" && mkdir -p "$H/tmp/maven" || return 1
    {
        echo '<project><modelVersion>4.0.0</modelVersion><groupId>peers</groupId><artifactId>peers</artifactId><version>1</version><packaging>pom</packaging><modules>'
        printf '<module>%s</module>' $names
        echo '</modules></project>'
    } > "$H/tmp/maven/pom.xml"
    for name in $names; do
        mkdir "$H/tmp/maven/$name" && cp "$PEERS/$name/pom.xml" "$H/tmp/maven/$name/" || return 1
    done
    (cd "$H/tmp/maven" && mvn -B -q org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies \
        -DoutputDirectory=libs -DincludeScope=runtime) || return 1
    for name in $names; do
        rm -rf "${H:?}/$name" && mkdir "$H/$name" && mv "$H/tmp/maven/$name/libs" "$H/$name/libs" || return 1
    done
    # Connect looks for connectors in a folder of their own.
    mkdir "$H/connect/plugins" && cp "$H"/connect/libs/connect-file-*.jar "$H/connect/plugins/"
}

do_jvm() { # an archive for class data sharing, with the client library and the classes that the start of a tool loads
    local list=$H/jvm/classes classes="$H/kafka/libs/*"
    rm -rf "$H/jvm" && mkdir "$H/jvm" || return 1

    # The tool fails at the invalid address, before it opens a connection.
    KAFKA_OPTS=-XX:DumpLoadedClassList=$list.tool "$PEERS/kafka-tool.sh" kafka-console-consumer \
        --bootstrap-server no-port --topic none
    jar tf "$H"/kafka/libs/kafka-clients-*.jar | sed -n '/shaded\|JsonConverter/d; s/\.class$//p' |
        grep -vxFf <(cut -d' ' -f1 "$list.tool") | cat "$list.tool" - > "$list" || return 1

    java -Xshare:dump -XX:+UseSerialGC -XX:SharedClassListFile="$list" -XX:SharedArchiveFile="$H/jvm/new.jsa" \
        -cp "$classes" && mv "$H/jvm/new.jsa" "$H/jvm/kafka.jsa"
}

do_java() { # one program against the three client libraries, and the applications on Kafka Streams
    local name
    rm -rf "$H/java" && mkdir -p "$H/java" || return 1
    for name in kafka kafka39 kafka28; do
        javac -nowarn --release 17 -d "$H/java/$name" -cp "$H/$name/libs/*" "$TESTS"/clients/matrix/java/*.java || return 1
    done
    ln -s "/usr/lib/jvm/java-17-openjdk-$(dpkg --print-architecture)/bin/java" "$H/java/java-17" || return 1
    javac -nowarn -d "$H/streams/classes" -cp "$H/streams/libs/*" "$TESTS/clients/streams/WordCount.java"
}

do_junit() { # for the recipe in docs/TESTING.md
    rm -rf "$H/junit" && cd "$H/tmp" && mvn -B -q org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy \
        -Dartifact=org.junit.platform:junit-platform-console-standalone:6.1.3 -DoutputDirectory="$H/junit"
}

do_python() {
    rm -rf "$H/py"
    python3 -m venv "$H/py" && "$H/py/bin/python" -m pip install -q --no-input -r "$TESTS/requirements.txt"
}

do_librdkafka() { # a current one, compiled from the sources inside the npm package @confluentinc/kafka-javascript
    npm_ci js-confluent || return 1
    rm -rf "$H/src/librdkafka" && mkdir -p "$H/src" || return 1
    cp -r "$H/js-confluent/node_modules/@confluentinc/kafka-javascript/deps/librdkafka" "$H/src/" || return 1
    (cd "$H/src/librdkafka" && ./configure --prefix="$H/librdkafka" --disable-debug-symbols && sed -i 's/-O2/-O1/' Makefile.config && make libs &&
        make install-subdirs)
}

do_node() { npm_ci js; }

do_node_confluent() {
    local package=$H/js-confluent/node_modules/@confluentinc/kafka-javascript
    # Its prebuilt binary is on no registry, so it is compiled against the librdkafka above.
    local lib=$H/librdkafka/lib gyp=$package/binding.gyp
    grep -q "$lib" "$gyp" || sed -i -e "s#\"-lrdkafka\", \"-lrdkafka++\"#\"-L$lib\", \"-Wl,-rpath,$lib\", &#" \
        -e "s#\"/usr/include/librdkafka\"#\"$H/librdkafka/include/librdkafka\"#" "$gyp"
    grep -q "$lib" "$gyp" || { echo "binding.gyp of the package has another form"; return 1; }
    # Node.js closes the descriptors of make's job server, so this make has jobs of its own.
    (cd "$package" && env -u MAKEFLAGS BUILD_LIBRDKAFKA=0 JOBS="$(nproc)" CXXFLAGS=-O0 ../../.bin/node-pre-gyp install \
        --build-from-source --nodedir="$(node -p 'path.resolve(process.execPath, "../..")')")
}

do_oidc() { npm_ci oidc peers; }

do_helm() { # Debian 12 has none
    rm -rf "$H/helm"
    if command -v micromamba; then
        micromamba create -y -q --no-rc -r "$H/tmp/mamba" -p "$H/helm" -c conda-forge kubernetes-helm=4.2.0
    elif [[ $(helm version --short) = v4.* ]]; then
        install -D "$(command -v helm)" "$H/helm/bin/helm"
    else
        echo "The tests of the Helm chart need micromamba or Helm 4 in PATH."
        return 1
    fi
}

do_actionlint() { # Debian 12 has none. Without micromamba, Go compiles it
    rm -rf "$H/actionlint"
    if command -v micromamba; then
        micromamba create -y -q --no-rc -r "$H/tmp/mamba-actionlint" -p "$H/actionlint" -c conda-forge actionlint=1.7.12
    else
        CGO_ENABLED=0 GOBIN="$H/actionlint/bin" go install github.com/rhysd/actionlint/cmd/actionlint@v1.7.12
    fi
}

do_kubernetes() { # the control plane and kubectl
    rm -rf "$H/kubernetes"
    micromamba create -y -q --no-rc -r "$H/tmp/mamba" -p "$H/kubernetes" -c conda-forge kubernetes-server=1.34.3 kubernetes-client=1.34.3 etcd=3.4.16
}

maven_libraries() { # FOLDER: the jar files of its pom.xml
    rm -rf "${H:?}/$1" && mkdir "$H/$1" && cp "$PEERS/$1/pom.xml" "$H/$1/" || return 1
    (cd "$H/$1" && mvn -B -q org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies -DoutputDirectory=libs)
}

do_spring() { maven_libraries spring; }

do_testcontainers() { # Python's packages and Go's program are for the guest of tests/operations/systems
    maven_libraries testcontainers &&
        "$H/py/bin/python" -m pip install -q --no-input --only-binary :all: --python-version 3.13 --no-compile \
            --target "$H/testcontainers/python" -r "$PEERS/testcontainers/requirements.txt" || return 1
    cd "$PEERS/testcontainers/go" || return 1
    CGO_ENABLED=0 go build -mod=readonly -trimpath -buildvcs=false -o "$H/bin/testcontainers-go" .
}

do_go() {
    cd "$TESTS/clients/matrix/go" || return 1
    local program
    for program in franz sarama segmentio; do
        CGO_ENABLED=0 go build -mod=readonly -trimpath -buildvcs=false -o "$H/bin/go-$program" "./$program" || return 1
    done
}

do_steady() { # with the versions of franz-go and sarama that clients/matrix/go has
    javac -nowarn -d "$H/steady" -cp "$H/kafka/libs/*" "$TESTS/clients/steady/Steady.java" || return 1
    cd "$TESTS/clients/matrix/go" || return 1
    local program
    for program in franz sarama; do
        CGO_ENABLED=0 go build -mod=readonly -trimpath -buildvcs=false -o "$H/bin/steady-$program" "../../steady/$program.go" || return 1
    done
}

cargo_build() { # FOLDER PROFILE NAME [OPTION...]: a locked program of tests/FOLDER, with these options for cargo rustc. Programs share the crates that
    # both need. The lock file has no index address in the repository: cargo says which one it uses here.
    local index at="$H/src/$3"
    rm -rf "$at" && mkdir -p "$at" && cp -rL "$TESTS/$1"/* "$at/" || return 1
    (cd "$at" && cargo generate-lockfile -q) || return 1
    index=$(sed -n 's/^source = //p' "$at/Cargo.lock" | sort -u | head -1)
    sed "s|^source = .*|source = $index|" "$TESTS/$1/Cargo.lock.in" > "$at/Cargo.lock" || return 1
    (cd "$at" && CARGO_INCREMENTAL=0 cargo "${COMMAND:-rustc}" --profile "$2" --locked --target-dir "$H/cargo" "${@:4}")
}

do_rust() {
    PKG_CONFIG_PATH="$H/librdkafka/lib/pkgconfig" cargo_build clients/matrix/rust dev rust -- -C "link-arg=-Wl,-rpath,$H/librdkafka/lib" &&
        install "$H/cargo/debug/clients" "$H/bin/rust-clients"
}

do_iggy_rust() { # not optimized: that takes a third of the time to compile, and the driver is fast enough
    COMMAND=build cargo_build peers/iggy dev iggy-rust -p iggy-judge && install "$H"/cargo/debug/{iggy-judge,kafka-records} "$H/bin/"
}

do_standin() { cargo_build peers/iggy dev standin -p iggy-standin && install "$H/cargo/debug/iggy-standin" "$H/bin/iggy-standin"; }

wheels_venv() { # FOLDER ARGUMENT...: a new venv of OLD_PYTHON, with these arguments of pip install, which compiles nothing
    rm -rf "$1" && "$OLD_PYTHON" -m venv --without-pip "$1" || return 1
    "$H/py/bin/python" -m pip --python "$1/bin/python" install -q --no-input --only-binary :all: "${@:2}"
}

has_no_wheel() { # LOG PACKAGE==VERSION: pip has read its indexes, and has seen only wheels of this version that do not fit
    local file=${2//-/_}
    grep -q "No matching distribution found for $2" "$1" && grep -q "${file/==/-}-[^ ]*\.whl" "$1" && ! grep -q "Could not fetch URL" "$1"
}

do_iggy_python() { # the SDK of both protocol generations, each in a venv of its own. A missing wheel is noted, so that pip is not asked again
    local version pin log=$H/tmp/iggy-pip.log
    rm -f "$H/iggy-py-no-wheel"
    for version in 0.11 0.12; do
        pin=$(cat "$PEERS/iggy/requirements-$version.txt")
        rm -f "$log"
        wheels_venv "$H/iggy-py-$version" --log "$log" "$pin" && continue
        has_no_wheel "$log" "$pin" || return 1
        echo "Iggy's SDK ($pin) has no wheel for $("$OLD_PYTHON" -V) on $(uname -m); PEERS_OLD_PYTHON can name another" > "$H/iggy-py-no-wheel"
        return
    done
}

do_old_confluent() { # earlier releases of confluent-kafka, each in a venv of its own; only the wheel has the librdkafka of the same version
    local version
    for version in 2.3.0 2.6.1; do
        wheels_venv "$H/confluent-py-$version" --no-deps "confluent-kafka==$version" || return 1
    done
}

do_old_python() { # kafka-python as Debian 12 has it, in a folder for PYTHONPATH
    mkdir -p "$H/kafka-python-2.0.2" && wheel kafka-python==2.0.2 kafka "$H/kafka-python-2.0.2/kafka"
}

rdkafka_cc() { # OUT SOURCE OPTIONS...: against the librdkafka compiled above
    gcc -O2 -pthread -I"$H/librdkafka/include" -o "$@" -L"$H/librdkafka/lib" -Wl,-rpath,"$H/librdkafka/lib" -lrdkafka
}

do_c() { # one program against Debian's librdkafka (2.0.2 in Debian 12) and the current one
    gcc -O2 -o "$H/bin/rdkafka-debian" "$TESTS/clients/matrix/c/rdkafka.c" -lrdkafka &&
        rdkafka_cc "$H/bin/rdkafka-current" "$TESTS/clients/matrix/c/rdkafka.c"
}

do_bench() { rdkafka_cc "$H/bin/kbench" "$TESTS/../bench/kbench.c"; }

do_suites() { # what ../clients/suites runs: librdkafka's own tests, and those of franz-go's kgo at the version of clients/matrix/go
    local module
    echo 'CPPFLAGS += -O0' >> "$H/src/librdkafka/Makefile.config" # the tests need no speed
    make -C "$H/src/librdkafka/tests" test-runner || return 1
    module=$(cd "$TESTS/clients/matrix/go" && go mod download -json github.com/twmb/franz-go | sed -n 's/.*"Dir": "\(.*\)".*/\1/p') || return 1
    rm -rf "$H/src/franz-go" && cp -r "$module" "$H/src/franz-go" && chmod -R u+w "$H/src/franz-go" || return 1
    (cd "$H/src/franz-go/pkg/kgo" && CGO_ENABLED=0 go test -c -o "$H/bin/kgo-tests" .)
}

needs() { # PART: the parts that must be there first
    case $1 in
        jvm | java | junit | spring) echo kafka ;;
        testcontainers) echo kafka python ;;
        standin) echo iggy_rust ;;
        steady) echo kafka go ;;
        iggy_python | old_confluent | old_python) echo python ;;
        node_confluent | rust | c | bench) echo librdkafka ;;
        suites) echo librdkafka go ;;
    esac
}

inputs() { # PART: files whose contents decide whether it must be done again
    local poms="peers/kafka/pom.xml peers/kafka39/pom.xml peers/kafka28/pom.xml peers/streams/pom.xml peers/connect/pom.xml"
    case $1 in
        kafka) echo "$poms" ;;
        java) echo "$poms" clients/matrix/java clients/streams/WordCount.java ;;
        python) echo requirements.txt ;;
        jvm | junit | helm | kubernetes | actionlint | old_confluent | old_python) echo /dev/null ;;
        node) echo clients/matrix/js/package.json clients/matrix/js/package-lock.json ;;
        librdkafka | node_confluent) echo clients/matrix/js-confluent ;;
        oidc) echo peers/oidc/package{,-lock}.json ;;
        go | rust | c) echo "clients/matrix/$1" ;;
        bench) echo ../bench/kbench.c ;;
        spring | testcontainers) echo "peers/$1" ;;
        suites) echo clients/matrix/js-confluent clients/matrix/go/go.mod clients/matrix/go/go.sum ;;
        iggy_python) echo peers/iggy/requirements-*.txt ;;
        iggy_rust) echo peers/iggy/{Cargo.*,judge} ../contrib/iggy-sdk/*.rs ;;
        standin) echo peers/iggy/{Cargo.*,standin/Cargo.toml,standin/src} ;;
        steady) echo clients/steady/Steady.java clients/steady/{franz,sarama}.go ;;
    esac
}

stamp() { # PART: its inputs and how it is installed, and the same of the parts that it needs; of python it needs only pip
    local need
    find $(inputs "$1") -type f -not -path '*/target/*' | LC_ALL=C sort | xargs sha256sum
    declare -f "do_$1"
    case $1 in # a venv works only with the Python that made it
        python) echo "$PYTHON_IDENTITY" ;;
        iggy_python | old_confluent) "$OLD_PYTHON" -c 'import sys; print(sys.version_info[:2], sys.base_prefix)' ;;
    esac
    [ "$1" != jvm ] || stat -Lc %Y "$(command -v java)" "$H/kafka/libs" 2>&1 # an archive fits only these very files
    for need in $(needs "$1"); do [ "$need" = python ] || stamp "$need"; done
}

packages() { # PART: the groups of tools/packages for it and for the parts that it needs
    local need
    case $1 in
        kafka) echo java ;;
        java) echo java-17 ;;
        librdkafka) echo build librdkafka node ;;
        node | oidc) echo node ;;
        go | testcontainers) echo go ;;
        rust | iggy_rust) echo build rust ;;
    esac
    for need in $(needs "$1"); do packages "$need"; done
}

digest() { (cd "$TESTS" && stamp "$1" | sha256sum | cut -d' ' -f1); } # PART

is_there() { # PART...
    local name
    for name; do
        [ -z "${FORCE:-}" ] && [ "$(cat "$H/stamp/$name" 2> /dev/null)" = "$(digest "$name")" ] || return 1
    done
}

part() { # PART: installs it, unless it is there
    local started=$SECONDS stamp
    ! is_there "$1" || return 0
    stamp=$(digest "$1")
    say "$1" "installing (log: $H/log/$1.log)"
    rm -f "$H/stamp/$1"
    if ("do_$1") > "$H/log/$1.log" 2>&1 < /dev/null; then
        echo "$stamp" > "$H/stamp/$1"
        say "$1" "done in $((SECONDS - started)) s"
    else
        say "$1" "FAILED after $((SECONDS - started)) s; last lines:"$'\n'"$(tail -8 "$H/log/$1.log" | sed 's/^/    /')"
        return 1
    fi
}

if [ "${1:-}" = --part ]; then # called by make below
    part "$2"
    exit
fi

[ $# != 0 ] || set -- $ALL
for name; do
    [[ " $ALL $BY_NAME " == *" $name "* ]] || { echo "unknown part '$name'; parts: $ALL $BY_NAME" >&2; exit 2; }
done
"$TESTS/../tools/setup" test $(for name; do packages "$name"; done) || exit 1
PYTHON_IDENTITY=$(python3 -c 'import sys; print(sys.version_info[:2], sys.base_prefix)') || exit 1
export PYTHON_IDENTITY

finish() { # PART...: they are all there
    [[ " $* " = *" iggy_python "* && -e $H/iggy-py-no-wheel ]] || exit 0
    cat "$H/iggy-py-no-wheel" >&2
    exit 4
}

! is_there "$@" || finish "$@"
mkdir -p "$H"/{log,stamp,bin,tmp} || exit 1
exec 9> "$H/.lock"
flock -n 9 || { echo "another setup.sh works in $H: waiting" >&2; flock 9; }

# make installs parts at the same time, each after those that it needs. Two more jobs than cores, because many wait for the network.
for name in $ALL $BY_NAME; do
    printf '.PHONY: %s\n%s: %s\n\t+@"%s" --part %s\n' "$name" "$name" "$(needs "$name")" "$PEERS/setup.sh" "$name"
done | make -s -k -j$(($(nproc) + 2)) -f - "$@" || { echo "setup.sh: not all parts could be installed; the reasons are above" >&2; exit 1; }
finish "$@"
