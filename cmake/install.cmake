# What cmake --install copies. The component "program" is the program alone.
include(GNUInstallDirs)

install(TARGETS iggy-gateway-kafka COMPONENT program)

# The program's help comes from config.def and the table of commands, and these two files from the help.
set(packaging ${CMAKE_SOURCE_DIR}/packaging)
add_custom_command(OUTPUT iggy-gateway-kafka.1 config.toml VERBATIM
  COMMAND env PROGRAM=$<TARGET_FILE:iggy-gateway-kafka> awk -f ${packaging}/manual.awk > iggy-gateway-kafka.1
  COMMAND iggy-gateway-kafka --help | awk -f ${packaging}/config.awk > config.toml
  DEPENDS iggy-gateway-kafka ${packaging}/manual.awk ${packaging}/config.awk)
add_custom_target(manual ALL DEPENDS iggy-gateway-kafka.1 config.toml)

install(FILES ${CMAKE_BINARY_DIR}/iggy-gateway-kafka.1 DESTINATION ${CMAKE_INSTALL_MANDIR}/man1 COMPONENT manual)
install(FILES ${CMAKE_BINARY_DIR}/config.toml contrib/alerts.yaml contrib/kubernetes.yaml
  DESTINATION ${CMAKE_INSTALL_DOCDIR}/examples COMPONENT manual)
