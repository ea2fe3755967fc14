# Rejects fixed values that the installed release does not have. The next script checks those that it has.
if [[ -v INSTALLED_FIXED_VALUES ]]; then
    for value in $FIXED_VALUES; do
        if [[ " $INSTALLED_FIXED_VALUES " == *" ${value%%=*}="* ]]; then continue; fi
        case $value in
            controllers.*) echo "error: an upgrade cannot set controllers.enabled: the metadata would be lost" ;;
            storage.*) echo "error: to add ${value%%=*}, see \"Add a volume\" in docs/operate/kubernetes.md" ;;
            *) continue ;;
        esac >&2
        exit 1
    done
fi
