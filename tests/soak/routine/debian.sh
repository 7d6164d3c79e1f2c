#!/bin/bash
# debian.sh FOLDER SCRIPT: installs a Debian 12 server from the mirror that apt uses, and runs a script
# in it. The packages stay in apt's cache, so that a machine can install them again without a network.
set -eu -o pipefail
root=$1
mirror=$(cd / && apt-get download --print-uris base-files | sed -E "s|^'(.*)/pool/.*|\1|")
[ -n "$mirror" ] || { echo "apt has no package lists. Run: apt-get update" >&2 && exit 1; }
debootstrap --variant=minbase --include=eatmydata bookworm "$root" "$mirror"

cd "$root"
printf 'path-exclude /usr/share/%s/*\n' man locale >etc/dpkg/dpkg.cfg.d/small
printf '#!/bin/sh\nexit 101\n' | install /dev/stdin usr/sbin/policy-rc.d
unshare --mount --pid --fork --kill-child sh -ec \
  'mount --rbind /dev dev; mount -t proc proc proc; exec chroot . "$@"' sh \
  env -u TMPDIR DEBIAN_FRONTEND=noninteractive LC_ALL=C.UTF-8 eatmydata sh -ec '
    apt-get update
    apt-get install -y --no-install-recommends systemd systemd-sysv dbus procps iproute2 cron \
      logrotate openssh-server e2fsprogs python3
    eval "$0"' "$2"

rm -f usr/sbin/policy-rc.d etc/hostname var/lib/dbus/machine-id
: >etc/machine-id
: >etc/resolv.conf
# These units need a console or a mirror, or would act on the kernel that all machines share.
for unit in console-getty.service getty-static.service apt-daily.timer apt-daily-upgrade.timer \
  e2scrub_all.timer e2scrub_reap.service fstrim.timer systemd-binfmt.service; do
  ln -s /dev/null "etc/systemd/system/$unit"
done
