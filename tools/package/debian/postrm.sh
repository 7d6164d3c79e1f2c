#!/bin/sh
# Even a purge keeps configuration, key and state: the state may hold a volume's metadata.
set -e
case "$1" in remove | purge) ;; *) exit 0 ;; esac

if [ "$1" = purge ]; then
  # Unless it is that of a unit which was installed by hand.
  [ -f "$DPKG_ROOT/etc/systemd/system/bascule.service" ] ||
    rm -f "$DPKG_ROOT/etc/systemd/system/multi-user.target.wants/bascule.service"
  for folder in /etc/bascule /var/lib/bascule; do
    if [ -n "$(ls -A "$DPKG_ROOT$folder" 2>/dev/null)" ]; then
      echo "bascule: $folder is kept; remove it yourself when no cluster needs it"
    fi
  done
fi
if [ -z "$DPKG_ROOT" ] && [ -d /run/systemd/system ]; then
  systemctl --system daemon-reload || true
fi
