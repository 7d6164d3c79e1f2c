#!/bin/sh
# The first process of a machine. It assembles the root file system and becomes systemd, which can
# reach neither the devices nor the kernel settings of the machine that runs the test.
set -eu
read -r pid _ </proc/self/stat
hostname "$NAME"
cd "$STATE/root"
mount -t tmpfs -o mode=755 run run
mkdir run/sshd run/old dev/pts dev/shm
for name in null zero full random urandom tty fuse; do cp -a "/dev/$name" dev; done
mknod -m 666 dev/ptmx c 5 2
ln -s /proc/self/fd dev/fd
: >dev/console
mount -t proc proc proc
mount --bind proc/sys/net proc/sys/net
mount --rbind proc/sys proc/sys
mount -o remount,bind,ro proc/sys
cat /proc/sys/kernel/random/uuid >run/boot_id
mount --bind run/boot_id proc/sys/kernel/random/boot_id
mount -t sysfs sysfs sys
mount -o remount,bind,ro sys
mount -t tmpfs cgroup sys/fs/cgroup
mount -t cgroup2 cgroup2 sys/fs/cgroup
mkdir -p ".$SITE" ".$PROJECT" ".$OUTER_PROC"
mount --bind -o ro "$PROJECT" ".$PROJECT"
mount --bind -o ro /proc ".$OUTER_PROC"
mount --rbind "$SITE" ".$SITE"
mount --bind "$SITE/$NAME/etc" ".$SITE/etc"
exec 3>"$STATE/init"
pivot_root . run/old
cd /
umount -l run/old
mount --make-rshared /
# Commands may enter the machine only now, or they would change the files of the outer machine.
echo "$pid" >&3
exec env -i container=test /lib/systemd/systemd --system --unit=multi-user.target \
  --log-target=console --show-status=no 3>&-
