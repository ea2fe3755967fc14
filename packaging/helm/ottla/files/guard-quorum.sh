# Replaces guard-voters.sh in a release with dedicated controllers or additional volumes.
# Other voters would start with empty metadata, and could outvote those that have it.
root=/var/lib/ottla
combined() {
    printf controllers.enabled=false,
    if (($1 == 1)); then echo replicas=1; else echo "replicas=3 or more"; fi
}
if [[ -v CONTROLLER_REPLICAS ]]; then
    quorum="controllers.enabled=true,controllers.replicas=$CONTROLLER_REPLICAS"
else
    quorum=$(combined "$VOTERS")
fi
if [[ -d $root/data ]]; then
    if [[ -e $root/single-voter ]]; then combined 1; else combined 3; fi > $root/quorum
elif [[ ! -s $root/quorum ]]; then
    echo "$quorum" > $root/quorum
fi
if [[ $(< $root/quorum) != "$quorum" ]]; then
    echo "error: this volume belongs to a cluster with other voters: set $(< $root/quorum)" >&2
    exit 1
fi

# A release without these features has none of these checks. A file in the place of its log directory stops it.
if [[ -d $root/data ]]; then mv --no-target-directory $root/data $root/log; fi
if [[ ! -e $root/data ]]; then
    echo "This volume requires the values in ./quorum, and the additional volumes in ./volumes." > $root/data
    sync $root/quorum $root/data $root
fi
