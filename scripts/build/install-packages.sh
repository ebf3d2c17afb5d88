#!/bin/sh
# Usage: install-packages.sh PACKAGE...
# Installs Debian packages in an image, without their manuals and translations, and leaves no download or index behind.
# Docker's slim images are set up that way already, but another base may not be.
set -eu
apt-get update -qq
apt-get install -qq --no-install-recommends \
  -o 'Dpkg::Options::=--path-exclude=/usr/share/doc/*' -o 'Dpkg::Options::=--path-include=/usr/share/doc/*/copyright' \
  -o 'Dpkg::Options::=--path-exclude=/usr/share/man/*' -o 'Dpkg::Options::=--path-exclude=/usr/share/locale/*' \
  "$@" >/dev/null
apt-get clean
rm -rf /var/lib/apt/lists/* /var/cache/debconf/*-old
# Debian installs some of Git's programs twice.
for copy in /usr/lib/git-core/git /usr/lib/git-core/git-shell /usr/lib/git-core/scalar; do
  if [ ! -L $copy ] && cmp -s $copy "/usr/bin/${copy##*/}"; then ln -f "/usr/bin/${copy##*/}" $copy; fi
done
