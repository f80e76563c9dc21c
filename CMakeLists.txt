cmake_minimum_required(VERSION 4.4)
project(iggy-gateway-kafka VERSION 0.8.0 LANGUAGES C CXX)

set(oldest_GNU 16)
set(oldest_Clang 22)
foreach(language C CXX)
  set(compiler ${CMAKE_${language}_COMPILER_ID})
  if(CMAKE_${language}_COMPILER_VERSION VERSION_LESS "${oldest_${compiler}}")
    message(FATAL_ERROR "The build needs GCC ${oldest_GNU} or Clang ${oldest_Clang}, and ${CMAKE_${language}_COMPILER} is "
      "${CMAKE_${language}_COMPILER_VERSION}. The variables CC and CXX choose the compilers of a new build folder.")
  endif()
endforeach()

set(CMAKE_C_STANDARD 23)
set(CMAKE_C_EXTENSIONS ON)
set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(CMAKE_POSITION_INDEPENDENT_CODE ON)

option(KGW_WERROR "Warnings are errors" OFF)
option(KGW_FUZZ "Build the libFuzzer targets (clang)" OFF)
option(KGW_TESTS "Build the unit tests" ON)
set(KGW_SANITIZE "" CACHE STRING "Sanitizers, as for -fsanitize=")

find_package(PkgConfig REQUIRED)
find_package(Threads REQUIRED)
foreach(lib libuv openssl zlib libdeflate liblz4 libzstd libxxhash sqlite3 jansson libargon2 libmicrohttpd)
  pkg_check_modules(${lib} REQUIRED IMPORTED_TARGET ${lib})
endforeach()
find_library(SNAPPY_LIB snappy REQUIRED)
pkg_check_modules(oauth_headers REQUIRED jose libcurl) # not linked: src/oauth/libraries.h

# Without a limit, pkgconf 1.8 (Debian 13) follows every path through re2's Abseil libraries, for a minute.
set(ENV{PKG_CONFIG_MAXIMUM_TRAVERSE_DEPTH} 4)
pkg_check_modules(re2 REQUIRED IMPORTED_TARGET re2)
unset(ENV{PKG_CONFIG_MAXIMUM_TRAVERSE_DEPTH})

# RE2's shared library has another package name in each release of Debian, so a package that needs it installs on
# only one. Later versions of RE2 need Abseil, which has the same problem, so they stay shared.
find_library(RE2_ARCHIVE libre2.a HINTS ${re2_LIBDIR} NO_DEFAULT_PATH)
if(RE2_ARCHIVE AND NOT re2_STATIC_LIBRARIES MATCHES "absl")
  set_target_properties(PkgConfig::re2 PROPERTIES INTERFACE_LINK_LIBRARIES ${RE2_ARCHIVE})
endif()

# These have no file for pkg-config on some systems.
foreach(header snappy-c.h uthash.h toml++/toml.h)
  string(MAKE_C_IDENTIFIER "INCLUDE_${header}" folder)
  find_path(${folder} ${header} REQUIRED)
  include_directories(SYSTEM ${${folder}})
endforeach()
if(KGW_TESTS)
  pkg_check_modules(test_libraries REQUIRED cmocka rdkafka) # only a build without tests can leave import out
endif()

# The check links, because a cross compiler can see the header of another processor's library.
include(CheckSymbolExists)
set(CMAKE_REQUIRED_LIBRARIES PkgConfig::libxxhash)
check_symbol_exists(XXH3_64bits_dispatch xxh_x86dispatch.h HAVE_XXH_DISPATCH)
unset(CMAKE_REQUIRED_LIBRARIES)
if(HAVE_XXH_DISPATCH)
  add_compile_definitions(HAVE_XXH_DISPATCH)
endif()

add_compile_definitions(_GNU_SOURCE KGW_VERSION="${PROJECT_VERSION}")
add_compile_options(-Wall -Wextra -Wshadow -Wformat=2 -Wimplicit-fallthrough -fno-common
  -fstack-protector-strong "-ffile-prefix-map=${CMAKE_SOURCE_DIR}=."
  $<$<COMPILE_LANGUAGE:C>:-Wconversion> $<$<COMPILE_LANGUAGE:C>:-Wstrict-prototypes>
  $<$<COMPILE_LANGUAGE:C>:-Wvla> $<$<COMPILE_LANGUAGE:C>:-Wmissing-prototypes>)
