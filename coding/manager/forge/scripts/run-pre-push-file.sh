# Usage: run-pre-push-file.sh GIT REMOTE URL
# Runs the file hooks/pre-push, if there is one, as Git would. The standard input lists the refs to push.
hook=$("$1" rev-parse --git-path hooks/pre-push) || exit
shift
if [ -x "$hook" ]; then
  exec "$hook" "$@" >&2
fi
