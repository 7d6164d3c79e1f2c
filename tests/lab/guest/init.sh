#!/bin/busybox sh
# The init program of a guest. It sets up the disks and the network, and then starts systemd.
/bin/busybox --install -s /bin
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t devtmpfs devtmpfs /dev
if [ -b /dev/ubda ]; then
  # User-mode Linux: its disks get the names that they have under QEMU.
  for disk in /dev/ubd?; do ln -s "$disk" "/dev/vd${disk#/dev/ubd}"; done
else
  while read -r module; do insmod "/modules/$module"; done </modules/order
  until [ -b /dev/vda ] && [ -b /dev/vdb ]; do usleep 20000; done
fi

card=0
for word in $(cat /proc/cmdline); do
  case $word in lab.address=*)
    ip address add "${word#*=}" dev "eth$card"
    ip link set "eth$card" up
    card=$((card + 1))
    ;;
  esac
done

mount /dev/vda /root
mount -o ro /dev/vdb /root/usr/local/bin
# An image without the modules of this kernel runs on the host's User-mode Linux.
[ -d "/root/usr/lib/modules/$(uname -r)" ] ||
  mount -t hostfs -o ro,/usr/lib/uml/modules none /root/usr/lib/modules
mount --move /dev /root/dev
umount /proc /sys
exec switch_root /root /lib/systemd/systemd
