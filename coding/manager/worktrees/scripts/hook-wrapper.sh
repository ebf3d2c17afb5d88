#!/bin/sh
# Runs the repository's hook that has the name of this file. See hooks.ts.
. "${0%/*}/../environment.sh"
hook=$(git rev-parse --git-path "hooks/${0##*/}") || exit
if [ -x "$hook" ]; then
  exec "$hook" "$@"
fi
