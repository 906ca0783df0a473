# Deno's permissions and flags for kv, shared by scripts/kv and scripts/build. The user chooses paths and addresses,
# so file and network access cannot be narrowed. Only the listed environment variables are visible; the others read
# as unset. kv reads the runtime's CA certificates, which Deno allows only together with all other system information.
# shellcheck shell=bash disable=SC2034
kv_aws=AWS_ACCESS_KEY_ID,AWS_SECRET_ACCESS_KEY,AWS_SESSION_TOKEN,AWS_PROFILE,AWS_SHARED_CREDENTIALS_FILE,AWS_CONFIG_FILE
kv_aws+=,AWS_WEB_IDENTITY_TOKEN_FILE,AWS_ROLE_ARN,AWS_ROLE_SESSION_NAME,AWS_REGION,AWS_DEFAULT_REGION,AWS_CA_BUNDLE
kv_aws+=,AWS_ENDPOINT_URL,AWS_ENDPOINT_URL_S3,AWS_ENDPOINT_URL_STS
kv_permissions=(
  --no-prompt
  --allow-net
  --allow-read
  --allow-write
  --allow-sys
  "--allow-env=KV_ADDR,KV_TLS,KV_TLS_TRANSITION,KV_POD,KV_POD_NAMESPACE,KV_HELM_RELEASE,KV_TOKEN,KV_REDIS_PASSWORD,KV_NEXT_PASSWORD_FILE,KV_HEALTH_SOCKET,KV_SELF,KV_OPEN_FILES,KV_USER_DENO_DIR,KV_MEMORY_LIMITS,HOME,XDG_STATE_HOME,JAVA_HOME,ZOOKEEPER_HOME,NOTIFY_SOCKET,$kv_aws"
  --ignore-env
)

# Semi-spaces grow to 32 MB. With less, ordered pipelines spend a fifth of their time on copying what is in flight.
# Scavenging is single-threaded, because on a busy machine it would wait for its helper threads. A full collection stalls
# writes, and by default V8 starts one whenever the heap has grown by a tenth.
# Requests in flight survive a scavenge, from which V8 would conclude that all later ones belong in the old space.
kv_young=--max-semi-space-size=32,--no-parallel-scavenge,--no-allocation-site-pretenuring
kv_old=--initial-old-space-size=64,--heap-growing-percent=100,--external-memory-max-growing-factor=1.4
# Marking stays on its own thread. Otherwise V8 fills every idle moment of the event loop with it, 25 ms per cycle.
kv_marking=--no-incremental-marking-task,--concurrent-marking-max-worker-num=1
# One thread per compiler: more would occupy all cores of a small machine.
kv_helpers=--concurrent-maglev-max-threads=1,--concurrent-turbofan-max-threads=1
# V8's quick compiler starts early, and its thorough one late. Otherwise that takes over half of a cold application's CPU
# time, after each restart and in each new worker. In return, a busy queue costs more during its first 40,000 jobs or so.
# V8's budget for inlining stays the default. A larger one takes longer to compile, and a job's code outgrows the CPU's cache.
kv_tiering=--invocation-count-for-maglev=100,--invocation-count-for-turbofan=30000
# Unrolling would make Lua's interpreter larger, and slower to compile.
kv_wasm=--no-wasm-loop-unrolling,--no-wasm-loop-peeling
# When idle, V8 returns memory, and drops most of its optimized code with it. By default it does so within half a minute, and
# a server with bursts of load would never reach its rate.
kv_idle=--gc-memory-reducer-start-delay-ms=300000,--memory-reducer-delay-ms=300000
# JSON.parse would put each short string into V8's table of unique strings. With the keys of a long search result, that
# table grows to millions of entries, and is rehashed in one pause.
kv_json=--json-parse-max-heuristically-internalized-strings=0
# These sizes suit a large memory budget. Under a small one, kv starts collections itself: see core/platform/memory.
kv_runtime=("--v8-flags=$kv_young,$kv_old,$kv_marking,$kv_helpers,$kv_tiering,$kv_wasm,$kv_json,$kv_idle,--expose-gc")
# systemd takes its notifications as datagrams, which Deno counts as unstable.
kv_runtime+=(--unstable-net)
# With lazy imports, a command loads only the modules that it needs. A compiled kv does without them.
kv_loading=(--unstable-lazy-dynamic-imports)

# kv_drop_unknown_flags DENO   removes from kv_runtime and kv_loading what this Deno refuses.
# These flags are internal or unstable, so any release may drop one, and Deno would then not start at all.
kv_drop_unknown_flags() {
  ! kv_starts_with "$1" "${kv_loading[@]}" "${kv_runtime[@]}" || return 0
  local v8
  IFS=, read -ra v8 <<<"${kv_runtime[0]#--v8-flags=}"
  # No flag has a space.
  # shellcheck disable=SC2207
  kv_loading=($(kv_known_flags "$1" "${kv_loading[@]}"))
  # shellcheck disable=SC2207
  kv_runtime=($(kv_known_flags "$1" "${v8[@]/#/--v8-flags=}" "${kv_runtime[@]:1}"))
}

# kv_known_flags DENO FLAG...   prints the flags that this Deno takes. It halves the list, to need few starts.
kv_known_flags() {
  local half=$((($# - 1) / 2))
  if kv_starts_with "$@"; then
    echo "${@:2}"
  elif [ "$half" -gt 0 ]; then
    kv_known_flags "$1" "${@:2:half}"
    kv_known_flags "$1" "${@:half+2}"
  fi
}

# kv_starts_with DENO FLAG...   is true if this Deno runs an empty program with these flags.
kv_starts_with() {
  "$1" run --quiet --no-config "${@:2}" - </dev/null >/dev/null 2>&1
}

# True for `server` and `up ... --zookeeper`. They start kv itself, by the path in KV_SELF, and Java wherever that is.
# Also true for a command line that may name a program of the user's.
kv_starts_processes() {
  [[ ${1:-} != server ]] || return 0
  case " $* " in *" lock"*" -- "* | *" elect"*" -- "* | *" watch"*" -- "* | *" --session"*" -- "*) return 0 ;; esac
  # Flags may come before the command.
  [[ ${1:-} == up || (${1:-} == -* && " $* " == *" up "*) ]] || return 1
  local argument
  for argument in "$@"; do
    case $argument in --zookeeper | --zookeeper=*) return 0 ;; esac
  done
  return 1
}
