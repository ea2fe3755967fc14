# Starts a node. Its ID is the ordinal of its Pod.
id=${POD_NAME##*-}
host=$POD_NAME.$NODES_DOMAIN
roles=broker
listeners=CLIENT://:9092,INTERNAL://:9091
advertised=CLIENT://$host:9092,INTERNAL://$host:9091

if ((id < VOTERS)); then
    roles+=,controller
    listeners+=,CONTROLLER://:9093
    advertised+=,CONTROLLER://$host:9093
fi
if [[ -v EXTERNAL_HOST ]]; then
    port=9094
    if [[ -v BOOTSTRAP_NODE_PORT ]]; then port=$((BOOTSTRAP_NODE_PORT + 1 + id)); fi
    listeners+=,EXTERNAL://:9094
    advertised+=,EXTERNAL://$(url_host "${EXTERNAL_HOST//'{id}'/$id}"):$port
fi
flags=(--set "node.id=$id" --set "process.roles=$roles" --set "listeners=$listeners" --set "advertised.listeners=$advertised")
if [[ -f /tmp/rack ]]; then flags+=(--set "broker.rack=$(< /tmp/rack)"); fi

write_admin_properties
