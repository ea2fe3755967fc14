#!/bin/sh
# Rewrites the constraints file of each requirements file, for all platforms and the Python of .python-version or later.
# Requires uv. Existing versions are kept where possible. Arguments are passed to uv, such as --upgrade.
set -eu
cd "$(dirname "$0")"
for requirements in ../requirements*.txt ../../fixtures/requirements.txt; do
    case $requirements in
        */fixtures/*) constraints=requirements-fixtures.txt ;;
        *) constraints=${requirements#../} ;;
    esac
    case $requirements in
        *-old.txt) python=3.11 ;; # OLD_PYTHON in xtask/src/prepare/clients.rs
        *) python=$(cat ../../../.python-version) ;;
    esac
    uv pip compile --quiet --universal --python-version "$python" --no-annotate \
        --custom-compile-command compat/python/constraints/update.sh --output-file "$constraints" "$@" "$requirements"
done
