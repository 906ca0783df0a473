#!/bin/sh
# kv in one file: this script, followed by an archive of Deno and the program. The first start unpacks the archive
# into a private directory of the cache, named after its hash. Commands run from there, and servers from a copy.
set -eu

hash=@HASH@
case $0 in
  /*) self=$0 ;;
  *..*) self=$(cd "$(dirname "$0")" && pwd)/$(basename "$0") ;;
  *) self=$PWD/${0#./} ;;
esac

fail() {
  echo "kv: $1" >&2
  exit 6
}

if [ -n "${XDG_CACHE_HOME:-}" ]; then
  cache=$XDG_CACHE_HOME/kv
elif [ -n "${HOME:-}" ]; then
  cache=$HOME/.cache/kv
else
  cache=${TMPDIR:-/tmp}/kv-$(id -u)
fi
unpacked=$cache/$hash

payload() {
  line=$(grep -a -n -m 1 '^__PAYLOAD__$' "$self" | cut -d : -f 1)
  tail -n "+$((line + 1))" "$self"
}

sha256() {
  { sha256sum 2>/dev/null || shasum -a 256; } | cut -d ' ' -f 1
}

# A cleaner may have removed some of the files.
has_modules() {
  set -- "$1"/*.*
  [ $# -eq @FILES@ ]
}

complete() {
  has_modules "$unpacked" && [ -x "$unpacked/deno" ]
}

# Unpacks into a staging directory, then renames file by file, the runtime last. An interrupted start leaves nothing
# runnable. Concurrent starts overwrite each other with identical files, and remove none that the other needs.
unpack() {
  umask 077
  mkdir -p "$cache" || fail "cannot make the cache directory $cache; name another with XDG_CACHE_HOME"
  staging=$(mktemp -d "$cache/.unpack.XXXXXX") || fail "cannot write to $cache; name another directory with XDG_CACHE_HOME"
  trap 'rm -rf "$staging"' EXIT
  trap 'exit 6' HUP INT TERM
  [ "$(payload | sha256)" = "$hash" ] || fail "$self is damaged: its content does not match its hash; fetch or build it again"
  payload | tar -xzf - -C "$staging" || fail "cannot unpack into $cache; is the disk full?"
  mkdir "$unpacked" 2>/dev/null || own
  mv -f "$staging"/*.* "$unpacked" && mv -f "$staging/deno" "$unpacked/deno" || fail "cannot write to $unpacked"
  rm -rf "$staging"
  trap - EXIT HUP INT TERM
}

# Another user's directory in a shared place is neither written to nor run.
own() {
  [ ! -L "$unpacked" ] && { [ -O "$unpacked" ] || installed_by_root; } || fail "$unpacked belongs to another user; name another directory with XDG_CACHE_HOME"
}

# A container image unpacks the program once, as root, for whichever user runs it.
installed_by_root() {
  [ -n "$(find "$unpacked" -prune -user 0 ! -perm -020 ! -perm -002 2>/dev/null)" ]
}

# @KEEP@

# The runtime needs no copy once it runs.
copy_modules() {
  cp "$unpacked"/*.* "$1" && sync "$1"/*
}

# Deno parses every module that its cache lacks, and a server would keep 100 MiB from that, beyond its memory budget.
# So other processes fill the cache. Modules of over 300 KiB go one by one: all at once would outgrow a small container.
fill_cache() {
  [ ! -e "$program/deno-dir/filled" ] || return 0
  set -- env DENO_DIR="$program/deno-dir" DENO_NO_UPDATE_CHECK=1 \
    "$unpacked/deno" cache --quiet --no-config --no-lock --no-npm --no-remote
  find "$program" -maxdepth 1 -name '*.js' -size +600 -exec "$@" {} \;
  "$@" "$program"/*.js && touch "$program/deno-dir/filled"
}

complete || unpack
own
program=$unpacked
# An image has the program in a place of its own, and this script without the archive.
if kv_serves "$@" && [ "${is_installed:-}" != yes ] && kv_keep "$hash" has_modules copy_modules; then
  program=$kv_kept
  fill_cache >/dev/null 2>&1 || true
fi

# The entry point of the image replaces itself by another program, which only a shell can do.
if [ "${1:-}" = entrypoint ]; then
  shift
  export KV_SELF="$self"
  exec /bin/sh "$unpacked/entrypoint.sh" "$@"
fi

run=
if [ "${1:-}" = up ]; then
  for argument in "$@"; do
    case $argument in --zookeeper | --zookeeper=*) run=--allow-run ;; esac
  done
elif [ "${1:-}" = server ]; then
  run=--allow-run
fi
case " $* " in *" lock"*" -- "* | *" elect"*" -- "* | *" watch"*" -- "* | *" --session"*" -- "*) run=--allow-run ;; esac
# Backups and restores yield the CPU to servers on the same machine. kv itself cannot renice V8's threads.
case ${1:-} in backup | restore) renice -n 10 -p $$ >/dev/null 2>&1 || true ;; esac
# @CGROUP_LIMITS@
# @SERVER_VARIABLES@
# Deno raises its limit of open files to this, but cannot read it.
KV_OPEN_FILES=$(ulimit -Hn)
# A program that kv runs for the user gets this back. The colon tells an empty value from none.
export KV_USER_DENO_DIR=":${DENO_DIR:-}"
export KV_OPEN_FILES KV_SELF="$self" DENO_DIR="$program/deno-dir" DENO_NO_UPDATE_CHECK=1
exec "$unpacked/deno" run --quiet --no-config --no-lock --cached-only --no-npm --no-remote \
  @FLAGS@ ${run:+"$run"} "$program/main.js" "$@"
exit
__PAYLOAD__
