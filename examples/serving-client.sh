#!/usr/bin/env bash
# A Serving client that needs only curl and OpenSSL 3. It submits an operation and prints its result.
# The records are described in docs/reference/serving.md, under "Write your own client".
set -euo pipefail

fail() { echo "$1" >&2; exit 1; }
[[ $# == 4 && $3 =~ ^(0|[1-9][0-9]{0,14})$ ]] || fail "usage: $0 PROFILE KEY OPERATION_NUMBER PAYLOAD"
profile=$(< "$1") key=$2 operation=$3 payload=$4
request=$1.$operation.request
scratch=$(mktemp -d "$1.XXXXXX")
trap 'rm -r "$scratch"' EXIT

# Prints a number or a plain string from JSON: field NAME JSON.
field() { sed -nE "s/.*\"$1\": *\"?([^\",} ]*).*/\1/p" <<< "$2"; }
own() { field "$1" "$profile"; }

# Records are built as hex, because a shell variable cannot hold a zero byte.
hex() { od -An -v -tx1 | tr -d ' \n'; }
unhex() { printf '%b' "$(sed 's/../\\x&/g' <<< "$1")"; }
text() { printf %s "$1" | hex; }
uint() { local i; for ((i = 0; i < $1; i++)); do printf %02x $((($2 >> 8 * i) & 255)); done; }
u64() { local n; for n; do [[ $n =~ ^[0-9]+$ ]] || fail "expected a number: $n"; uint 8 "$n"; done; }
bytes() { local data; data=$(text "$1"); uint 1 $((${#data} / 2)); printf %s "$data"; }
sign() { unhex "$1" > "$scratch/record"; openssl pkeyutl -sign -rawin -inkey "$key" -in "$scratch/record" | hex; }
now() { echo "$(date +%s)000"; }

# Repeats a request until it has a final response, and prints the body: call PATH CURL_OPTIONS...
call() {
  local status
  for _ in {1..60}; do
    status=$(curl -sS --max-time 15 -o "$scratch/body" -w '%{http_code}' \
      -H 'Content-Type: application/json' "${@:2}" "$(own url)/serving/v1/$1") || status=none
    case $status in
      200) cat "$scratch/body"; return ;;
      none | 202 | 408 | 429 | 503) sleep 1 ;;
      *) fail "$(< "$scratch/body")" ;;
    esac
  done
  fail "no outcome yet: run this command again"
}

# The request is saved before it is sent, so that a second run sends the same bytes.
if [[ ! -e $request ]]; then
  (($(printf %s "$payload" | wc -c) <= 64)) || fail "the payload exceeds 64 bytes"
  binding=$(call "discovery?realm=$(own realm)&name=$(own name)")
  codec=$(field codec "$binding") wait=$(field maxWaitMs "$binding")
  [[ $codec$wait =~ ^[0-9]+$ ]] || fail "invalid binding: $binding"
  send=$(text SV1n; bytes "$(own realm)"; u64 "$(own ingress)" "$(own service)" "$(own principal)" "$(own epoch)")
  send+=$(openssl rand -hex 6)0000
  send+=$(text SV1c; uint 1 0; u64 "$operation"; uint 2 "$codec"; u64 "$(field revision "$binding")")
  send+=$(u64 $(($(now) + wait / 2)); bytes "$payload")
  signature=$(sign "$send")
  echo "{\"send\":\"$send\",\"signature\":\"$signature\"}" > "$scratch/request"
  mv "$scratch/request" "$request"
fi
grep -q "$(bytes "$payload")\"," "$request" || fail "$request has another payload for this operation"
call command --data-binary "@$request" > /dev/null

# The receipt contains the result too. A read also works later, without the saved request.
read=$(text SV1r; u64 "$(own service)"; uint 1 1; u64 "$operation")
proof=$(text SV1z; uint 2 1; bytes "$(own realm)"; u64 "$(own principal)" "$(own epoch)"; uint 1 0)
proof+=$(u64 "$(own ingress)" $(($(now) + 120000)); unhex "$read" | openssl dgst -sha256 -binary | hex)
outcome=$(call read --data-binary "{\"read\":\"$read\",\"proof\":\"$proof\",\"signature\":\"$(sign "$proof")\"}")
unhex "$(field result "$outcome")"
echo
