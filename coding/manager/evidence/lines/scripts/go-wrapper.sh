#!/bin/sh
# Stands in for go on PATH, and makes each "go test" write a profile of its own. With GOFLAGS, a second "go test" would
# replace the first one's profile, and the project's own coverage would change.
own=${0%/*}
folder=${own%/*}
# A version manager looks for the program on PATH again, and must not find this script.
PATH=:$PATH:
while [ "${PATH#*:"$own":}" != "$PATH" ]; do PATH=${PATH%%:"$own":*}:${PATH#*:"$own":}; done
PATH=${PATH#:}
PATH=${PATH%:}

unobserved() {
  echo '{"kind":"unobserved","language":"go"}' >>"$folder/events"
  exec go "$@"
}
case " $* " in
" test -C"* | " test"*" -c "* | " test"*" -fuzz"* | " -C"* | " run ."* | " install ."* | " build"*" -o"*) unobserved "$@" ;;
" test "*) shift ;;
*) exec go "$@" ;;
esac

# Without -coverpkg, a package's lines count only while its own tests run.
case " $GOFLAGS $* " in
*" -coverpkg"* | *" --coverpkg"*) scope=all ;;
*" -cover"* | *" --cover"*) scope=own ;;
*)
  scope=all
  [ ! -f "$own/packages" ] || set -- "-coverpkg=$(cat "$own/packages")" "$@"
  ;;
esac
profile=$(mktemp "$folder/go-$scope.XXXXXX")

projects_profile=
previous=
for argument in $GOFLAGS "$@"; do
  case $previous in -coverprofile | --coverprofile) projects_profile=$argument ;; esac
  case $argument in -coverprofile=* | --coverprofile=*) projects_profile=${argument#*=} ;; esac
  previous=$argument
done
[ -n "$projects_profile" ] || exec go test "-coverprofile=$profile" "$@"

go test "$@"
status=$?
[ ! -f "$projects_profile" ] || cat "$projects_profile" >"$profile"
exit $status
