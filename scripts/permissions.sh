# What kv may do, for scripts/kv and scripts/build. Data folders and files are named by the user, and so are the
# addresses: reading, writing and the network cannot be narrowed. Of the environment only these names are seen, the
# rest reads as absent; statfs tells how much room a disk has, and by setPriority a backup gives way to servers.
# shellcheck shell=bash disable=SC2034
kv_permissions=(
  --no-prompt
  --allow-net
  --allow-read
  --allow-write
  --allow-sys=statfs,setPriority
  --allow-env=KV_ADDR,KV_TLS,KV_TOKEN,KV_SELF,HOME,XDG_STATE_HOME
  --ignore-env
)

# How kv runs. V8's young generation is two halves of 8 MB at most, not of 32: nodes with many keys take far less memory.
# One thread collects it: on a busy machine it would wait for its helpers. A full collection holds up writes, and by
# itself V8 begins one whenever its memory has grown by a tenth.
kv_young=--max-semi-space-size=8,--no-parallel-scavenge
kv_old=--initial-old-space-size=64,--heap-growing-percent=100,--external-memory-max-growing-factor=1.4
# Marking is left to its thread. Otherwise V8 takes every free moment of the event loop for it, 25 ms in all.
kv_marking=--no-incremental-marking-task,--concurrent-marking-max-worker-num=1
# One thread compiles: more of them would take all cores of a small machine at once.
kv_helpers=--concurrent-maglev-max-threads=1,--concurrent-turbofan-max-threads=1
kv_runtime=("--v8-flags=$kv_young,$kv_old,$kv_marking,$kv_helpers")

# True for `up ... --zookeeper`, the one command that starts processes: kv itself, by the path in KV_SELF, and scripts/zk.
kv_starts_processes() {
  # Flags may come before the command.
  [[ ${1:-} == up || (${1:-} == -* && " $* " == *" up "*) ]] || return 1
  local argument
  for argument in "$@"; do
    case $argument in --zookeeper | --zookeeper=*) return 0 ;; esac
  done
  return 1
}
