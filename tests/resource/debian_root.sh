#!/bin/bash
# debian_root.sh RELEASE FOLDER [PACKAGE,...]: makes a small Debian root with systemd and logind,
# from the mirror that apt uses.
# The packages are only unpacked, because configuring them takes most of the time of
# debootstrap. The few files that their scripts would create are written below.
set -eu -o pipefail
release=$1 root=$2
mirror=$(cd / && apt-get download --print-uris base-files | sed -E "s|^'(.*)/pool/.*|\1|")
[ -n "$mirror" ] || { echo "apt has no package lists. Run: apt-get update" >&2 && exit 1; }
mkdir -p "$root"
debootstrap --download-only --variant=minbase \
  --include="systemd,dbus,libpam-systemd,procps,iproute2${3:+,$3}" \
  "$release" "$root/download" "$mirror"

mkdir -p "$root"/usr/{bin,sbin,lib,lib64}
for name in bin sbin lib lib64; do ln -s "usr/$name" "$root/$name"; done
database=$root/var/lib/dpkg
mkdir -p "$database"/{info,updates}
for package in "$root"/download/var/cache/apt/archives/*.deb; do
  name=${package##*/}
  info=$database/info/${name%%_*}
  dpkg-deb --fsys-tarfile "$package" |
    tar -xv -C "$root" --keep-directory-symlink --exclude=./usr/share/{doc,info,locale,man,zoneinfo} |
    sed 's|^\./$|./.|; s|^\.||; s|/$||' >"$info.list"
  # dpkg regards the package as installed, so that a test can query it or install it again.
  dpkg-deb --ctrl-tarfile "$package" | tar -x -C "$database/info" --transform "s|^\./\(.\)|${info##*/}.\1|"
  { cat "$info.control" && printf 'Status: install ok installed\n\n'; } >>"$database/status"
done
rm -rf "$root/download"

cd "$root"
cp usr/share/base-passwd/passwd.master etc/passwd
cp usr/share/base-passwd/group.master etc/group
id=100
for name in messagebus sshd haproxy redis; do
  echo "$name:x:$id:$id::/nonexistent:/usr/sbin/nologin" >>etc/passwd
  echo "$name:x:$((id++)):" >>etc/group
done
[ ! -d etc/redis ] || chroot . sh -ec 'mkdir -p "$@"; chown -R redis: "$@"' sh {etc,var/lib,var/log}/redis
mkdir -p usr/local/{bin,sbin} usr/lib/ocf/resource.d etc/alternatives mnt opt srv
rm -rf var/run && ln -s /run var/run
cp usr/share/libc-bin/nsswitch.conf etc
echo '127.0.0.1 localhost' >etc/hosts
ldconfig -r .
echo 0123456789abcdef0123456789abcdef >etc/machine-id
ln -s mawk usr/bin/awk
ln -s which.debianutils usr/bin/which
