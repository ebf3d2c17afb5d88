#!/bin/sh
# Stands in for go on PATH. It makes "go test" write its events to a report, and succeed if that names a failure.
own=${0%/*}
# A version manager looks for the program on PATH again, and must not find this script.
PATH=:$PATH:
while [ "${PATH#*:"$own":}" != "$PATH" ]; do PATH=${PATH%%:"$own":*}:${PATH#*:"$own":}; done
PATH=${PATH#:}
PATH=${PATH%:}

reports=$COTAL_TEST_REPORTS
[ -n "$reports" ] || exec go "$@"
case " $* " in
" test -C"* | " test"*" -c "* | " test"*" -list"* | " test"*" -fuzz"*) exec go "$@" ;;
" test "*) shift ;;
*) exec go "$@" ;;
esac
unset COTAL_TEST_REPORTS

wants_events=
for argument; do
  shift
  case $argument in
  -failfast | --failfast | -failfast=* | --failfast=*) ;;
  -json | --json) wants_events=yes ;;
  *) set -- "$@" "$argument" ;;
  esac
done

# The names of the reports sort in the order of the runs. Two runs may start at once, so a name also has the process.
number=$(find "$reports" -type f | wc -l)
report=$reports/go-$((number + 100000))-$$.jsonl
go test -json -failfast=false "$@" >"$report"
status=$?
[ -z "$wants_events" ] || cat "$report"
if [ $status -eq 1 ] && grep -q -e '"Action":"fail"' -e '^FAIL.*\[build failed\]$' "$report"; then exit 0; fi
exit $status
