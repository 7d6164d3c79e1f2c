#!/bin/sh
# Even a purge keeps the configuration, the key and the state directory, which may contain the
# metadata of a volume.
set -e
case "$1" in remove | purge) ;; *) exit 0 ;; esac

# The start gates and the setting of NetworkManager stay if a manually installed executable takes the
# place of the package.
if [ ! -e "$DPKG_ROOT/usr/local/bin/bascule" ]; then
  for gate in "$DPKG_ROOT"/etc/systemd/system/*.d/zz-bascule-gate.conf; do
    rm -f "$gate"
    rmdir "${gate%/*}" 2>/dev/null || true
  done
  rm -f "$DPKG_ROOT"/etc/NetworkManager/conf.d/00-bascule-*.conf
else
  for gate in "$DPKG_ROOT"/etc/systemd/system/*.d/zz-bascule-gate.conf; do
    [ ! -f "$gate" ] || sed -i 's,|!/usr/bin/bascule$,|!/usr/local/bin/bascule,' "$gate"
  done
fi
if [ "$1" = purge ]; then
  # Keep the link if it belongs to a manually installed unit.
  [ -f "$DPKG_ROOT/etc/systemd/system/bascule.service" ] ||
    rm -f "$DPKG_ROOT/etc/systemd/system/multi-user.target.wants/bascule.service"
  [ -f "$DPKG_ROOT/etc/systemd/system/bascule-witness@.service" ] ||
    rm -f "$DPKG_ROOT"/etc/systemd/system/multi-user.target.wants/bascule-witness@*.service
  for folder in /etc/bascule /var/lib/bascule /var/lib/bascule-witness; do
    if [ -n "$(ls -A "$DPKG_ROOT$folder" 2>/dev/null)" ]; then
      echo "bascule: $folder was not removed. Delete it manually when no cluster needs it."
    fi
  done
  # The account stays while a unit uses it, or while a later account could inherit its files.
  if [ -z "$DPKG_ROOT" ] && id bascule-witness >/dev/null 2>&1 &&
    ! grep -qs '^User=' /etc/systemd/system/*.d/witness-account.conf &&
    [ -z "$(find /etc/bascule /var/lib/bascule* -user bascule-witness 2>/dev/null)" ]; then
    userdel bascule-witness || true
  fi
fi
if [ -z "$DPKG_ROOT" ] && [ -d /run/systemd/system ]; then
  systemctl --system daemon-reload || true
fi
