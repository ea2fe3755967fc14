/* Linked into the static binary of `cargo xtask package`, and nowhere else.
 *
 * The C library loads a module for each word of /etc/nsswitch.conf. In a static binary the modules come from the system with a C library
 * of another version, and the process crashes: `myhostname`, a default of Debian 13, is enough. `files` and `dns` are built in. */
#include <nss.h>

[[gnu::constructor]] static void use_built_in_modules()
{
    __nss_configure_lookup("hosts", "files dns");
    __nss_configure_lookup("passwd", "files");
    __nss_configure_lookup("group", "files");
}
