# Functions of the Jobs. They parse the output formats of Apache Kafka's tools, which are stable.
admin() { ottla "$@" --bootstrap-server "$BOOTSTRAP" --command-config /tmp/admin.properties; }

# Prints a line for each broker: ID, "fenced" or "unfenced", number of replicas, number of replicas out of sync.
# A replica that a reassignment is adding does not count as out of sync.
brokers() {
    admin kafka-cluster list-endpoints --include-fenced-brokers > /tmp/endpoints || return
    admin kafka-topics --describe > /tmp/topics 2> /tmp/warnings || { cat /tmp/warnings >&2; return 1; }
    # A broker that does not respond may have damaged replicas.
    if grep '^warning: no response from' /tmp/warnings >&2; then return 1; fi
    awk '
        function field(name) {
            if (!match($0, "\t" name ": [0-9,]*")) return ""
            return substr($0, RSTART + length(name) + 3, RLENGTH - length(name) - 3)
        }
        FILENAME == "/tmp/endpoints" { if (FNR > 1) state[$1] = $(NF - 1); next }
        {
            current = "," field("Isr") "," field("Adding Replicas") ","
            damaged = "," field("Awaiting Repair") ","
            for (i = split(field("Replicas"), ids, ","); i > 0; i--) {
                if (!(ids[i] in state)) state[ids[i]] = "fenced"
                replicas[ids[i]]++
                if (!index(current, "," ids[i] ",") || index(damaged, "," ids[i] ",")) behind[ids[i]]++
            }
        }
        END { for (id in state) print id, state[id], replicas[id] + 0, behind[id] + 0 }
    ' /tmp/endpoints /tmp/topics
}