if(KGW_WERROR)
  add_compile_options(-Werror)
endif()
if(KGW_TESTS) # by default a warning stops no build, because each new compiler has new ones; ./test --all fails for it
  foreach(language C CXX)
    list(PREPEND CMAKE_${language}_COMPILER_LAUNCHER sh ${CMAKE_SOURCE_DIR}/cmake/record_warnings.sh)
  endforeach()
endif()
if(KGW_SANITIZE)
  set(CMAKE_REQUIRED_FLAGS -fsanitize=${KGW_SANITIZE})
  check_symbol_exists(exit stdlib.h HAVE_SANITIZERS)
  unset(CMAKE_REQUIRED_FLAGS)
  if(NOT HAVE_SANITIZERS)
    unset(HAVE_SANITIZERS CACHE) # the next run checks again
    message(FATAL_ERROR "The compiler cannot link with -fsanitize=${KGW_SANITIZE}: its libraries are missing.")
  endif()

  add_compile_options(-fsanitize=${KGW_SANITIZE} -fno-omit-frame-pointer -fno-sanitize-recover=all)
  add_link_options(-fsanitize=${KGW_SANITIZE})
endif()
if(KGW_SANITIZE MATCHES address) # the loader would relocate 350,000 of the sanitizers' pointers at each start
  add_link_options(-no-pie)
endif()
if(KGW_FUZZ)
  add_compile_options(-fsanitize=fuzzer-no-link)
endif()
if(CMAKE_BUILD_TYPE STREQUAL "Release")
  include(cmake/release.cmake)
endif()

enable_testing()

# module(folder deps...): src/<folder>/*.c is one static library; its *_test.c files are one test binary.
function(module folder)
  string(REPLACE "/" "_" name ${folder})
  file(GLOB sources CONFIGURE_DEPENDS src/${folder}/*.c src/${folder}/*.cc src/${folder}/*/*.c src/${folder}/*/*/*.c)
  set(tests ${sources})
  list(FILTER tests INCLUDE REGEX "_test\\.c$")
  list(FILTER sources EXCLUDE REGEX "_test\\.c$|/main\\.c$|/test_main\\.c$")
  if(NOT sources)
    return()
  endif()
  add_library(igk_${name} STATIC ${sources})
  target_include_directories(igk_${name} PUBLIC src)
  target_link_libraries(igk_${name} PUBLIC ${ARGN} Threads::Threads)
  if(KGW_TESTS AND tests)
    add_executable(${name}_tests ${tests} src/testing/test_main.c)
    target_link_libraries(${name}_tests PRIVATE igk_${name} igk_base cmocka PkgConfig::jansson PkgConfig::zlib)
    target_compile_definitions(${name}_tests PRIVATE TESTS_DIR="${CMAKE_SOURCE_DIR}/tests")
    if(KGW_SANITIZE MATCHES address AND NOT KGW_FUZZ) # halves the time to compile; the preset clang has both sanitizers
      target_compile_options(${name}_tests PRIVATE -O0 -fno-sanitize=undefined)
    endif()
    add_test(NAME unit.${name} COMMAND ${name}_tests)
    set_tests_properties(unit.${name} PROPERTIES TIMEOUT 600)
    if(CMAKE_CROSSCOMPILING) # an emulator is several times slower
      set_tests_properties(unit.${name} PROPERTIES TIMEOUT 3000)
    endif()
  endif()
endfunction()

