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
debootstrap --download-only --variant=minbase --exclude=apt \
  --include="systemd,dbus,libpam-systemd,procps,iproute2${3:+,$3}" \
  "$release" "$root/download" "$mirror"

mkdir -p "$root"/usr/{bin,sbin,lib,lib64}
for name in bin sbin lib lib64; do ln -s "usr/$name" "$root/$name"; done
for package in "$root"/download/var/cache/apt/archives/*.deb; do
  dpkg-deb --fsys-tarfile "$package" |
    tar -x -C "$root" --keep-directory-symlink --exclude=./usr/share/{doc,info,locale,man,zoneinfo}
done
rm -rf "$root/download"

cd "$root"
cp usr/share/base-passwd/passwd.master etc/passwd
cp usr/share/base-passwd/group.master etc/group
echo 'messagebus:x:100:101::/nonexistent:/usr/sbin/nologin' >>etc/passwd
echo 'messagebus:x:101:' >>etc/group
echo 0123456789abcdef0123456789abcdef >etc/machine-id
ln -s mawk usr/bin/awk
ln -s which.debianutils usr/bin/which
