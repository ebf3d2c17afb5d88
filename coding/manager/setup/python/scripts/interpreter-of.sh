# Usage: interpreter-of.sh PROGRAM
# Prints the Python interpreter that runs a program on PATH.
program=$(command -v "$1") || exit
case "$1" in
*python*)
  echo "$program"
  exit
  ;;
esac
# A script names it in its first line, as in "#!/usr/bin/python3". Otherwise it is beside the script.
sed -n '1s/^#! *\(\/[^ ]*python[0-9.]*\).*/\1/p' "$program" | grep . || ls "$(dirname "$program")/python"
