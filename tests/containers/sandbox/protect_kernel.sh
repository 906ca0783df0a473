#!/bin/sh
# protect_kernel.sh [ROOT]   makes the kernel's settings read-only in this mount namespace. Those of the network stay
# writable, since they belong to a namespace too. Docker and the kubelet would otherwise change some for the whole host.
set -eu
settings=${1:-}/proc/sys
mount --bind "$settings" "$settings"
mount --bind "$settings/net" "$settings/net"
mount -o remount,bind,ro "$settings"
