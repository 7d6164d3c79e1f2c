# Runs in the root of a new system, and makes it resemble a new RHEL server: it enforces SELinux,
# runs firewalld, and has no io_uring. Its data disk has sectors of 4 KiB.
sed -i 's/^SELINUX=.*/SELINUX=enforcing/' /etc/selinux/config
echo 'kernel.io_uring_disabled = 2' >/etc/sysctl.d/lab.conf

# User-mode Linux has no nftables for IPv4.
update-alternatives --set iptables /usr/sbin/iptables-legacy
update-alternatives --set ip6tables /usr/sbin/ip6tables-legacy
sed -i 's/^FirewallBackend=.*/FirewallBackend=iptables/' /etc/firewalld/firewalld.conf
# Debian's policy does not let firewalld answer on D-Bus, so it would fail to start.
echo '(typepermissive firewalld_t)' >/tmp/lab.cil
semodule --noreload --install /tmp/lab.cil
# The manual requires executable memory.
setsebool -N -P allow_execmem on

cd /etc/systemd/system
# The disks of User-mode Linux always have sectors of 512 bytes.
cat >lab-sectors.service <<'UNIT'
[Unit]
DefaultDependencies=no
Before=sysinit.target

[Service]
Type=oneshot
ExecStart=bash -ec '[ -b /dev/vdc ] || exit 0; modprobe loop; \
  ln -sf $$(losetup --find --show --sector-size 4096 --direct-io=on /dev/vdc) /dev/vdc'

[Install]
WantedBy=sysinit.target
UNIT
# The commands of a trial run in the domain of an administrator's shell.
sed -i '/^\[Service]/a SELinuxContext=unconfined_u:unconfined_r:unconfined_t:s0-s0:c0.c1023' \
  lab-commands.service
systemctl enable firewalld.service lab-sectors.service

setfiles -F -m -e /proc /etc/selinux/default/contexts/files/file_contexts /
