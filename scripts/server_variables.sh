# Sets the variables that a server's runtime reads at its start. kv's own code runs too late to set them.
# scripts/kv and the packed kv share these lines, and run them after keep.sh.
# shellcheck shell=sh

if kv_serves "$@"; then
  # Memory that a worker has freed must serve the other threads. See core/platform/memory/README.md.
  export MALLOC_ARENA_MAX="${MALLOC_ARENA_MAX:-1}"
  # A busy server must keep reading its sockets. See core/rpc/README.md.
  export DENO_TOKIO_EVENT_INTERVAL="${DENO_TOKIO_EVENT_INTERVAL:-4}"
fi
