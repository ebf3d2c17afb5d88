# Usage: credential-helper.sh get|store|erase
# Gives Git the token in $TOKEN_FILE. It is in no process's arguments, because printf is built into the shell.
[ "$1" = get ] || exit 0
# Drop a byte order mark and line ends.
printf 'username=x-access-token\npassword=%s\n' "$(LC_ALL=C tr -cd '!-~' <"$TOKEN_FILE")"
