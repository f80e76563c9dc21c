# What cmake --install copies. The component "program" is the program alone.
include(GNUInstallDirs)

install(TARGETS iggy-gateway-kafka COMPONENT program)
