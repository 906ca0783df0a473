# A server loads some modules at their first use, and each of its threads loads them anew. So it runs from a copy in a
# directory that no cache cleaner visits. scripts/kv and the packed kv share these functions.
# shellcheck shell=sh

# kv_serves ARG...   is true if the arguments may start a server. Flags can come before the command.
kv_serves() {
  case ${1:-} in
    server | master | data | standby | redis | up) return 0 ;;
    -*) case " $* " in *" server "* | *" master "* | *" data "* | *" standby "* | *" redis "* | *" up "*) return 0 ;; esac ;;
  esac
  return 1
}

# kv_keep NAME IS_COMPLETE FILL   sets kv_kept to the directory with the copy NAME. Fails if no copy can be made.
# IS_COMPLETE DIRECTORY checks a copy, and FILL STAGING puts the files of a new one into an empty directory.
kv_keep() {
  kv_state=${STATE_DIRECTORY:-${XDG_STATE_HOME:-${HOME:+$HOME/.local/state}}}
  # systemd may name several directories.
  { [ -n "$kv_state" ] && kv_claim "${kv_state%%:*}/kv-programs" "$1"; } ||
    kv_claim "${TMPDIR:-/var/tmp}/kv-programs-$(id -u)" "$1" ||
    kv_claim "/tmp/kv-programs-$(id -u)" "$1" ||
    return 1
  # The server inherits this lock. It keeps other starts, and systemd-tmpfiles, from deleting the copy.
  command exec 9<"$kv_kept" || return 1
  flock -s 9 2>/dev/null || true
  kv_prune "${kv_kept%/*}"
  "$2" "$kv_kept" || (
    umask 077
    staging=$(mktemp -d "$kv_kept/.copy.XXXXXX") || exit 1
    trap 'rm -rf "$staging"' EXIT
    # Of concurrent starts, each moves whole files or directories, and one of them is first.
    "$3" "$staging" && mv -f "$staging"/* "$kv_kept"
  ) 2>/dev/null || "$2" "$kv_kept"
}

# kv_claim PLACE NAME   sets kv_kept to PLACE/NAME, and marks it as used now. Fails if it cannot be written. Another user's
# directory is neither written to nor run.
kv_claim() {
  case $1 in /*) kv_kept=$1/$2 ;; *) kv_kept=$PWD/$1/$2 ;; esac
  (umask 077 && mkdir -p "$1" && kv_is_own "$1" && mkdir -p "$kv_kept" && kv_is_own "$kv_kept" && touch "$kv_kept") 2>/dev/null
}

kv_is_own() {
  [ ! -L "$1" ] && [ -O "$1" ]
}

# kv_prune PLACE   deletes the copies that no server runs, and that none has started within a day. Without flock it
# cannot tell, and deletes nothing.
kv_prune() {
  find "$1" -mindepth 1 -maxdepth 1 -type d -mtime +0 -exec flock -n {} rm -rf {} \; 2>/dev/null || true
}
