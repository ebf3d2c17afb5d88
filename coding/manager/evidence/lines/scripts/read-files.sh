# Usage: read-files.sh PATH...
# Prints the regular files among these. A path that ends with * stands for all that start with it.
for path; do
  case $path in
  *\*) for file in "${path%\*}"*; do [ ! -f "$file" ] || cat "$file"; done ;;
  *) [ ! -f "$path" ] || cat "$path" ;;
  esac
done
