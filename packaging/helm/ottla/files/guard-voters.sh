# Two new voters could outvote a single node and erase its metadata, and one of three voters may lack metadata.
if ((VOTERS == 1)) && [[ ! -e /var/lib/ottla/data/meta.properties ]]; then touch /var/lib/ottla/single-voter; fi
if [[ -e /var/lib/ottla/single-voter ]]; then installed=1; else installed=3; fi
if ((VOTERS != installed)); then
    echo "error: this volume belongs to a cluster with $installed voters: replicas cannot change from or to 1" >&2
    exit 1
fi
