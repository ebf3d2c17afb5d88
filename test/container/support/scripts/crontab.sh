#!/bin/sh
# Stands in for crontab, so that a test does not change the user's own. The table is the file beside it.
if [ "$1" = -l ]; then cat "$0.txt"; else cat >"$0.txt"; fi
