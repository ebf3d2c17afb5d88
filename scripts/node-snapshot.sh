#!/usr/bin/env bash
# Gives the checkout's copy of conda-forge's Node a startup snapshot, which the Node project's own builds have. Without
# one, every process first compiles Node's built-in modules, and the tests start thousands of processes.
#
# That Node is a small program that calls libnode. This replaces it with one that adds --snapshot-blob, because
# Cotal starts its children through process.execPath and without NODE_OPTIONS. It needs gcc.
set -euo pipefail
prefix=$(realpath -m "$(dirname "${BASH_SOURCE[0]}")/../node_modules/.node")
library=("$prefix"/lib/libnode.so.*)
[[ -e ${library[0]} && ! -e $prefix/lib/snapshot.blob ]] || exit 0

"$prefix/bin/node" --snapshot-blob "$prefix/lib/snapshot.blob" --build-snapshot node:generate_default_snapshot
gcc -O2 -o "$prefix/bin/node.new" -DBLOB="\"$prefix/lib/snapshot.blob\"" -x c - -x none "${library[0]}" \
  -Wl,--allow-shlib-undefined,--disable-new-dtags,-rpath,"$prefix/lib" <<'SOURCE'
#include <string.h>
#include <unistd.h>

int node_start(int argc, char **argv) __asm__("_ZN4node5StartEiPPc");

int main(int argc, char **argv) {
  // libuv expects the first and last arguments to be in the memory that the kernel gave them.
  if (argc < 2 || access(BLOB, R_OK) != 0) return node_start(argc, argv);
  // Yarn passes its own flags to its workers, and a worker refuses --snapshot-blob.
  if (strstr(argv[1], "yarn") != NULL) return node_start(argc, argv);
  char *all[argc + 2];
  all[0] = argv[0];
  all[1] = "--snapshot-blob=" BLOB;
  memcpy(all + 2, argv + 1, argc * sizeof *argv);
  return node_start(argc + 1, all);
}
SOURCE
"$prefix/bin/node.new" --eval 0
mv "$prefix/bin/node.new" "$prefix/bin/node"
