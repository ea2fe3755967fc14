# shellcheck shell=bash
# Functions that run the examples of the manual. ../examples.rs appends the calls, and runs the result in new
# namespaces and a temporary directory. $1 is the ottla binary, and $2 the seconds to wait for a
# condition.
set -o pipefail
if [[ $$ != 1 ]]; then
    echo "this script must run in the namespaces that examples.rs creates" >&2
    exit 1
fi

readonly WAIT_SECONDS=$2
# The only programs that examples can call besides ottla. An unmarked `docker` or `systemctl` is not found.
readonly PROGRAMS=(cat curl cut grep head mkdir openssl rm sleep tail tr)
# The commands that ask for confirmation even in a script, unless standard error is redirected. This must not grow.
ASKING='topic delete|group (delete|remove-members)|restore .*--apply-retention|link (delete|failover|promote|reverse)'
ASKING+='|connector (configure|start|pause|stop|restart|set-offsets|forget-offsets|delete)|delay (pause|delete)'
ASKING+='|query (pause|resume|terminate)|schema (delete|set-)|txn (abort|finish)|apply|profile delete|storage recover'
readonly ASKING scratch=$PWD

set -e
ip link set lo up
mkdir bin user tmp
# The standard input of a server that reads typed commands.
mkfifo keyboard
exec {keyboard}<> keyboard
ln -s "$1" bin/ottla
for program in "${PROGRAMS[@]}"; do
    ln -s "$(command -v "$program" || echo "$program")" "bin/$program"
done
printf '%s\n' fail-with-body silent show-error 'write-out "\n"' > user/.curlrc
# The test may run as root, and an example must not change the machine's files.
mount --bind "$scratch" "$scratch"
mount -o remount,bind,ro /
export HOME=$scratch/user TMPDIR=$scratch/tmp PATH=$scratch/bin
cd "$HOME"
set +e

declare -A servers=() # process IDs by port
shared_node=''        # process ID of the node that all pages use, if any
block='' block_output='' output='' commands=0 skipped=0 failures=0

fail() {
    printf 'FAILED %s\n%s\n\n' "$1" "$2" >&2
    failures=$((failures + 1))
}

retry() {
    local deadline=$((SECONDS + WAIT_SECONDS))
    until "$@"; do
        ((SECONDS < deadline)) || return 1
        # A slow condition is checked less often, so that the checks do not delay it further.
        if ((deadline - SECONDS < WAIT_SECONDS - 2)); then sleep 0.5; else sleep 0.05; fi
    done
}

is_running() { kill -0 "${servers[$1]}" 2> /dev/null; }
is_ready() { grep -q 'ready: ' "$scratch/$1.log"; }
has_started_or_exited() { ! is_running "$1" || is_ready "$1"; }

# stop_server PORT: shuts down the server on the port, if there is one.
stop_server() {
    [[ -v servers[$1] ]] || return 0
    kill "${servers[$1]}"
    wait "${servers[$1]}" || fail "$block: the server on port $1 exited with status $?" "$(tail "$scratch/$1.log")"
    unset "servers[$1]"
}

# start_server PORT COMMAND: replaces the server on the port, as a reader does with Ctrl-C.
start_server() {
    stop_server "$1"
    { eval "exec $2" & } &> "$scratch/$1.log"
    servers[$1]=$!
    { retry has_started_or_exited "$1" && is_running "$1"; } || fail "$block: $2" "$(tail "$scratch/$1.log")"
}

# execute COMMAND STATUSES STRING: succeeds if the command exits with one of the statuses and prints the string.
execute() {
    if [[ -t 0 && ! $3 && ! $1 =~ ottla\ ($ASKING) ]]; then
        eval "$1" > "$scratch/output"
    else
        eval "$1" &> "$scratch/output"
    fi
    local status=$?
    output=$(tr -d '\0' < "$scratch/output")
    [[ " $2 " == *" $status "* && $output == *"$3"* ]] && return
    output+=$'\n'"exit status $status; expected status $2${3:+ and the output $3}"
    return 1
}

# run_command LOCATION COMMAND [ACTION ARGUMENT]...
run_command() {
    [[ $1 == "$block" ]] || block=$1 block_output=''
    local command=$2 expected='' port='' status=0 repeat=()
    while shift 2 && (($#)); do
        case $1 in
            skip) skipped=$((skipped + 1)); return ;;
            append) command+=" $2" ;;
            before) execute "$2" 0 '' || fail "$block: $2" "$output" ;;
            prints) expected=$2 ;;
            server) port=$2 ;;
            status) status=$2 ;;
            until) expected=$2 repeat=(retry) ;;
            *) fail "$block" "unknown marker for a command: $1" ;;
        esac
    done
    echo "[${SECONDS}s] $block: $command"
    commands=$((commands + 1))
    if [[ $port ]]; then
        start_server "$port" "$command"
    else
        "${repeat[@]}" execute "$command" "$status" "$expected" || fail "$block: $command" "$output"
        block_output+=$output$'\n'
        head -n 20 <<< "$output"
    fi
}

# was_printed LINE: succeeds if the last shell block printed the line. Spacing is ignored, and … matches any string.
was_printed() {
    local line pattern=${1//[[:space:]]/} special
    for special in \\ '[' '*' '?' '('; do
        pattern=${pattern//"$special"/"\\$special"}
    done
    while read -r line; do
        # shellcheck disable=SC2053
        [[ ${line//[[:space:]]/} == ${pattern//…/*} ]] && return
    done <<< "$block_output"
    return 1
}

# type_line LOCATION LINE RESPONSE: types the line for the server on port 9092, and waits for a new response.
type_line() {
    local log=$scratch/9092.log before
    before=$(grep -cF "$3" "$log")
    echo "[${SECONDS}s] $1: $2"
    echo "$2" >&"$keyboard"
    retry has_more_lines "$log" "$3" "$before" || fail "$1: $2" "$(tail "$log")"
}

has_more_lines() { (($(grep -cF "$2" "$1") > $3)); }

# use_block LOCATION TEXT [ACTION ARGUMENT]...: handles a block that contains a file or output instead of commands.
use_block() {
    local location=$1 text=$2 line
    while shift 2 && (($#)); do
        case $1 in
            file) printf '%s\n' "$text" >> "$2" ;;
            type) type_line "$location" "$text" "$2" ;;
            output)
                [[ -t 0 ]] && continue # at a terminal, standard error is not captured
                while read -r line; do
                    was_printed "$line" || fail "$location: missing from the output: $line" "$block_output"
                done <<< "$text"
                ;;
            *) fail "$location" "unknown marker for a block without commands: $1" ;;
        esac
    done
}

start_shared_node() {
    start_server 9092 'ottla server'
    shared_node=${servers[9092]}
}

# Stops the servers that the page started, and restarts the shared node if the page replaced it.
end_page() {
    local port
    for port in "${!servers[@]}"; do
        [[ $port == 9092 ]] || stop_server "$port"
    done
    [[ ! $shared_node || ${servers[9092]} == "$shared_node" ]] || start_shared_node
}

finish() {
    stop_server 9092
    echo "$commands commands ran, $skipped were skipped, $failures checks failed"
    ((commands > 0 && failures == 0))
}
