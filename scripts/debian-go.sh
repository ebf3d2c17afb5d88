#!/usr/bin/env bash
# Usage: scripts/debian-go.sh DIRECTORY
# Unpacks Debian's Go and nats.go there, for a machine that cannot reach the Go module proxy. DIRECTORY/go then builds
# examples/go-client. It needs no root and installs nothing.
set -euo pipefail

# Debian 12's nats.go predates the jetstream package. This suite's Go also runs on Debian 12.
suite=trixie
go=1.24
packages=(golang-$go-{go,src} golang-github-nats-io-{go-nats,nkeys,nuid}-dev golang-github-klauspost-compress-dev
  golang-golang-x-{crypto,sys,text}-dev)

example=$(realpath "$(dirname "${BASH_SOURCE[0]}")/../examples/go-client")
mkdir -p "${1:?name a directory}"
directory=$(realpath "$1")

if [[ ! -x $directory/go ]]; then
  work=$(mktemp -d)
  trap 'rm -rf "$work"' EXIT
  cd "$work"
  mirror=$(apt-get indextargets --no-release-info --format '$(REPO_URI)' 'Component: main' | sed -n '\|/debian/$|p' | sed -n 1p)
  mkdir -p lists/partial
  echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] ${mirror:?apt has no Debian mirror} $suite main" >sources.list
  apt=(apt-get -qq -o "Dir::Etc::SourceList=$work/sources.list" -o Dir::Etc::SourceParts=/dev/null
    -o "Dir::State::Lists=$work/lists" -o "Dir::Cache=$work" -o Acquire::Retries=3 -o "APT::Sandbox::User=$(id -un)")
  "${apt[@]}" update
  "${apt[@]}" download "${packages[@]}"
  for package in *.deb; do dpkg-deb --extract "$package" "$directory"; done

  # Debian's libraries are a GOPATH tree. Without optimisation, the standard library compiles much faster.
  cat >"$directory/go" <<WRAPPER
#!/bin/sh
here=\$(dirname "\$(realpath "\$0")")
export GOROOT="\$here/usr/lib/go-$go" GOPATH="\$here/usr/share/gocode" GOCACHE="\$here/cache"
export GO111MODULE=off GOTOOLCHAIN=local CGO_ENABLED=0 GOGC=400 GOFLAGS="-buildvcs=false '-gcflags=all=-N -l -dwarf=false'"
exec "\$GOROOT/bin/go" "\$@"
WRAPPER
  chmod +x "$directory/go"
fi

# Fills the build cache, so that the test only has to link.
cd "$example"
"$directory/go" build -o /dev/null .
