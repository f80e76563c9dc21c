# What cmake --install copies. The component "program" has only the programs, and "pages" the Markdown manual.
include(GNUInstallDirs)

install(TARGETS iggy-gateway-kafka COMPONENT program)

# The program's help comes from config.def and the table of commands, and these files from the help.
set(packaging ${CMAKE_SOURCE_DIR}/packaging)
set(from_help env PROGRAM=$<TARGET_FILE:iggy-gateway-kafka> awk -f ${packaging}/help.awk)
add_custom_command(OUTPUT iggy-gateway-kafka.1 config.toml completion.bash VERBATIM
  COMMAND ${from_help} -f ${packaging}/manual.awk > iggy-gateway-kafka.1
  COMMAND ${from_help} -f ${packaging}/completion.awk ${packaging}/completion.bash > completion.bash
  COMMAND iggy-gateway-kafka --help | awk -f ${packaging}/config.awk > config.toml
  DEPENDS iggy-gateway-kafka ${packaging}/help.awk ${packaging}/manual.awk ${packaging}/config.awk
    ${packaging}/completion.awk ${packaging}/completion.bash)
if(NOT CMAKE_CROSSCOMPILING)
  add_custom_target(manual ALL DEPENDS iggy-gateway-kafka.1 config.toml completion.bash)
  install(FILES ${CMAKE_BINARY_DIR}/completion.bash DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions
    RENAME iggy-gateway-kafka COMPONENT manual)
  install(FILES ${CMAKE_BINARY_DIR}/iggy-gateway-kafka.1 DESTINATION ${CMAKE_INSTALL_MANDIR}/man1 COMPONENT manual)
  install(FILES ${CMAKE_BINARY_DIR}/config.toml ${packaging}/service.toml
    contrib/alerts.yaml contrib/dashboard.json contrib/kubernetes.yaml
    DESTINATION ${CMAKE_INSTALL_DOCDIR}/examples COMPONENT manual)
endif()

# The pages keep their places, so that their links to each other work.
install(FILES README.md CHANGELOG.md SECURITY.md DESTINATION ${CMAKE_INSTALL_DOCDIR} COMPONENT pages)
install(DIRECTORY docs contrib DESTINATION ${CMAKE_INSTALL_DOCDIR} COMPONENT pages)
install(FILES bench/README.md DESTINATION ${CMAKE_INSTALL_DOCDIR}/bench COMPONENT pages)
install(FILES bench/compare/README.md DESTINATION ${CMAKE_INSTALL_DOCDIR}/bench/compare COMPONENT pages)
install(CODE "set(manual_dir \"${CMAKE_INSTALL_DOCDIR}\")" COMPONENT pages)
install(SCRIPT cmake/source_links.cmake COMPONENT pages)

# This script has its own component, because the wheel has it as a module.
install(PROGRAMS ${packaging}/python/iggy_gateway_kafka/check.py TYPE BIN RENAME iggy-gateway-kafka-check COMPONENT check)
install(FILES ${packaging}/iggy-gateway-kafka-check.1 DESTINATION ${CMAKE_INSTALL_MANDIR}/man1 COMPONENT manual)

# The server starts this program from its own folder. The two share one manual page.
if(TARGET iggy-gateway-kafka-import)
  install(TARGETS iggy-gateway-kafka-import COMPONENT program)
  install(FILES ${packaging}/iggy-gateway-kafka-import.1 DESTINATION ${CMAKE_INSTALL_MANDIR}/man1 COMPONENT manual)
endif()
