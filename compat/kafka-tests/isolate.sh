#!/bin/sh
# usage: isolate.sh DIRECTORY COMMAND...
# Runs the command in its own namespaces: with only a loopback interface, because some tests name hosts that do not
# exist, and with an empty tmpfs as its working directory. All its processes and files end with it.
exec unshare --map-root-user --net --pid --mount-proc --kill-child sh -ec '
    ip link set lo up
    mount -t tmpfs tmpfs "$0"
    cd "$0"
    "$@"' "$@"
