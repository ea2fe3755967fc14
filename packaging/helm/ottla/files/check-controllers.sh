# An update restarts the last controller first, even if another one is down. That could stop the quorum.
if [[ ${INSTALLED_CONTROLLER_CHECKSUM-$CONTROLLER_CHECKSUM} != "$CONTROLLER_CHECKSUM" ]]; then
    write_admin_properties
    if ! admin kafka-metadata-quorum describe --replication > /tmp/quorum; then
        echo "error: the controller quorum has no leader" >&2
        exit 1
    fi
    # Column 6 is the last time at which a voter was caught up, in milliseconds of the leader's clock.
    awk -v last="$LAST_CONTROLLER" '
        $NF == "Leader" { now = $6 }
        $NF == "Follower" && $1 != last { caught_up[$1] = $6 }
        END {
            for (id in caught_up) if (now - caught_up[id] > 5000) {
                print "error: controller " id " is down or out of sync, and this upgrade would restart the others"
                exit 1
            }
        }
    ' /tmp/quorum >&2
fi
