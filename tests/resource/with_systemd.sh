#!/bin/sh
# Runs a command beside a real systemd of its own, in namespaces that vanish with it: nothing of this
# machine is seen or changed by its units. Exit code 77: systemd cannot run on this machine.
#
# Usage: with_systemd.sh COMMAND…   (as root)
#
# BASCULE_ROOT: the root folder whose systemd runs, by default /. It is seen through an overlay.
# BASCULE_SHARED: further files and folders of this machine to make visible, separated by colons.
# The command finds the pid that systemd has outside its namespace in BASCULE_SYSTEMD.
set -eu

case ${BASCULE_STAGE-} in
'')
  for program in unshare nsenter systemctl /lib/systemd/systemd; do
    command -v "$program" >/dev/null || exit 77
  done
  BASCULE_STAGE=outside exec unshare --mount sh "$0" "$@" || exit 77
  ;;

outside)
  # Use a separate control group, which is removed at the end.
  mount --make-rprivate / && mount -t tmpfs tmpfs /mnt && mkdir /mnt/cgroup || exit 77
  mount -t cgroup2 cgroup2 /mnt/cgroup || exit 77
  group=/mnt/cgroup$(sed -n 's/^0:://p' /proc/self/cgroup)/bascule-systemd-$$
  mkdir "$group" || exit 77
  group=$group BASCULE_STAGE=inside sh -c 'echo $$ >"$group/cgroup.procs" &&
    exec unshare --mount --pid --fork --kill-child --cgroup --uts --ipc --net sh "$0"' "$0" \
    >/mnt/log 2>&1 &
  parent=$!
  system=
  end() {
    [ -z "$system" ] || kill -9 "$system" 2>/dev/null || :
    wait "$parent" 2>/dev/null || :
    for _ in 1 2 3 4 5 6 7 8 9; do
      find "$group" -depth -type d -exec rmdir {} + 2>/dev/null && break || sleep 0.1
    done
  }
  trap end EXIT
  trap 'exit 143' INT TERM
  unset BASCULE_STAGE
  for _ in $(seq 300); do
    system=$(cat "/proc/$parent/task/$parent/children" 2>/dev/null || :)
    system=${system% }
    state=$([ -z "$system" ] || nsenter -t "$system" -m -p systemctl is-system-running 2>&1 || :)
    [ "$state" != running ] || break
    sleep 0.1
  done
  if [ "$state" != running ]; then
    echo "systemd does not run: $state" && cat /mnt/log
    exit 77
  fi >&2
  code=0
  BASCULE_SYSTEMD=$system nsenter -t "$system" -m -p -n -C "$@" || code=$?
  exit "$code"
  ;;

inside)
  mount --make-rprivate /
  mkdir /mnt/upper /mnt/work /mnt/root
  mount -t overlay -o "lowerdir=${BASCULE_ROOT:-/},upperdir=/mnt/upper,workdir=/mnt/work" overlay /mnt/root
  cd /mnt/root
  for hidden in dev run usr/lib/systemd/system usr/lib/systemd/system-generators etc/systemd/system; do
    mkdir -p "$hidden" && mount -t tmpfs -o mode=755 tmpfs "$hidden"
  done
  cp -a /dev/null /dev/zero /dev/random /dev/urandom dev/
  : >dev/console
  mkdir -p proc sys mnt
  mount -t proc proc proc
  mount --bind -o ro proc/sys proc/sys
  mount -t sysfs -o ro sysfs sys
  mount -t cgroup2 cgroup2 sys/fs/cgroup
  IFS=:
  for shared in ${BASCULE_SHARED-}; do
    if [ -d "$shared" ]; then mkdir -p ".$shared"; else mkdir -p ".${shared%/*}" && : >>".$shared"; fi
    mount --rbind "$shared" ".$shared"
  done
  unset IFS
  pivot_root . mnt && umount -l /mnt && cd /
  for target in sysinit basic multi-user shutdown; do
    printf '[Unit]\nDescription=%s\nDefaultDependencies=no\n' "$target" \
      >"/usr/lib/systemd/system/$target.target"
  done
  mkdir -p /run/systemd/journald.conf.d
  printf '[Journal]\nStorage=volatile\n' >/run/systemd/journald.conf.d/test.conf
  printf '[Unit]\nDefaultDependencies=no\n[Service]\nType=notify\nExecStart=%s\n' \
    /lib/systemd/systemd-journald >/usr/lib/systemd/system/systemd-journald.service
  # Set up D-Bus and logind as on a server. logind runs only in the tests that start it.
  cd /usr/lib/systemd/system
  printf '[Unit]\nDefaultDependencies=no\n[Socket]\nListenStream=/run/dbus/system_bus_socket\n' >dbus.socket
  printf '[Unit]\nDefaultDependencies=no\nRequires=dbus.socket\n[Service]\nExecStart=%s\n' \
    '/usr/bin/dbus-daemon --system --address=systemd: --nofork --nopidfile --systemd-activation' >dbus.service
  printf '[Unit]\nWants=dbus.service\nAfter=dbus.service\n[Service]\nType=notify\nExecStart=%s\n' \
    /lib/systemd/systemd-logind >systemd-logind.service
  printf '[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/true\n' |
    tee user@.service >user-runtime-dir@.service
  printf '%s\n' 'auth sufficient pam_rootok.so' 'account required pam_permit.so' \
    'session required pam_permit.so' 'session optional pam_systemd.so' |
    tee /etc/pam.d/su-l >/etc/pam.d/runuser-l
  : >/etc/pam.d/other
  cd /
  unset BASCULE_STAGE group
  export container=test
  exec /lib/systemd/systemd --system --unit=basic.target --log-target=console --show-status=no
  ;;
esac
