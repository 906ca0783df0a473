#!/bin/sh
# The image's entry point, which `kv entrypoint` runs. It takes kv's commands, and those of the images of Redis and Valkey.
#
#   kv entrypoint [--same-user] WORDS...
#
# KV_SELF is the path of kv. KV_VOLUME is the image's volume, and is unset outside the image.
set -eu

# The images of Redis and Valkey run their servers as this user, so their volumes and mounted files belong to it.
redis_user=999
kv_user=65534

may_change_user=${KV_VOLUME:+yes}
if [ "${1:-}" = --same-user ]; then
  may_change_user=
  shift
fi
# A container may have been started as another user, or without the capability to change it.
if [ -n "$may_change_user" ]; then
  [ "$(id -u)" = 0 ] && setpriv --reuid=$kv_user --regid=$kv_user --clear-groups true 2>/dev/null || may_change_user=
fi

# give USER PATH TESTS...: what `find` selects goes to the user. A file that is mounted read-only stays as it is.
give() {
  user=$1
  path=$2
  shift 2
  [ -z "$may_change_user" ] || find "$path" -xdev "$@" -exec chown -h "$user:$user" {} + 2>/dev/null || true
}

# run_as USER ARGUMENTS...: replaces this shell by kv. It keeps the groups that the container was given.
# A server that would be the container's first process runs below init.sh.
run_as() {
  user=$1
  shift
  if [ $$ = 1 ] && is_server "$@"; then
    KV_INIT_COMMAND=$(quoted "$KV_SELF" "$@")
    export KV_INIT_COMMAND
    set -- /bin/sh "${0%/*}/init.sh"
  else
    set -- "$KV_SELF" "$@"
  fi
  [ -n "$may_change_user" ] || exec "$@"
  groups=$(id -G | tr ' ' '\n' | sed "s/^0$/$user/" | paste -s -d ,)
  exec setpriv --reuid="$user" --regid="$user" --groups="$groups" "$@"
}

is_server() {
  case ${1:-} in
    server | up | redis | master | data | standby) ;;
    *) return 1 ;;
  esac
}

# quoted WORDS...: prints the words as the shell reads them.
quoted() {
  for word; do
    printf "'"
    printf %s "$word" | sed "s/'/'\\\\''/g"
    printf "' "
  done
}

# foreground WORDS...: prints the flag that overrules a file's `daemonize yes`, which would end the container.
foreground() {
  case " $* " in
    *" --daemonize"*) ;;
    *) echo --foreground ;;
  esac
}

run_as_redis() {
  case ${1:-} in
    -v | --version) exec "$KV_SELF" server --version ;;
  esac
  give $redis_user "${KV_VOLUME:-}" ! -user $redis_user
  # Valkey's image splits this variable into words, too.
  # shellcheck disable=SC2046,SC2086
  run_as $redis_user server --redis-defaults $(foreground "$@") "$@" ${VALKEY_EXTRA_FLAGS:-}
}

# Whether the environment gives kv a password or TLS. As in kv, whitespace is no value, and `off` is no directory.
needs_login() {
  case ${KV_REDIS_PASSWORD:-} in
    *[![:space:]]*) return 0 ;;
  esac
  case $(printf %s "${KV_TLS:-}" | tr -d '[:space:]') in
    '' | off) return 1 ;;
  esac
}

run_as_kv() {
  # The default command, and its forms without protected mode. A volume that has the data of kv up goes on with that.
  case $* in
    'server --http [::]:9780')
      # Without a password or TLS, the console stays in the container, as the Redis port does by protected mode.
      host=127.0.0.1
      if needs_login; then host='[::]'; fi
      set -- server --http "$host:9780"
      [ ! -d kv-data ] || set -- up --redis "$host:6379" --http "$host:9780" --insecure
      ;;
    'server --protected-mode no')
      [ ! -d kv-data ] || set -- up --redis 0.0.0.0:6379 --insecure
      ;;
    'server --http 0.0.0.0:9780 --insecure' | 'server --http [::]:9780 --insecure')
      [ ! -d kv-data ] || set -- up --redis 0.0.0.0:6379 --http "$3" --insecure
      ;;
  esac
  user=$kv_user
  if [ -n "$may_change_user" ]; then
    owner=$(stat -c %u "$KV_VOLUME/kv-server" 2>/dev/null || stat -c %u "$KV_VOLUME")
    [ "$owner" != $redis_user ] || user=$redis_user
  fi
  # Root owns a directory that the engine has made for a bind mount, and the files of a server that a shell has started.
  if [ "${1:-}" = server ]; then
    give $user "${KV_VOLUME:-}" -user 0 '(' -path "${KV_VOLUME:-}" -o -name '*.rdb' -o -name '*.aof' \
      -o -path '*/appendonlydir*' -o -path '*/kv-server*' ')'
    shift
    # shellcheck disable=SC2046
    set -- server $(foreground "$@") "$@"
  fi
  run_as $user "$@"
}

case ${1:-} in
  redis-server | valkey-server)
    shift
    run_as_redis "$@"
    ;;
  redis-sentinel | valkey-sentinel)
    echo "kv: kv server is its own Sentinel. Remove this service, and give the servers --peers and --sentinel-port 26379" >&2
    exit 2
    ;;
  # kv's own flags may stand before its command. Any other flag begins a command line of Redis.
  -h | --help* | --version | --addr* | --cfg* | --tls | --tls=* | --output* | --timeout-ms* | --log-level* | --insecure)
    run_as_kv "$@"
    ;;
  -* | *.conf) run_as_redis "$@" ;;
  kv)
    shift
    may_change_user=
    run_as "" "$@"
    ;;
  */* | sh | bash | env | sleep | tail | chown | kv-health | redis-* | valkey-* | docker-entrypoint.sh) exec "$@" ;;
  *) run_as_kv "$@" ;;
esac
