# The Debian package, which tools/make_deb builds: the installed files, and those of packaging/debian.
set(debian ${CMAKE_SOURCE_DIR}/packaging/debian)

set(CPACK_GENERATOR DEB)
set(CPACK_VERBATIM_VARIABLES ON)
set(CPACK_PACKAGE_DIRECTORY ${CMAKE_BINARY_DIR})
set(CPACK_PACKAGE_CONTACT "iggy-gateway-kafka maintainers")
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "Kafka server with its own log, or in front of Apache Iggy")
set(CPACK_PACKAGE_DESCRIPTION "Serves Kafka's producers, consumer groups and tools from one program.
Records are stored in an embedded log or on an Apache Iggy server.
Commands manage topics, groups, settings and ACLs, and write and read records.
The command import copies topics and groups from another Kafka server.
The systemd service listens only on the loopback interface by default.")
set(CPACK_PRE_BUILD_SCRIPTS ${debian}/stage.cmake)

set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_COMPRESSION_TYPE xz)
set(CPACK_DEBIAN_PACKAGE_SECTION net)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_PACKAGE_DEPENDS "adduser, libcurl4, libjose0") # src/oauth/libraries.h
set(CPACK_DEBIAN_PACKAGE_RECOMMENDS ca-certificates)
set(CPACK_DEBIAN_PACKAGE_SUGGESTS "kcat, python3, python3-confluent-kafka") # Python for iggy-gateway-kafka-check
set(CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA ${debian}/conffiles ${debian}/postinst ${debian}/prerm ${debian}/postrm)
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)
include(CPack)
