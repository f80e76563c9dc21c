# What ctest runs beside the unit tests (CMakeLists.txt makes those): checks, other builds, fuzzing, and real clients on the whole server.
#
# Labels choose what a command runs. quick: ./test --quick; main: ./test; full: ./test --all; long: ./test --long; apache: ./test --apache.
# A test that needs another build or installed clients names them as fixtures, so ./test REGEX brings them along.
# Nothing here may skip: what cannot run has failed.

if(KGW_FUZZ)
  file(GLOB targets CONFIGURE_DEPENDS tests/fuzz/fuzz_*.c)
  foreach(source ${targets})
    get_filename_component(name ${source} NAME_WE)
    add_executable(${name} ${source})
    target_link_libraries(${name} PRIVATE igk_mapping igk_wire igk_iggy igk_base)
    target_link_options(${name} PRIVATE -fsanitize=fuzzer)
  endforeach()
  target_link_libraries(fuzz_acl PRIVATE igk_users)
  target_link_libraries(fuzz_assignment PRIVATE igk_kafka)
  target_link_libraries(fuzz_backup_list PRIVATE igk_store)
  target_link_libraries(fuzz_batch_filter PRIVATE igk_backend_embedded)
  target_link_libraries(fuzz_catalog_wal PRIVATE igk_store)
  target_link_libraries(fuzz_cluster_log PRIVATE igk_cluster)
  target_link_libraries(fuzz_file_names PRIVATE igk_store)
  target_link_libraries(fuzz_group_state PRIVATE igk_coordinator)
  target_link_libraries(fuzz_commit_entries PRIVATE igk_backend_iggy)
  target_link_libraries(fuzz_console PRIVATE igk_console)
  target_link_libraries(fuzz_import_properties PRIVATE igk_import)
  target_link_libraries(fuzz_iggy_server PRIVATE igk_iggy_server)
  target_link_libraries(fuzz_journal PRIVATE igk_store)
  target_link_libraries(fuzz_offsets_table PRIVATE igk_backend_iggy)
  target_link_libraries(fuzz_log_labels PRIVATE igk_backend_iggy)
  target_link_libraries(fuzz_pem PRIVATE igk_net)
  target_link_libraries(fuzz_producer_states PRIVATE igk_backend_embedded)
  target_link_libraries(fuzz_scram PRIVATE igk_kafka)
  target_link_libraries(fuzz_command_line PRIVATE igk_app)
  target_link_libraries(fuzz_settings PRIVATE igk_app)
  target_link_libraries(fuzz_settings_table PRIVATE igk_backend_iggy)
endif()
if(NOT KGW_SUITES)
  return()
endif()

