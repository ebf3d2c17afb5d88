#!/bin/sh
# Stands in for node on PATH, and loads add-reporter.cjs although the test command has replaced NODE_OPTIONS.
own=${0%/*}
# A version manager looks for the program on PATH again, and must not find this script.
PATH=:$PATH:
while [ "${PATH#*:"$own":}" != "$PATH" ]; do PATH=${PATH%%:"$own":*}:${PATH#*:"$own":}; done
PATH=${PATH#:}
PATH=${PATH%:}

read -r option <"$own/option"
case $NODE_OPTIONS in
*/node_modules/add-reporter.cjs*) ;;
*) [ -z "$COTAL_TEST_REPORTS" ] || export NODE_OPTIONS="$NODE_OPTIONS $option" ;;
esac
exec node "$@"
