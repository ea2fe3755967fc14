# Volumes outlive a release, and a new release with the same name uses them.
if is_secure; then
    touch /var/lib/ottla/requires-security
    watch_keystore
elif [[ -e /var/lib/ottla/requires-security ]]; then
    echo "error: this volume belongs to a secured cluster: set security.enabled, or delete its file requires-security" >&2
    exit 1
fi
