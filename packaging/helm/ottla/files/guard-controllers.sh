# Other voters would start with empty metadata, and could outvote those that have it.
if [[ -d /var/lib/ottla/data ]]; then
    echo "error: this volume belongs to a cluster without dedicated controllers: set controllers.enabled=false" >&2
    exit 1
fi
# The file takes the place of the log directory of a release without dedicated controllers, which then cannot start.
expected="controllers.enabled=true,controllers.replicas=$CONTROLLER_REPLICAS"
if [[ ! -s /var/lib/ottla/data ]]; then echo "$expected" > /var/lib/ottla/data && sync /var/lib/ottla/data; fi
if [[ $(< /var/lib/ottla/data) != "$expected" ]]; then
    echo "error: this volume belongs to a cluster with other controllers: set $(< /var/lib/ottla/data)" >&2
    exit 1
fi
