#!/bin/sh
# Boots a machine for a guide: systemd as process 1 of new namespaces, with its own /etc, /var, /run,
# /srv, /dev and /usr/local. All but /run and /dev are kept in DIRECTORY from one boot to the next.
# The rest of /usr is that of ROOT, and is read-only.
# Prints the ID of process 1 once those directories are in place, and ends when that process does.
#
# Usage: machine.sh NETWORK_NAMESPACE DIRECTORY NAME EXECUTABLE ROOT   (as root)
set -eu
namespace=$1 directory=$2 name=$3 executable=$4 root=$5

case ${BASCULE_STAGE-} in
'')
  BASCULE_STAGE=outside exec unshare --mount sh "$0" "$@"
  ;;

outside)
  # This shell is outside the network namespace, so it survives the machine and removes its cgroup.
  mount -t cgroup2 cgroup2 /mnt
  group=/mnt$(sed -n 's/^0:://p' /proc/self/cgroup)/bascule-guide-$$
  mkdir "$group"
  trap : INT TERM
  BASCULE_STAGE=inside sh -c 'echo $$ >"$0/cgroup.procs" && exec "$@"' "$group" \
    ip netns exec "$namespace" unshare --mount --pid --fork --kill-child --cgroup --uts --ipc \
    sh "$0" "$@" &
  wait 2>/dev/null || :
  for _ in $(seq 50); do
    find "$group" -depth -type d -exec rmdir {} + 2>/dev/null && break || sleep 0.1
  done
  ;;

inside)
  read -r pid _ </proc/self/stat
  cd "$directory"
  hostname "$name"
  mount -t proc proc /proc
  mount -t cgroup2 cgroup2 /sys/fs/cgroup
  mkdir -p dev local/bin local/sbin srv
  touch local/bin/bascule
  mount --bind "$executable" local/bin/bascule
  mount -t tmpfs tmpfs dev
  cp -a /dev/null /dev/zero /dev/random /dev/urandom dev
  ln -s /proc/self/fd dev/fd
  touch dev/console dev/log
  mount --no-mtab --bind -o ro "$root/usr" /usr
  for own in dev:/dev etc:/etc local:/usr/local srv:/srv units:/usr/lib/systemd/system var:/var; do
    mount --no-mtab --rbind "${own%:*}" "${own#*:}"
  done
  for empty in /run /tmp /usr/lib/systemd/system-generators; do mount -t tmpfs tmpfs "$empty"; done
  cd /
  echo "$pid"
  exec env -i container=test /lib/systemd/systemd --system --unit=multi-user.target \
    --log-target=console --show-status=no >/dev/null
  ;;
esac
