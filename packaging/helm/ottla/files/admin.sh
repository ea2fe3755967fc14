# Functions of the Jobs. They parse the output formats of Apache Kafka's tools, which are stable.
admin() { ottla "$@" --bootstrap-server "$BOOTSTRAP" --command-config /tmp/admin.properties; }

# Succeeds if a rolling update may begin with this node. Too few replicas or voters are no reason to refuse it.
can_roll() { admin cluster can-stop "$1" --rolling --allow-downtime --wait 10s >&2; }

# Prints a line for each broker: ID, "fenced" or "unfenced", number of replicas.
brokers() {
    admin kafka-cluster list-endpoints --include-fenced-brokers > /tmp/endpoints || return
    admin kafka-topics --describe > /tmp/topics || return
    awk '
        FILENAME == "/tmp/endpoints" { if (FNR > 1) state[$1] = $(NF - 1); next }
        match($0, "\tReplicas: [0-9,]*") {
            for (i = split(substr($0, RSTART + 11, RLENGTH - 11), ids, ","); i > 0; i--) {
                if (!(ids[i] in state)) state[ids[i]] = "fenced"
                replicas[ids[i]]++
            }
        }
        END { for (id in state) print id, state[id], replicas[id] + 0 }
    ' /tmp/endpoints /tmp/topics
}