# suite(NAME [QUICK | LONG | APACHE] [ALONE | IDLE] TIMEOUT seconds [NEEDS fixture...] COMMAND ...)
# ALONE: no other test runs at the same time, because this one keeps both cores busy.
# IDLE: a check that only computes. One of them at a time gets the CPU time that the other tests leave. ./test gives ctest an odd number of
# places for that; an IDLE suite takes one, and every other test two.
function(suite name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "QUICK;MAIN;LONG;APACHE;ALONE;IDLE" "TIMEOUT" "NEEDS;COMMAND")
  list(POP_FRONT arg_COMMAND program)
  if(program MATCHES "/")
    cmake_path(ABSOLUTE_PATH program BASE_DIRECTORY ${CMAKE_SOURCE_DIR})
  endif()
  set(places PROCESSORS 2)
  if(arg_IDLE)
    list(PREPEND program nice -n 19)
    set(places PROCESSORS 1 RESOURCE_LOCK idle)
  endif()
  add_test(NAME ${name} COMMAND ${program} ${arg_COMMAND} WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
  if(arg_LONG)
    set(labels long)
  elseif(arg_APACHE)
    set(labels apache)
  elseif(arg_QUICK)
    set(labels "full;main;quick")
  elseif(arg_MAIN)
    set(labels "full;main")
  else()
    set(labels full)
  endif()
  # pytest and other runners succeed with skipped tests; here a skipped test is a failure.
  set_tests_properties(${name} PROPERTIES TIMEOUT ${arg_TIMEOUT} LABELS "${labels}" ${places}
    FAIL_REGULAR_EXPRESSION "[1-9][0-9]* skipped;[1-9][0-9]* xfailed;skip=[1-9];\\[  SKIPPED \\]")
  if(arg_ALONE)
    set_tests_properties(${name} PROPERTIES RUN_SERIAL ON)
  endif()
  if(arg_NEEDS)
    set_tests_properties(${name} PROPERTIES FIXTURES_REQUIRED "${arg_NEEDS}")
  endif()
endfunction()

# other_build(PRESET [QUICK] [targets...]): builds build/PRESET as a test of its own, which is the fixture build.PRESET.
function(other_build preset)
  cmake_parse_arguments(PARSE_ARGV 1 arg "QUICK" "" "")
  set(quick)
  if(arg_QUICK)
    set(quick QUICK)
  endif()
  suite(build.${preset} ${quick} TIMEOUT 900 COMMAND tools/build ${preset} ${arg_UNPARSED_ARGUMENTS})
  set_tests_properties(build.${preset} PROPERTIES FIXTURES_SETUP build.${preset} PROCESSORS 4)
endfunction()

# ---- checks ----

foreach(check layers names size words headers rules compatibility manual messages metrics)
  suite(check.${check} QUICK TIMEOUT 60 COMMAND tools/check_${check})
endforeach()
suite(check.format TIMEOUT 60 COMMAND tools/check_format)
suite(check.tools TIMEOUT 180 NEEDS setup.python COMMAND tests/pytest tools --ignore=tools/test_lint.py)
suite(check.ledger QUICK TIMEOUT 60 NEEDS setup.python COMMAND tests/pytest support/test_ledger.py)
suite(check.tools-lint TIMEOUT 900 NEEDS setup.peers COMMAND tests/pytest tools/test_lint.py)
suite(check.suites IDLE TIMEOUT 3000 NEEDS build.release setup.peers COMMAND tools/check_suites)
suite(check.lint IDLE TIMEOUT 3000 NEEDS setup.peers COMMAND tools/check_lint)
suite(check.cppcheck IDLE TIMEOUT 3000 COMMAND tools/check_cppcheck)

# ---- other builds ----

other_build(release)
file(GLOB sources CONFIGURE_DEPENDS tests/fuzz/fuzz_*.c)
list(TRANSFORM sources REPLACE ".*/(.*)\\.c" "\\1" OUTPUT_VARIABLE fuzz_targets)
other_build(clang ${fuzz_targets} iggy-gateway-kafka)
set(threaded net access store backend_embedded kafka) # modules whose data is shared between threads
list(TRANSFORM threaded APPEND _tests OUTPUT_VARIABLE targets)
other_build(tsan ${targets} iggy-gateway-kafka)

get_property(units GLOBAL PROPERTY KGW_UNITS)
foreach(unit ${units})
  suite(clang.${unit} LONG TIMEOUT 900 COMMAND sh -c "tools/build clang ${unit}_tests && build/clang/${unit}_tests")
endforeach()
suite(long.group-histories LONG TIMEOUT 1800 COMMAND env GROUP_HISTORIES=50000 build/dev/coordinator_tests random_histories)
suite(long.cluster-histories LONG TIMEOUT 3600 COMMAND env CLUSTER_HISTORIES=10000 build/dev/cluster_tests random_histories)
suite(long.cluster-mutants LONG TIMEOUT 1800 COMMAND tests/long/cluster_mutants.py)
foreach(unit ${threaded})
  set(filter)
  if(unit STREQUAL store)
    set(filter beside) # the word in the names of those tests that start threads; most of this module do not
  endif()
  suite(tsan.${unit} TIMEOUT 900 NEEDS build.tsan COMMAND env TSAN_OPTIONS=halt_on_error=1 build/tsan/${unit}_tests ${filter})
endforeach()

# ---- fuzzing: ./test replays the corpus, ./test --long searches with each target ----

foreach(name ${fuzz_targets})
  string(REPLACE fuzz_ "" short ${name})
  suite(fuzz.${short} TIMEOUT 180 NEEDS build.clang COMMAND tests/fuzz/run ${name})
  suite(long.fuzz.${short} LONG TIMEOUT 1500 COMMAND tests/fuzz/run ${name} 1000)
endforeach()

# ---- the whole server, with real programs ----

suite(setup.python QUICK TIMEOUT 300 COMMAND tests/peers/setup.sh python)
set_tests_properties(setup.python PROPERTIES FIXTURES_SETUP setup.python)
suite(setup.peers TIMEOUT 1500 NEEDS setup.python COMMAND tests/peers/setup.sh)
set_tests_properties(setup.peers PROPERTIES FIXTURES_SETUP setup.peers)

set(program_release ${CMAKE_SOURCE_DIR}/build/release/iggy-gateway-kafka)
set(program_asan ${CMAKE_BINARY_DIR}/iggy-gateway-kafka)
set(program_tsan ${CMAKE_SOURCE_DIR}/build/tsan/iggy-gateway-kafka)

# on_build(BUILD NAME ...): the test BUILD.NAME (release: NAME) with the program of this build; the other arguments are those of suite().
function(on_build build name)
  cmake_parse_arguments(PARSE_ARGV 2 arg "" "" "NEEDS;COMMAND")
  set(prefix)
  if(NOT build STREQUAL release)
    set(prefix ${build}.)
  endif()
  if(NOT build STREQUAL asan) # that is build/dev, which ctest itself runs from
    list(APPEND arg_NEEDS build.${build})
  endif()
  suite(${prefix}${name} ${arg_UNPARSED_ARGUMENTS} NEEDS ${arg_NEEDS}
    COMMAND env IGGY_KAFKA_BIN=${program_${build}} TSAN_OPTIONS=halt_on_error=1 ASAN_OPTIONS=quarantine_size_mb=16
      ${arg_COMMAND})
endfunction()

# pytest(BUILD NAME PATHS ...): the pytest files or folders PATHS (below tests/, separated by spaces) on one build
function(pytest build name paths)
  separate_arguments(paths UNIX_COMMAND "${paths}")
  on_build(${build} ${name} ${ARGN} COMMAND tests/pytest ${paths})
endfunction()

suite(check.settings QUICK TIMEOUT 60 COMMAND tools/check_settings)
suite(smoke TIMEOUT 180 NEEDS build.release COMMAND tests/server/smoke)
pytest(release console.page "console/test_page.py console/test_page_records.py" TIMEOUT 900 NEEDS setup.python)

# Nothing but the server and Python clients. Each group runs on the build that finds most with it, and --long runs all of them on all builds: malformed
# requests are for the address sanitizer, many clients at once for the thread sanitizer, and limits of memory for the release build, because
# sanitizers have memory of their own.
set(sanitizable "server --ignore=server/durability --ignore=server/test_offsets_expire.py")
set(hostile server/hostile)
pytest(asan server.basics "${sanitizable} --ignore=${hostile}" QUICK TIMEOUT 900 NEEDS setup.python)
pytest(asan server.malformed "${hostile}/test_malformed.py ${hostile}/test_iggy_malformed.py" TIMEOUT 600 NEEDS setup.python)
pytest(tsan server.many ${hostile}/test_iggy_many.py TIMEOUT 600 NEEDS setup.python)
pytest(release server.limits "${hostile}/test_slow.py ${hostile}/test_iggy_slow.py ${hostile}/test_iggy_large.py" TIMEOUT 600 NEEDS setup.python)
pytest(release server.offsets_expire server/test_offsets_expire.py TIMEOUT 300 NEEDS setup.python)
pytest(asan main-job clients/test_main_job.py MAIN TIMEOUT 600 NEEDS setup.python)
pytest(asan promises promises MAIN TIMEOUT 600 NEEDS setup.python)
pytest(release server.acls acls TIMEOUT 600 NEEDS setup.python)
pytest(asan long.acls acls LONG TIMEOUT 1800 NEEDS setup.python)
pytest(release server.durability server/durability TIMEOUT 600 NEEDS setup.python)
on_build(release server.power-cuts TIMEOUT 600 NEEDS setup.peers COMMAND env POWER_SECONDS=10 POWER_CUTS=3 tests/pytest long/test_power_cuts.py)
pytest(release server.compaction-steps long/test_compaction_steps.py TIMEOUT 600 NEEDS setup.python)
pytest(release long.server-marked "server -m long" LONG ALONE TIMEOUT 1800 NEEDS setup.python)
foreach(build release asan tsan)
  pytest(${build} long.server "${sanitizable}" LONG TIMEOUT 3600 NEEDS setup.python)
endforeach()
foreach(build asan tsan)
  on_build(${build} server.sanitized ALONE TIMEOUT 300 NEEDS setup.python COMMAND tests/server/sanitized/run ${program_${build}})
endforeach()

# The embedded log after errors. --long has real file systems on loop devices, which need root.
pytest(release errors.log "errors --ignore=errors/test_deliveries.py" TIMEOUT 900 NEEDS setup.python)
pytest(release errors.deliveries errors/test_deliveries.py TIMEOUT 900 NEEDS setup.peers)
pytest(release long.errors "errors -m long" LONG TIMEOUT 3600 NEEDS setup.python)

# Drawn workloads and faults, compared with a model.
pytest(release campaign campaign TIMEOUT 900 NEEDS setup.python)
pytest(release long.campaign "campaign -s -m long -k hour" LONG TIMEOUT 4800 NEEDS setup.python)
suite(long.campaign-mutants LONG TIMEOUT 3600 NEEDS build.release setup.python COMMAND tests/campaign/mutants.py)
pytest(release long.campaign-real "campaign -s -m long -k real" LONG TIMEOUT 2400 NEEDS setup.python)

# cmake --install, the files in contrib, and the Debian package.
pytest(release packages.install "packages/test_install.py packages/test_alerts.py packages/test_kubernetes.py" TIMEOUT 600 NEEDS setup.peers)
pytest(release long.install "packages/test_install.py -m long" LONG TIMEOUT 1800 NEEDS setup.peers)
pytest(release apache.kubernetes "packages/test_kubernetes.py -m apache" APACHE TIMEOUT 600 NEEDS setup.peers)
pytest(release long.debian "packages/test_debian.py -m long" LONG TIMEOUT 3600 NEEDS setup.peers)

# The command line, and the commands for users.
pytest(release commands.users "commands/test_help.py commands/test_users.py" TIMEOUT 600 NEEDS setup.peers)
pytest(asan long.commands "commands/test_help.py commands/test_users.py" LONG TIMEOUT 900 NEEDS setup.peers)
pytest(release long.commands-users "commands/test_users.py -m long" LONG TIMEOUT 900 NEEDS setup.peers)
pytest(release apache.users "commands/test_users.py -m apache" APACHE TIMEOUT 600 NEEDS setup.peers)

# Settings and defaults of topics, on both backends.
pytest(asan settings settings TIMEOUT 600 NEEDS setup.peers)
on_build(release long.settings LONG TIMEOUT 3600 NEEDS setup.peers COMMAND env SETTINGS_STEPS=1000 tests/pytest settings -m "not apache")
pytest(release apache.settings "settings -m apache" APACHE TIMEOUT 600 NEEDS setup.peers)

# The logic and the programs of the benchmark, without any measurement.
pytest(release bench.compare bench TIMEOUT 300 NEEDS setup.python)

# The Python package.
pytest(release packages.fixture packages/test_fixture.py TIMEOUT 600 NEEDS setup.python)
suite(long.wheel LONG TIMEOUT 3600 NEEDS setup.python COMMAND tests/pytest packages/test_wheel.py -m long)

# The recipes for tests in other languages, the archives, other compilers and other processors.
pytest(release packages.recipes packages/test_recipes.py TIMEOUT 900 NEEDS setup.peers)
suite(long.archive LONG TIMEOUT 3600 NEEDS setup.python COMMAND tests/pytest packages/test_archive.py -m long)
suite(long.old-tools LONG TIMEOUT 1800 NEEDS setup.python COMMAND tests/pytest packages/test_old_tools.py -m long)
suite(long.arm64 LONG TIMEOUT 3600
      COMMAND sh -c "tools/setup arm64 && tools/build arm64 && ctest --test-dir build/arm64 --output-on-failure --no-tests=error")

# The commands backup and verify.
pytest(asan commands.backup commands/test_backup.py TIMEOUT 600 NEEDS setup.peers)
pytest(release commands.backup-load "commands/test_backup_load.py commands/test_verify.py" TIMEOUT 600 NEEDS setup.peers)
pytest(release long.backup "commands/test_backup.py -m long" LONG ALONE TIMEOUT 1800 NEEDS setup.peers)
on_build(asan long.backup-load LONG TIMEOUT 3600 NEEDS setup.peers
         COMMAND env BACKUP_ROUNDS=40 VERIFY_FLIPS=200 tests/pytest commands/test_backup_load.py commands/test_verify.py)

# The command import, with Apache Kafka as the other side.
pytest(asan migration migration TIMEOUT 900 NEEDS setup.peers)
pytest(release long.migration "migration -m long" LONG TIMEOUT 3600 NEEDS setup.peers)
pytest(release apache.migration "migration -m apache" APACHE TIMEOUT 1200 NEEDS setup.peers)

# Kafka clients.
pytest(release documents clients/test_documents.py TIMEOUT 600 NEEDS setup.peers)
# test_restart.py starts some 60 clients at once. On a slow machine their sessions end while they wait for a core, so it is marked long until it needs
# fewer. clients.embedded has groups of every client too, without a restart.
pytest(release clients.groups clients/groups ALONE TIMEOUT 900 NEEDS setup.peers)
pytest(release clients.tls "clients/tls --ignore=clients/tls/test_bridge.py" TIMEOUT 900 NEEDS setup.peers)
pytest(release clients.tls-bridge clients/tls/test_bridge.py TIMEOUT 900 NEEDS setup.peers)
pytest(release clients.acls clients/test_acls.py TIMEOUT 600 NEEDS setup.peers)
pytest(release clients.tools clients/tools TIMEOUT 900 NEEDS setup.peers)
pytest(release long.tools "clients/tools -m long" LONG TIMEOUT 1800 NEEDS setup.peers)
pytest(tsan clients.tools clients/tools/test_state.py TIMEOUT 600 NEEDS setup.peers)
pytest(asan console.api "console/test_api.py console/test_api_rights.py" TIMEOUT 600 NEEDS setup.peers)
pytest(tsan console.faults console/test_api_faults.py TIMEOUT 600 NEEDS setup.peers)
pytest(asan long.console-faults "console/test_api_faults.py -m long" LONG TIMEOUT 600 NEEDS setup.peers)
pytest(release apache.console "console/test_api.py -m apache" APACHE TIMEOUT 600 NEEDS setup.peers)
pytest(release clients.logins clients/logins TIMEOUT 900 NEEDS setup.peers)
pytest(release long.logins "clients/logins -m long" LONG TIMEOUT 1800 NEEDS setup.peers)
pytest(release clients.members clients/test_members.py TIMEOUT 900 NEEDS setup.peers)
pytest(release clients.backlog clients/test_backlog.py TIMEOUT 900 NEEDS setup.peers)
pytest(asan clients.consumers clients/test_consumers.py TIMEOUT 600 NEEDS setup.peers)
pytest(release apache.consumers "clients/test_consumers.py -m apache" APACHE TIMEOUT 600 NEEDS setup.peers)
pytest(release clients.streams clients/streams TIMEOUT 900 NEEDS setup.peers)
pytest(release clients.connect clients/connect TIMEOUT 900 NEEDS setup.peers)
pytest(release compaction.clients compaction/test_same_state.py TIMEOUT 600 NEEDS setup.peers)
pytest(release long.compaction-clients "compaction/test_same_state.py -m long" LONG TIMEOUT 1800 NEEDS setup.peers)
# Tests marked `long` measure speed, or repeat another test where a difference is unlikely: with more data, an older version of a library, or the other
# kind of storage.
foreach(name groups streams connect)
  pytest(release long.${name} "clients/${name} -m long" LONG ALONE TIMEOUT 1800 NEEDS setup.peers)
endforeach()
foreach(name members backlog)
  pytest(release long.${name} "clients/test_${name}.py -m long" LONG ALONE TIMEOUT 1800 NEEDS setup.peers)
endforeach()
foreach(name kgo librdkafka librdkafka-admin)
  suite(clients.suite-${name} TIMEOUT 900 NEEDS build.release setup.peers COMMAND tests/clients/suites/run ${name})
endforeach()
# All clients must see what was recorded on Apache Kafka. On the bridge, ./test leaves out how members share partitions: the same code does that on every
# backend, and clients.groups tries it on the bridge too.
suite(clients.kafka LONG TIMEOUT 1200 NEEDS setup.peers COMMAND tests/clients/matrix/compare --on kafka)
suite(clients.embedded TIMEOUT 1200 NEEDS build.release setup.peers COMMAND tests/clients/matrix/compare)
foreach(server bridge-0.11 gateways-cluster)
  suite(clients.${server} TIMEOUT 1200 NEEDS build.release setup.peers COMMAND tests/clients/matrix/compare --on ${server})
endforeach()
foreach(server bridge-0.11 bridge-cluster gateways-cluster)
  suite(long.clients.${server} LONG TIMEOUT 1200 NEEDS build.release setup.peers COMMAND tests/clients/matrix/compare --on ${server} --all)
endforeach()
suite(clients.old TIMEOUT 1200 NEEDS build.release setup.peers COMMAND tests/clients/matrix/compare --old)
foreach(server kafka bridge-0.11 bridge-0.12 gateways-cluster)
  suite(long.clients.old.${server} LONG TIMEOUT 1200 NEEDS build.release setup.peers COMMAND tests/clients/matrix/compare --on ${server} --old --all)
endforeach()
pytest(asan cluster.brokers "cluster/test_brokers.py cluster/test_leaders.py" TIMEOUT 600 NEEDS setup.peers)
pytest(asan cluster.epochs cluster/test_epochs.py TIMEOUT 600 NEEDS setup.peers)
pytest(release cluster.following cluster/test_following.py TIMEOUT 900 NEEDS setup.peers)
pytest(release long.cluster-following "cluster/test_following.py -m long" LONG TIMEOUT 900 NEEDS setup.peers)
pytest(release apache.cluster-following "cluster/test_following.py -m apache" APACHE ALONE TIMEOUT 900 NEEDS setup.peers)
pytest(release long.cluster-leaders "cluster/test_leaders.py -m long" LONG ALONE TIMEOUT 1800 NEEDS setup.peers)

suite(long.clients.bridge-0.12 LONG TIMEOUT 1200 NEEDS build.release setup.peers COMMAND tests/clients/matrix/compare --on bridge-0.12 --all)
suite(long.clients.bridge-0.12.2 LONG TIMEOUT 1200 NEEDS build.release setup.peers COMMAND tests/clients/matrix/compare --on bridge-0.12.2)

# Iggy clients, alone and beside Kafka clients. ./test runs them on the address sanitizer's build; the unit tests and server.many cover races.
pytest(asan iggy iggy TIMEOUT 900 NEEDS setup.peers)
foreach(build release tsan)
  pytest(${build} long.iggy iggy LONG TIMEOUT 1800 NEEDS setup.peers)
endforeach()

# The gateway in front of an Iggy server, with faults between the two. --long has faults for longer, and on the release build too.
foreach(version 0.11 0.12)
  pytest(asan bridge-${version} "bridge -k ${version}" TIMEOUT 900 NEEDS setup.peers)
endforeach()
pytest(asan bridge.rest "bridge -k 'not 0.11 and not 0.12'" TIMEOUT 900 NEEDS setup.peers)
foreach(build release asan)
  on_build(${build} long.bridge LONG TIMEOUT 3600 NEEDS setup.peers COMMAND env FAULTS_SECONDS=30 tests/pytest bridge)
endforeach()
foreach(build release tsan)
  pytest(${build} long.bridge-shared "bridge/test_shared_records.py -m long" LONG TIMEOUT 1800 NEEDS setup.peers)
endforeach()
pytest(release long.bridge-slow "bridge/test_slow_consumers.py -m long" LONG TIMEOUT 600 NEEDS setup.peers)
pytest(release long.bridge-released "bridge/test_released.py -m long" LONG TIMEOUT 1800 NEEDS setup.peers)

# Committed offsets with CLUSTER=on.
foreach(name offsets switching)
  pytest(asan cluster.${name} cluster/test_${name}.py TIMEOUT 600 NEEDS setup.peers)
  pytest(release apache.${name} "cluster/test_${name}.py -m apache" APACHE TIMEOUT 600 NEEDS setup.peers)
endforeach()
pytest(asan cluster.slot-room "cluster/test_slot_room.py -k 'not 1000_members'" TIMEOUT 600 NEEDS setup.peers)
pytest(release cluster.large-group "cluster/test_slot_room.py -k 1000_members" TIMEOUT 600 NEEDS setup.peers)
pytest(asan long.cluster.switching "cluster/test_switching.py -m long" LONG TIMEOUT 600 NEEDS setup.peers)

# CLUSTER=on: the start of a gateway, and takeovers.
foreach(name start takeover)
  pytest(release cluster.${name} cluster/test_${name}.py TIMEOUT 900 NEEDS setup.peers)
  pytest(release apache.cluster.${name} "cluster/test_${name}.py -m apache" APACHE TIMEOUT 1200 NEEDS setup.peers)
  foreach(build asan tsan)
    pytest(${build} long.cluster.${name} "cluster/test_${name}.py -m 'not apache'" LONG TIMEOUT 1800 NEEDS setup.peers)
  endforeach()
endforeach()

# The topics of offsets and of settings stay small.
pytest(release cluster.table-sizes cluster/test_table_sizes.py TIMEOUT 600 NEEDS setup.peers)
pytest(release long.table-sizes "cluster/test_table_sizes.py -s -m long" LONG TIMEOUT 5400 NEEDS setup.peers)
pytest(release apache.table-sizes "cluster/test_table_sizes.py -m apache" APACHE TIMEOUT 1200 NEEDS setup.peers)
suite(long.table-histories LONG TIMEOUT 1800 COMMAND env TABLE_HISTORIES=200 build/dev/backend_iggy_tests table_histories)

# A rolling upgrade from the last release, which these suites build from the git history.
pytest(release long.cluster-upgrade "cluster/test_upgrade.py -m long" LONG TIMEOUT 4800 NEEDS setup.peers)
pytest(release apache.cluster-upgrade "cluster/test_upgrade.py -m apache" APACHE ALONE TIMEOUT 3600 NEEDS setup.peers)

# The stand-in for a cluster of Iggy 0.10: its own rules, and the gateway in front of it.
pytest(release standin.rules "standin/test_rules.py standin/test_fairness.py" TIMEOUT 600 NEEDS setup.peers)
foreach(name deletions gateway outages load producers reads)
  pytest(asan standin.${name} standin/test_${name}.py TIMEOUT 900 NEEDS setup.peers)
endforeach()
foreach(build release tsan)
  pytest(${build} long.standin "standin -m long" LONG TIMEOUT 3600 NEEDS setup.peers)
endforeach()

# Several gateways under random faults. The release build, because the checks include its memory.
pytest(release cluster.faults "cluster/faults -s" TIMEOUT 900 NEEDS setup.peers)
pytest(release long.cluster-faults "cluster/faults -s -m long -k hour" LONG TIMEOUT 4800 NEEDS setup.peers)
pytest(release long.cluster-fencing "cluster/faults -s -m long -k fencing" LONG TIMEOUT 2400 NEEDS setup.peers)
pytest(release apache.cluster-faults "cluster/faults -s -m apache" APACHE TIMEOUT 2400 NEEDS setup.peers)

# ./test --apache only. Fault scenarios wait most of the time, so each is a suite, and several run at once.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS tests/apache/test_scenarios.py)
file(STRINGS tests/apache/test_scenarios.py scenarios REGEX "^def test_")
list(TRANSFORM scenarios REPLACE "^def test_([a-z_]+).*" "\\1")
foreach(scenario ${scenarios})
  string(REPLACE _ - name ${scenario})
  pytest(release apache.faults.${name} "apache/test_scenarios.py::test_${scenario} -m apache -s" APACHE TIMEOUT 600 NEEDS setup.peers)
endforeach()
pytest(release apache.crowd "apache/test_crowd.py -m apache -s" APACHE ALONE TIMEOUT 1200 NEEDS setup.peers)
pytest(release apache.ends "apache/test_ends.py -m apache" APACHE TIMEOUT 600 NEEDS setup.peers)
pytest(release apache.main-job "apache/test_main_job.py -m apache" APACHE TIMEOUT 900 NEEDS setup.peers)
pytest(release apache.compose "apache/test_compose.py -m apache" APACHE TIMEOUT 600 NEEDS setup.peers)
pytest(release apache.storage "apache/test_storage.py -m apache" APACHE TIMEOUT 900 NEEDS setup.peers)
pytest(asan apache.bridge "bridge -m apache" APACHE TIMEOUT 2400 NEEDS setup.peers)
foreach(kind apache apache-cluster)
  string(REPLACE apache apache.clients name ${kind})
  on_build(release ${name} APACHE ALONE TIMEOUT 1200 NEEDS setup.peers COMMAND tests/clients/matrix/compare --on bridge-${kind})
endforeach()

# ./test --long only. tests/long/README.md has the variables that set the length of each test.
pytest(release long.power-cuts long/test_power_cuts.py LONG TIMEOUT 4800 NEEDS setup.peers)
pytest(release long.compaction-steps "long/test_compaction_steps.py -m long" LONG TIMEOUT 1800 NEEDS setup.python)
pytest(release long.compaction-load long/test_compaction_load.py LONG TIMEOUT 1800 NEEDS setup.peers)
foreach(build asan tsan)
  pytest(${build} long.churn long/test_churn.py LONG TIMEOUT 1800 NEEDS setup.python)
endforeach()
pytest(release long.soak long/test_soak.py LONG ALONE TIMEOUT 3600 NEEDS setup.peers)

# ./run and ./test in a new Debian 12 with nothing installed but git
suite(long.clean-debian LONG ALONE TIMEOUT 7200 COMMAND tools/clean_debian)
