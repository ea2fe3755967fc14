# An update restarts the last controller first, even if another one is down. That could stop the quorum.
if [[ ${INSTALLED_CONTROLLER_CHECKSUM-$CONTROLLER_CHECKSUM} != "$CONTROLLER_CHECKSUM" ]]; then
    write_admin_properties
    if ! can_roll "$LAST_CONTROLLER"; then
        echo "error: a controller is down or out of sync, and this upgrade would restart the others" >&2
        exit 1
    fi
fi
