# Usage: convert-worktree.sh GIT OLD NEW WORKTREE
# Replaces the Git directory OLD of a linked worktree by NEW, which init-clone.sh has made. The index, any unfinished merge
# and the submodules stay as they are.
set -e
git=$1 old=$2 new=$3 worktree=$4

for entry in "$old"/*; do
  case ${entry##*/} in
    commondir | gitdir | config.worktree | cotal-hooks | git-crypt | *.lock) ;;
    *) cp -R "$entry" "$new/" ;;
  esac
done

# A submodule and its Git directory name each other.
cd "$old"
find . -path './modules/*' -type f -name config | while read -r config; do
  relative=$("$git" config --file "$config" core.worktree) || continue
  submodule=$(cd "${config%/*}" && cd "$relative" && pwd) || continue
  "$git" config --file "$new/$config" core.worktree "$submodule"
  echo "gitdir: $worktree/.git/${config%/*}" > "$submodule/.git"
done

rm -f "$worktree/.git"
mv "$new" "$worktree/.git"
