#!/bin/sh
# Stands in for node on PATH, and loads the recorder although the test command has replaced NODE_OPTIONS.
own=${0%/*}
# A version manager looks for the program on PATH again, and must not find this script.
PATH=:$PATH:
while [ "${PATH#*:"$own":}" != "$PATH" ]; do PATH=${PATH%%:"$own":*}:${PATH#*:"$own":}; done
PATH=${PATH#:}
PATH=${PATH%:}

read -r option <"$own/option"
case $NODE_OPTIONS in
*/node_modules/record-lines.cjs*) ;;
*) export NODE_OPTIONS="$NODE_OPTIONS $option" ;;
esac
exec node "$@"
