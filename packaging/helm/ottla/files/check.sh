# Runs before an upgrade or a rollback, and fails if that would endanger data or availability.

# Argo CD runs upgrade hooks before the first installation too.
if [[ ! -v INSTALLED_POD_CHECKSUM ]]; then exit 0; fi
write_admin_properties

status=0
refuse() { echo "error: $*" >&2 && status=1; }

for value in $INSTALLED_FIXED_VALUES; do
    if [[ " $FIXED_VALUES " != *" $value "* ]]; then refuse "an upgrade cannot change $value"; fi
done
if ((REPLICAS == 1)) && [[ $INSTALLED_FIXED_VALUES != *replicas=1 ]]; then refuse "an upgrade cannot remove voters"; fi
if ((status)); then exit $status; fi

brokers > /tmp/brokers
while read -r id _ replicas; do
    if ((id >= REPLICAS && replicas > 0)); then
        refuse "broker $id still has $replicas replicas: run \`ottla cluster drain $id --execute\` before you scale down"
    fi
done < /tmp/brokers

# An update restarts the highest ordinal first, even if other Pods are not ready. So only that node may be down, as it
# is after a failed update.
if [[ $POD_CHECKSUM != "$INSTALLED_POD_CHECKSUM" ]] && ! can_roll $((REPLICAS - 1)); then
    refuse "a node is down or out of sync, and this upgrade would restart others"
fi

# Without a quorum, brokers report outdated states.
admin kafka-metadata-quorum describe --status > /dev/null || refuse "the controller quorum has no leader"
exit $status
