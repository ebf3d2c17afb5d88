#!/bin/sh
# Stands in for node on PATH, and loads the recorder although the test command has replaced NODE_OPTIONS.
own=${0%/*}
PATH=$(printf %s "$PATH" | tr : '\n' | grep -Fxv "$own" | paste -sd: -)
case $NODE_OPTIONS in
*/node_modules/record-lines.cjs*) ;;
*) export NODE_OPTIONS="$NODE_OPTIONS $(cat "$own/option")" ;;
esac
exec node "$@"
