#!/bin/bash
# install.sh CODENAME FOLDER OUTPUT [apparmor|selinux]: installs that Debian release in FOLDER, from
# the apt that APT_CONFIG selects. The folder OUTPUT receives its root disk and its User-mode Linux.
# A system with a security policy has only the services that its trials use.
set -eu -o pipefail
here=$(dirname "$0") codename=$1 root=$2/root output=$3 policy=${4-}
export DEBIAN_FRONTEND=noninteractive LC_ALL=C.UTF-8
packages=(
  systemd-sysv dbus libpam-systemd udev lvm2 e2fsprogs
  kmod iproute2 iputils-arping iputils-ping procps psmisc socat busybox-static
  openssh-server curl wget net-tools iptables lsof
  nginx mariadb-server rsync bind9 bind9-host
)
services=(
  apache2 postgresql nfs-kernel-server vsftpd
  resource-agents heartbeat podman crun docker.io docker-compose
  haproxy keepalived ipvsadm fence-agents ipmitool openipmi cryptsetup-bin ocfs2-tools gfs2-utils
  libvirt-daemon-system libvirt-clients qemu-system-x86 qemu-utils ovmf swtpm swtpm-tools
)
[ "$codename" = bookworm ] || services+=(systemd-cryptsetup docker-cli)
case $policy in
apparmor) packages+=(apparmor) ;;
selinux) packages+=(selinux-policy-default policycoreutils selinux-utils firewalld) ;;
*) packages+=("${services[@]}") ;;
esac
command -v debootstrap >/dev/null || { echo "this image needs: apt install debootstrap" >&2 && exit 1; }

cd "$2"
mirror=$(apt-get download --print-uris base-files | sed -E "s|^'(.*)/pool/.*|\1|")
mkdir -p "$root/etc/dpkg/dpkg.cfg.d"
echo force-unsafe-io >"$root/etc/dpkg/dpkg.cfg.d/lab"
debootstrap --variant=minbase "$codename" "$root" "$mirror"

mkdir -p "$root/packages/partial"
apt-get -qq -y -o "Dir::State::status=$root/var/lib/dpkg/status" -o "Dir::Cache::archives=$root/packages" \
  --no-install-recommends --download-only install "${packages[@]}"
rm -rf "$root"/var/lib/apt/lists/* "$root/etc/apt/sources.list"
: >"$root/etc/resolv.conf"
printf '%s\n' '127.0.0.1 localhost' '10.89.0.1 node1' '10.89.0.2 node2' '10.89.0.3 witness' \
  >"$root/etc/hosts"
printf '#!/bin/sh\nexit 101\n' | install /dev/stdin "$root/usr/sbin/policy-rc.d"
hostname localhost
mount -t proc -o ro proc "$root/proc"
env -u APT_CONFIG unshare --net chroot "$root" sh -c 'apt-get -qq -y --no-install-recommends install /packages/*.deb'
umount "$root/proc"
# A trial reinstalls this package, and guests cannot reach a mirror.
mv "$root"/packages/mariadb-server_*.deb "$root/var/cache/"

# The host supplies the kernel at boot, so the image needs only its modules.
kernel=$(apt-cache depends linux-image-amd64 | sed -n 's/.*Depends: //p')
apt-get -qq download "$kernel" user-mode-linux
dpkg-deb --fsys-tarfile "$kernel"_*.deb | tar -x -C "$root" --keep-directory-symlink \
  --exclude={gpu,media,sound,wireless,ethernet,scsi,usb} --wildcards '*/lib/modules'
dpkg-deb --extract user-mode-linux_*.deb uml
mv uml/usr/lib/uml/modules/* "$root/usr/lib/modules/"
for modules in "$root"/usr/lib/modules/*; do chroot "$root" depmod "${modules##*/}"; done
# User-mode Linux may need a newer C library than the host has, and cannot be started through ld.so.
# The loader's path in the executable is therefore replaced by a relative path of the same length.
mkdir -p "$output"
LC_ALL=C sed 's|/lib64/ld-linux-x86-64|./././/ld-linux-x86-64|' uml/usr/bin/linux.uml |
  install /dev/stdin "$output/linux.uml"
cp "$root"/usr/lib/x86_64-linux-gnu/{ld-linux-x86-64.so.2,libc.so.6} "$output/"

# Disable services at boot, because the cluster or the test starts them.
rm -rf "$root"/etc/systemd/system/*.wants "$root"/etc/rc[2-5S].d/S* "$root"/{packages,var/cache/apt/archives/*} \
  "$root"/etc/{hostname,dpkg/dpkg.cfg.d/lab} "$root/usr/sbin/policy-rc.d"
cp "$here/commands.sh" "$root/usr/local/lib/"
cp "$here/lab-commands.service" "$root/etc/systemd/system/"
chroot "$root" systemctl enable lab-commands.service
# LVM's own units stay, as do udev and logind, because they act on the devices and processes of groups.
chroot "$root" systemctl enable lvm2-monitor.service lvm2-lvmpolld.socket blk-availability.service dm-event.socket
chroot "$root" systemctl mask getty.target modprobe@.service
[ -z "$policy" ] || chroot "$root" bash -eu <"$here/$policy.sh"
mke2fs -q -F -t ext4 -m 0 -E lazy_itable_init=0 -d "$root" "$output/root.img" "$(($(du -sm "$root" | cut -f 1) + 1024))M"
