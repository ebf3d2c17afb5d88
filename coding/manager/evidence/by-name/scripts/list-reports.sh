# Usage: list-reports.sh MARKER PATH...
# Prints the reports, each with a NUL after it. A PATH is a report, or a directory of them. Unless MARKER is empty, only
# reports that are newer than that file count.
marker=$1
shift
for path; do
  if [ -d "$path" ]; then
    find -H "$path" -type f \( -name '*.xml' -o -name '*.tap' -o -name '*.jsonl' \) ${marker:+-newer "$marker"} -print0
  elif [ -f "$path" ]; then
    find -H "$path" ${marker:+-newer "$marker"} -print0
  fi
done
