#!/bin/sh
# power.sh [VOLUME BYTES DEADTIME]: keeps a machine on until standard input ends, which also happens
# if the test is killed. The machine has the volume as /dev/VOLUME, and its files disk/vd? as
# /dev/vd?. host.ts sets the environment.
set -eu
here=${0%/*} driver='' loops=''

power_off() {
  set +e
  echo 1 >"$CGROUP/cgroup.freeze"
  rm -f "$STATE/init"
  # The driver dies first, so that unsynced data are lost, and no process can wait for the device.
  [ -z "$driver" ] || kill -9 "$driver"
  echo 1 >"$CGROUP/cgroup.kill"
  wait
  # Only now may another program get these devices, because the machine had nodes for them.
  for loop in $loops; do losetup --detach "$loop"; done
}
trap power_off EXIT
trap exit HUP INT TERM

# attach FILE NAME: gives the machine a file as the block device /dev/NAME.
attach() {
  loop=$(losetup --find --show "$1")
  loops="$loops $loop"
  cp -a "$loop" "$STATE/root/dev/$2"
}

mount -t tmpfs -o mode=755 dev "$STATE/root/dev"
for disk in "$SITE/$NAME"/disk/vd?; do
  [ ! -e "$disk" ] || attach "$disk" "${disk##*/}"
done
if [ $# -gt 0 ]; then
  rm -f "$STATE/device.loop"
  : >"$STATE/device"
  setpriv --pdeathsig KILL /usr/bin/python3 -SE "$here/device.py" \
    "$STATE/device" "$SITE/$NAME/run/$1.sock" "$@" &
  driver=$!
  until [ -s "$STATE/device" ]; do kill -0 "$driver" && sleep 0.05 || exit 1; done
  attach "$STATE/device" "$1"
  ln -s "$loop" "$STATE/device.loop"
fi

sh -ec 'echo $$ >"$CGROUP/cgroup.procs"; exec "$@"' sh ip netns exec "$NETWORK" \
  unshare --mount --pid --fork --kill-child --cgroup --uts --ipc sh "$here/boot.sh" &
read -r _ || :
