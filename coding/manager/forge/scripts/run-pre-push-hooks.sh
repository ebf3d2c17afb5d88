# Usage: run-pre-push-hooks.sh GIT TEMPORARY_FILE REMOTE URL
# Has Git run all its pre-push hooks, including those in its settings. The standard input lists the refs to push.
cat > "$2" && exec "$1" hook run --ignore-missing --to-stdin="$2" pre-push -- "$3" "$4"
