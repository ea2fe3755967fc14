# Runs after each installation and upgrade. It is not a Helm hook, because `helm install --wait` would then wait for
# Connect and SQL before their users exist.
write_admin_properties

# Nodes may be starting or restarting. The deadline of the Job limits the attempts.
retry() { until "$@"; do sleep 2; done; }

allow() { retry admin acl add "$@"; }

# A removed broker that is still registered can be assigned new replicas, and blocks feature upgrades.
unregister_removed_brokers() {
    brokers > /tmp/brokers || return
    while read -r id state replicas; do
        if ((id < REPLICAS)); then continue; fi
        if [[ $state != fenced ]] || ((replicas > 0)); then
            echo "cannot unregister broker $id yet: it is $state and has $replicas replicas" >&2
            return 1
        fi
        # A later broker with this ID would inherit the cordon. Only a controller can change a stopped broker.
        ottla kafka-configs --bootstrap-controller "${BOOTSTRAP//:9091/:9093}" --command-config /tmp/admin.properties \
            --alter --entity-type brokers --entity-name "$id" --delete-config cordoned.log.dirs || return
        admin kafka-cluster unregister --id "$id" || return
    done < /tmp/brokers
}

status=0
shopt -s nullglob
# Names that start with two dots belong to the kubelet.
for file in /mnt/users/* /mnt/users/.[!.]*; do
    user=${file##*/}
    if [[ $user == -* || -z $(head -n 1 "$file" | tr -d '\r') ]]; then
        echo "error: skipping user $user: the name starts with a hyphen, or the password is empty" >&2
        status=1
    else
        retry admin user add "$user" --password-file "$file"
    fi
done
if [[ -v WORKER_USER ]]; then
    for topic in configs offsets status; do allow "$WORKER_USER" all "$WORKER_GROUP-$topic"; done
    allow "$WORKER_USER" read "group:$WORKER_GROUP"
    allow "$WORKER_USER" read,delete group:connect- --prefixed
    allow "$WORKER_USER" write "transactional-id:connect-cluster-$WORKER_GROUP"
    allow "$WORKER_USER" write "transactional-id:$WORKER_GROUP-" --prefixed
fi
if [[ -v SQL_USER ]]; then
    for type in "" group: transactional-id:; do allow "$SQL_USER" all "${type}_confluent-ksql-$SQL_SERVICE" --prefixed; done
    allow "$SQL_USER" write "transactional-id:$SQL_SERVICE"
    allow "$SQL_USER" describe cluster
fi
if [[ -n ${MONITORING_USER-} ]]; then
    allow "$MONITORING_USER" describe,describe-configs cluster
    for resource in '*' 'group:*'; do allow "$MONITORING_USER" describe "$resource"; done
fi
if [[ $SCHEMA_REGISTRY == true ]]; then
    # The registry itself would create the topic with fewer replicas while a broker is down.
    retry admin kafka-topics --create --if-not-exists --topic _schemas --partitions 1 \
        --replication-factor $((REPLICAS < 3 ? REPLICAS : 3)) --config cleanup.policy=compact
fi
retry unregister_removed_brokers
if [[ -d /mnt/apply ]]; then
    # A topic needs as many brokers as it has replicas. Kubernetes retries the Job after any other failure.
    has_all_brokers() { (($(brokers | wc -l) >= REPLICAS)); }
    retry has_all_brokers
    admin apply /mnt/apply --execute --secrets /mnt/users || status=1
fi
exit $status
