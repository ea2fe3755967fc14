# Starts a dedicated controller.
flags=(--set "node.id=$((FIRST_ID + ${POD_NAME##*-}))" --set process.roles=controller)
flags+=(--set listeners=CONTROLLER://:9093 --set "advertised.listeners=CONTROLLER://$POD_NAME.$NODES_DOMAIN:9093")

write_admin_properties
