# Usage: diff-new-files.sh GIT [ARGUMENT...]
# Prints a diff that adds each file that standard input names. GIT and the arguments are a `git diff` command.
# That command exits with 1 if there is a difference.
xargs -0 -n 1 sh -c '"$@" || [ $? -eq 1 ]' sh "$@" --no-index -- /dev/null
