#!/bin/sh
# Codex's adapter runs this as CODEX_PATH. It starts Cotal's proxy, which starts Codex.
exec "$COTAL_CODEX_NODE" "$COTAL_CODEX_PROXY" "$@"
