# cpack runs this script between installing and packing. It adds the files that only the Debian package has.
set(name iggy-gateway-kafka)
set(here ${CMAKE_CURRENT_LIST_DIR})
set(root ${CPACK_TEMPORARY_DIRECTORY})
set(doc ${root}/usr/share/doc/${name})

configure_file(${doc}/examples/service.toml ${root}/etc/${name}/config.toml COPYONLY)

file(COPY ${here}/${name}.service DESTINATION ${root}/lib/systemd/system)
file(COPY ${here}/copyright DESTINATION ${doc})
configure_file(${here}/../../CHANGELOG.md ${doc}/changelog COPYONLY)
configure_file(${here}/lintian-overrides ${root}/usr/share/lintian/overrides/${name} COPYONLY)

foreach(library libre2 libtomlplusplus uthash) # the program contains their code
  file(COPY_FILE /usr/share/doc/${library}-dev/copyright ${doc}/copyright.${library})
endforeach()
file(COPY_FILE /usr/share/doc/libstdc++6/copyright ${doc}/copyright.libstdc++)

file(GLOB pages ${root}/usr/share/man/man1/*)
file(GLOB programs ${root}/usr/bin/*)
list(REMOVE_ITEM programs ${root}/usr/bin/${name}-check) # a script
execute_process(COMMAND gzip -9n ${doc}/changelog ${pages} COMMAND_ERROR_IS_FATAL ANY)
execute_process(COMMAND strip --strip-debug ${programs} COMMAND_ERROR_IS_FATAL ANY)
execute_process(COMMAND chmod -R u=rwX,go=rX,g-s ${root} COMMAND_ERROR_IS_FATAL ANY) # for any umask
