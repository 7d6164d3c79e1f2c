#!/bin/sh
# Starts no agent, as a new node has no configuration, and moves no group: one that runs is restarted
# in place, or left alone where it refuses that.
set -e
[ "$1" = configure ] || exit 0

runs=no
if [ -z "$DPKG_ROOT" ] && [ -d /run/systemd/system ]; then
  systemctl --system daemon-reload || true
  if systemctl --quiet is-active bascule.service; then runs=yes; fi
fi

for file in /usr/local/bin/bascule /etc/systemd/system/bascule.service; do
  if [ -f "$DPKG_ROOT$file" ]; then
    echo "bascule: $file is used in place of the package's; remove it, then:"
    echo "  systemctl reenable bascule"
  fi
done
for file in "$DPKG_ROOT"/etc/systemd/system/bascule.service.d/*.conf; do
  if grep -qs '^Exec.*/usr/local/bin/bascule' "$file"; then
    echo "bascule: ${file#"$DPKG_ROOT"} names /usr/local/bin/bascule; write /usr/bin/bascule there"
  fi
done

if [ $runs = yes ] && bascule restart; then
  :
elif [ $runs = yes ]; then
  echo "bascule: the agent and its services run on, with the former program. One node after the other,"
  echo "the standby first, while \"bascule status\" shows all disks UpToDate (groups are handed over):"
  echo "  systemctl restart bascule"
elif [ -n "$2" ] || [ -e "$DPKG_ROOT/etc/bascule/bascule.toml" ]; then
  echo "bascule: no agent was started or stopped; one that runs has the former program until its restart."
  echo "Where none runs: systemctl enable --now bascule"
else
  echo "bascule: to set a cluster up, say on one of its servers: bascule init"
fi
