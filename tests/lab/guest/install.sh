#!/bin/bash
# install.sh FOLDER DISK: makes DISK, a Debian of this machine's release and from its sources, in FOLDER.
set -eu -o pipefail
here=$(dirname "$0") root=$1/root disk=$2
export DEBIAN_FRONTEND=noninteractive LC_ALL=C.UTF-8
packages=(
  systemd-sysv dbus kmod iproute2 iputils-arping iputils-ping procps psmisc socat busybox-static
  openssh-server curl wget net-tools iptables lsof
  nginx apache2 postgresql nfs-kernel-server rsync vsftpd bind9 bind9-host
  resource-agents heartbeat podman crun
  haproxy ipmitool openipmi lvm2 cryptsetup-bin udev
)
command -v debootstrap >/dev/null || { echo "this image needs: apt install debootstrap" >&2 && exit 1; }

cd "$1"
. /etc/os-release
mirror=$(apt-get download --print-uris base-files | sed -E "s|^'(.*)/pool/.*|\1|")
mkdir -p "$root/etc/dpkg/dpkg.cfg.d"
echo force-unsafe-io >"$root/etc/dpkg/dpkg.cfg.d/lab"
debootstrap --variant=minbase "$VERSION_CODENAME" "$root" "$mirror"

mkdir -p "$root/packages/partial"
apt-get -qq -y -o "Dir::State::status=$root/var/lib/dpkg/status" -o "Dir::Cache::archives=$root/packages" \
  -o APT::Sandbox::User=root --no-install-recommends --download-only install "${packages[@]}"
rm -rf "$root"/var/lib/apt/lists/* "$root/etc/apt/sources.list"
: >"$root/etc/resolv.conf"
printf '%s\n' '127.0.0.1 localhost' '10.89.0.1 node1' '10.89.0.2 node2' '10.89.0.3 witness' \
  >"$root/etc/hosts"
printf '#!/bin/sh\nexit 101\n' | install /dev/stdin "$root/usr/sbin/policy-rc.d"
hostname localhost
mount -t proc -o ro proc "$root/proc"
unshare --net chroot "$root" sh -c 'apt-get -qq -y --no-install-recommends install /packages/*.deb'
umount "$root/proc"

# The kernel comes from outside: only its modules are needed.
kernel=$(apt-cache depends linux-image-amd64 | sed -n 's/.*Depends: //p')
apt-get -qq -o APT::Sandbox::User=root download "$kernel"
dpkg-deb --fsys-tarfile "$kernel"_*.deb | tar -x -C "$root" --keep-directory-symlink \
  --exclude={gpu,media,sound,wireless,ethernet,scsi,usb} --wildcards '*/lib/modules'
depmod -b "$root" "${kernel#linux-image-}"

# No service starts at boot: that is the cluster's part, or the trial's.
rm -rf "$root"/etc/systemd/system/*.wants "$root"/etc/rc[2-5S].d/S* "$root"/{packages,var/cache/apt/archives/*} \
  "$root"/etc/{hostname,dpkg/dpkg.cfg.d/lab} "$root/usr/sbin/policy-rc.d"
cp "$here/commands.sh" "$root/usr/local/lib/"
cp "$here/lab-commands.service" "$root/etc/systemd/system/"
chroot "$root" systemctl enable lab-commands.service
chroot "$root" systemctl mask getty.target systemd-logind.service modprobe@.service
# Only the trials that need udev start it, because it slows down the boot.
chroot "$root" systemctl mask systemd-udevd{.service,-control.socket,-kernel.socket} systemd-udev-trigger.service
mke2fs -q -F -t ext4 -m 0 -E lazy_itable_init=0 -d "$root" "$disk" 3G
