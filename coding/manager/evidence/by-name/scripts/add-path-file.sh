# Usage: add-path-file.sh ENVIRONMENT DIRECTORY
# Makes a Python virtual environment find the modules in DIRECTORY. Without one, it undoes that.
for packages in "$1"/lib/*/site-packages; do
  if [ -z "$2" ]; then
    rm -f "$packages/zz-cotal-test-report.pth"
  elif [ -d "$packages" ]; then
    printf '%s\n' "$2" >"$packages/zz-cotal-test-report.pth"
  fi
done
