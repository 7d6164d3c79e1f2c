/**
 * The Debian packages that provide the programs that tests need.
 *
 * @module
 */

/** For each package, the names of its programs and files as a skipped test reports them. */
export const PACKAGES: Readonly<Record<string, readonly string[]>> = {
  "btrfs-progs": ["mkfs.btrfs"],
  "chromium": ["chromium"],
  "cpio": ["cpio"],
  "cryptsetup-bin": ["cryptsetup"],
  "curl": ["curl"],
  "dbus": ["dbus-daemon"],
  "debootstrap": ["debootstrap"],
  "dosfstools": ["mkfs.vfat", "mkfs.fat"],
  "e2fsprogs": ["mkfs.ext4", "mkfs.ext3", "mkfs.ext2", "mke2fs", "e2fsck"],
  "faketime": ["faketime"],
  "fdisk": ["sfdisk"],
  "fence-agents": ["/usr/sbin/fence_ipmilan", "/usr/sbin/fence_dummy"],
  "fio": ["fio"],
  "fuse3": ["fusermount3"],
  "gcc": ["cc"],
  "gdisk": ["sgdisk"],
  "groff-base": ["groff"],
  "gdb": ["gdb"],
  "haproxy": ["haproxy"],
  "heartbeat": ["/etc/ha.d/resource.d/IPaddr2"],
  "ipmitool": ["ipmitool"],
  "iproute2": ["ip", "ss", "tc"],
  "iputils-arping": ["arping"],
  "iputils-ping": ["ping"],
  "keepalived": ["keepalived"],
  "kmod": ["depmod"],
  "libc6-dev": ["cc"],
  "libnbd-bin": ["nbdcopy", "nbdinfo", "nbdfuse"],
  "libpam-systemd": ["/usr/share/pam-configs/systemd"],
  "libvirt-clients": ["virsh"],
  "libvirt-daemon": ["libvirtd"],
  "lvm2": ["lvm", "pvcreate"],
  "nbd-client": ["nbd-client"],
  "nbdkit": ["nbdkit"],
  "nftables": ["nft"],
  "nut-server": ["/lib/nut/upsd", "/lib/nut/dummy-ups"],
  "openipmi": ["ipmi_sim"],
  "openssh-client": ["ssh"],
  "openssh-server": ["sshd", "/usr/sbin/sshd"],
  "openssl": ["openssl"],
  "ovmf": ["/usr/share/OVMF/OVMF_CODE_4M.fd"],
  "postgresql": ["postgresql", "psql"],
  "procps": ["ps", "pgrep", "kill", "sysctl"],
  "prometheus": ["prometheus", "promtool"],
  "python3": ["python3", "/usr/bin/python3"],
  "python3-libnbd": ["nbdsh"],
  "qemu-block-extra": ["qemu-img"],
  "qemu-system-x86": ["qemu-system-x86_64"],
  "qemu-utils": ["qemu-img", "qemu-io", "qemu-nbd"],
  "resource-agents": ["resource-agents", "/usr/lib/ocf/resource.d/heartbeat/IPaddr2"],
  "swtpm-tools": ["swtpm_setup"],
  "systemd": ["systemctl", "systemd-analyze"],
  "tcpdump": ["tcpdump"],
  "user-mode-linux": ["linux.uml"],
  "xfsprogs": ["mkfs.xfs", "xfs_io", "xfs_repair"],
  "xz-utils": ["xz"],
};

/** The packages that provide these programs and files. */
export function packagesFor(needs: readonly string[]): string[] {
  return Object.keys(PACKAGES).filter((name) => PACKAGES[name]!.some((it) => needs.includes(it)));
}
