# Usage: break-files.sh append|insert|replace TEXT FILE...
# append:  adds TEXT to the end of each file.
# insert:  adds TEXT before each line that starts with "}", which ends a top-level class.
# replace: replaces everything but the "#!" line with TEXT.
set -e
how=$1
text=$2
shift 2

for file; do
  if [ -L "$file" ] || [ ! -f "$file" ]; then
    continue
  fi
  if [ "$how" = append ]; then
    printf '\n%s\n' "$text" >> "$file"
  elif [ "$how" = insert ]; then
    edited=$(TEXT=$text awk '/^[}]/ { print ENVIRON["TEXT"] } { print }' "$file")
    printf '%s\n' "$edited" > "$file"
  elif [ "$(head -c 2 "$file")" = '#!' ]; then
    interpreter=$(head -n 1 "$file")
    printf '%s\n%s\n' "$interpreter" "$text" > "$file"
  else
    printf '%s\n' "$text" > "$file"
  fi
done
