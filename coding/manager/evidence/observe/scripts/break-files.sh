# Usage: break-files.sh add|add-to-class|replace TEXT BEFORE FILE...
# add:          adds TEXT before the first line that matches the pattern BEFORE, or else at the end.
# add-to-class: adds TEXT before the "}" that ends each top-level class.
# replace:      replaces everything but the "#!" line with TEXT.
set -e
how=$1
export TEXT="$2" BEFORE="$3" LC_ALL=C
shift 3

# Empty lines at the start of TEXT only separate it from the end of the file.
add='
  !isAdded && ENVIRON["BEFORE"] != "" && $0 ~ ENVIRON["BEFORE"] {
    text = ENVIRON["TEXT"]
    sub(/^\n+/, "", text)
    print text "\n"
    isAdded = 1
  }
  { print }
  END { if (!isAdded) print "\n" ENVIRON["TEXT"] }'
add_to_class='
  /^([a-z]+ )*class / { isClass = 1 }
  /^[}]/ && isClass { print ENVIRON["TEXT"]; isClass = 0 }
  { print }'
replace='
  NR == 1 && /^#!/ { print }
  END { print ENVIRON["TEXT"] }'

case $how in
  add) program=$add ;;
  add-to-class) program=$add_to_class ;;
  replace) program=$replace ;;
esac

for file; do
  if [ -L "$file" ] || [ ! -f "$file" ]; then
    continue
  fi
  edited=$(awk "$program" < "$file")
  printf '%s\n' "$edited" > "$file"
done
