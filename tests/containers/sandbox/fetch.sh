#!/usr/bin/env bash
# fetch.sh DIRECTORY PACKAGE...   downloads what the sandbox needs, which has no network. It installs nothing on the host.
#
#   base.tar    stands in for debian:stable-slim. Its apt reads `packages` over HTTP
#   packages    the named packages, which the Containerfile installs, as an apt repository
#   system      the root file system of the sandbox, with Docker, containerd and the network plugins
set -euo pipefail
target=$1
shift
draft=$(mktemp -d "$target.XXXXXX")
trap 'rm -rf --one-file-system "$draft"' EXIT
chmod 755 "$draft"
mkdir "$draft/packages"

programs="docker.io docker-cli docker-buildx docker-compose containerd containernetworking-plugins iptables iproute2 conntrack
  tini busybox"
apt='chroot "$1" env DEBIAN_FRONTEND=noninteractive apt-get -qq --no-install-recommends'
slim=()
for name in doc man info locale; do slim+=("--dpkgopt=path-exclude=/usr/share/$name/*"); done

# One bootstrap serves for all three: the base is saved before the programs are added.
mmdebstrap --quiet --variant=minbase --format=directory "${slim[@]}" --dpkgopt=force-unsafe-io \
  --customize-hook="tar -C \"\$1\" --one-file-system --exclude='./var/cache/apt/*' --exclude='./var/lib/apt/lists/*' \
    --exclude='./etc/apt/*mmdebstrap' --exclude=./etc/apt/sources.list -cf '$draft/base.tar' ." \
  --customize-hook="rm -f \"\$1\"/var/cache/apt/archives/*.deb && $apt install --download-only $*" \
  --customize-hook="mv \"\$1\"/var/cache/apt/archives/*.deb '$draft/packages'" \
  --customize-hook="$apt install ${programs//$'\n'/}" \
  stable "$draft/system"

mkdir -p "$draft/patch/etc/apt/apt.conf.d"
echo 'deb [trusted=yes] http://172.17.0.1/ ./' >"$draft/patch/etc/apt/sources.list"
printf 'Dir::Cache::pkgcache "";\nDir::Cache::srcpkgcache "";\nDPkg::Post-Invoke { "rm -f /var/cache/apt/archives/*.deb"; };\n' \
  >"$draft/patch/etc/apt/apt.conf.d/no-cache"
tar -C "$draft/patch" -rf "$draft/base.tar" ./etc/apt/sources.list ./etc/apt/apt.conf.d/no-cache
(cd "$draft/packages" && apt-ftparchive packages . >Packages)
mv -T "$draft" "$target"
