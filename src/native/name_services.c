/*
 * A small library that is loaded with the bundled glibc, and restricts it to its built-in name
 * services. The modules that the host's nsswitch.conf specifies belong to a different glibc, and
 * can crash the process. This is a constructor because deno may look up a user before it runs any
 * JavaScript.
 */
#include <nss.h>

__attribute__((constructor)) static void use_built_in_services(void) {
    __nss_configure_lookup("hosts", "files dns");
    __nss_configure_lookup("passwd", "files");
    __nss_configure_lookup("group", "files");
    __nss_configure_lookup("services", "files");
}
