# Usage: link-corepack.sh FROM TO
# Links each package manager that Corepack has downloaded, such as v1/pnpm/9.15.9, into another Corepack home.
set -e
for version in "$1"/v1/*/*; do
  [ -d "$version" ] || continue
  directory="$2/v1/$(basename "${version%/*}")"
  mkdir -p "$directory"
  ln -sf "$version" "$directory/"
done
cp "$1/lastKnownGood.json" "$2/" || true
