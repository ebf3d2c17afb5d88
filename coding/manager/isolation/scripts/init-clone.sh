# Usage: init-clone.sh GIT SHARED NEW
# Creates the Git directory NEW. It borrows the objects and settings of the Git directory SHARED, and has copies of its refs.
set -e
git=$1 shared=$2 new=$3

rm -rf "$new"
format=$("$git" --git-dir="$shared" rev-parse --show-object-format)
GIT_DEFAULT_REF_FORMAT=files "$git" init --quiet --bare --template= --object-format="$format" "$new"
echo "$shared/objects" > "$new/objects/info/alternates"
"$git" --git-dir="$shared" for-each-ref --format='%(objectname) %(refname)' refs/heads refs/remotes refs/tags > "$new/packed-refs"

mkdir -p "$new/info" "$new/hooks"
for name in shallow info/exclude info/attributes; do
  [ ! -e "$shared/$name" ] || cp -R "$shared/$name" "$new/$name"
done
[ ! -e "$shared/git-crypt" ] || ln -s "$shared/git-crypt" "$new/git-crypt"

# The shared settings come first, so that the clone's own replace them.
"$git" config --file "$new/config.new" include.path "$shared/config"
cat "$new/config" >> "$new/config.new"
mv "$new/config.new" "$new/config"
"$git" config --file "$new/config" core.bare false
"$git" config --file "$new/config" core.fsmonitor false
chmod -R g+w "$new"
