# A broker would take a missing volume for a lost one. The first volume therefore lists the others.
shopt -s nullglob
mkdir -p /var/lib/ottla/volumes
for volume in /var/lib/ottla/volumes/*; do
    if [[ ! -d /mnt/volumes/${volume##*/} ]]; then
        echo "error: this broker has another volume: set storage.additionalVolumes.${volume##*/}" >&2
        exit 1
    fi
done
for volume in /mnt/volumes/*; do touch "/var/lib/ottla/volumes/${volume##*/}"; done
