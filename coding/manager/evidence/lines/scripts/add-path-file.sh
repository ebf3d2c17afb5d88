# Usage: add-path-file.sh ENVIRONMENT NAME
# Writes the standard input to a file in the packages of a Python virtual environment. Without input, it removes the file.
text=$(cat)
for packages in "$1"/lib/*/site-packages; do
  if [ -z "$text" ]; then
    rm -f "$packages/$2"
  elif [ -d "$packages" ]; then
    printf '%s\n' "$text" >"$packages/$2"
  fi
done