module(base PkgConfig::libxxhash PkgConfig::openssl)
module(coordinator igk_base)
module(cluster igk_base)
module(wire igk_base PkgConfig::libdeflate PkgConfig::liblz4 PkgConfig::libzstd ${SNAPPY_LIB})
module(iggy igk_base PkgConfig::libxxhash)
module(mapping igk_iggy igk_wire PkgConfig::libxxhash)
module(net igk_base PkgConfig::libuv PkgConfig::openssl)
module(http igk_net PkgConfig::libmicrohttpd)
module(oauth igk_net PkgConfig::jansson PkgConfig::openssl ${CMAKE_DL_LIBS})
target_include_directories(igk_oauth SYSTEM PUBLIC ${oauth_headers_INCLUDE_DIRS})
module(iggy_client igk_iggy igk_net PkgConfig::openssl)
module(store igk_base PkgConfig::sqlite3 PkgConfig::libxxhash)
module(users igk_store igk_iggy PkgConfig::libargon2 PkgConfig::openssl)
module(access igk_users igk_iggy_client igk_mapping igk_net PkgConfig::libxxhash)
add_library(igk_backend STATIC src/backend/sequence_gaps.c src/backend/stream_report.c src/backend/topic_settings.c)
target_link_libraries(igk_backend PUBLIC igk_wire PkgConfig::libxxhash)
# backend.h has struct members without a name, as the Linux kernel has
target_compile_options(igk_backend PUBLIC $<$<COMPILE_LANGUAGE:C>:-fms-extensions>
  $<$<COMPILE_LANG_AND_ID:C,Clang>:-Wno-microsoft-anon-tag>)
module(backend/stub igk_backend igk_net)
module(backend/embedded igk_backend igk_access igk_store igk_mapping igk_wire igk_net)
module(backend/iggy igk_backend igk_access igk_cluster igk_iggy_client igk_mapping igk_wire igk_net)
module(kafka igk_oauth igk_backend igk_access igk_coordinator igk_wire igk_net PkgConfig::libxxhash PkgConfig::openssl PkgConfig::re2)
module(iggy_server igk_access igk_backend_embedded igk_users igk_store igk_iggy igk_net)
include(cmake/console_page.cmake)
module(console igk_console_page igk_http igk_kafka igk_mapping PkgConfig::jansson)
module(properties igk_backend)
module(config igk_properties igk_kafka igk_backend_embedded igk_backend_iggy)
module(app igk_config igk_console igk_access igk_http igk_kafka igk_iggy_server igk_users igk_backend_embedded igk_backend_iggy igk_backend_stub igk_net)
if(KGW_TESTS)
  target_link_libraries(config_tests PRIVATE igk_app) # they check what --help and --check-config print
endif()

add_custom_target(commit BYPRODUCTS commit.c VERBATIM
  COMMAND ${CMAKE_COMMAND} -DOUTPUT=commit.c -P ${CMAKE_SOURCE_DIR}/cmake/commit.cmake)
add_executable(iggy-gateway-kafka src/app/main.c ${CMAKE_BINARY_DIR}/commit.c)
target_link_libraries(iggy-gateway-kafka PRIVATE igk_app)

# The commands that are Kafka clients are a second program, so that the server does not link librdkafka.
pkg_check_modules(rdkafka IMPORTED_TARGET rdkafka>=2.0)
if(rdkafka_FOUND)
  module(cli igk_properties PkgConfig::rdkafka PkgConfig::jansson PkgConfig::sqlite3 PkgConfig::libxxhash)
  add_executable(iggy-gateway-kafka-import src/cli/main.c)
  target_link_libraries(iggy-gateway-kafka-import PRIVATE igk_cli)
  add_dependencies(iggy-gateway-kafka iggy-gateway-kafka-import)
  target_link_libraries(igk_cli PUBLIC igk_users ${CMAKE_DL_LIBS}) # users/acl.h, and dlsym
else()
  message(WARNING "The commands import, topics and the other Kafka clients are left out: they need librdkafka 2.0 or newer, with its headers. "
    "After its installation, run: cmake ${CMAKE_BINARY_DIR}")
endif()

include(cmake/install.cmake)
include(cmake/debian.cmake)

add_executable(bench-members bench/members.c) # the load of tests/clients/test_members.py
target_link_libraries(bench-members PRIVATE igk_wire PkgConfig::libuv)

if(KGW_FUZZ OR KGW_SANITIZE MATCHES address OR CMAKE_C_FLAGS_DEBUG MATCHES --coverage)
  include(tests/fuzz/targets.cmake)
endif()
