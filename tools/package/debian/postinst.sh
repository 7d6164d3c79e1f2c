#!/bin/sh
# Does not start an agent, because a new node has no configuration, and never moves a group. A running
# agent is restarted in place. If it refuses, it keeps running the previous version. A witness
# that has root without needing it is restarted under its own account.
set -e
[ "$1" = configure ] || exit 0

# A start gate is open if the executable that it names is missing, so it must name the packaged one.
for gate in "$DPKG_ROOT"/etc/systemd/system/*.d/zz-bascule-gate.conf; do
  [ ! -f "$gate" ] || sed -i 's,|!/usr/local/bin/bascule$,|!/usr/bin/bascule,' "$gate"
done

runs=no
if [ -z "$DPKG_ROOT" ] && [ -d /run/systemd/system ]; then
  systemctl --system daemon-reload || true
  # A witness that cannot change its account now keeps running, and the command reports why.
  bascule confine --quiet || true
  if systemctl --quiet is-active bascule.service; then runs=yes; fi
  deb-systemd-invoke reload 'bascule-witness@*.service' || true
fi

for file in /usr/local/bin/bascule /etc/systemd/system/bascule.service; do
  if [ -f "$DPKG_ROOT$file" ]; then
    echo "bascule: $file takes precedence over the packaged file. Remove it, then run:"
    echo "  systemctl reenable bascule"
  fi
done
for file in "$DPKG_ROOT"/etc/systemd/system/bascule.service.d/*.conf; do
  if grep -qs '^Exec.*/usr/local/bin/bascule' "$file"; then
    echo "bascule: ${file#"$DPKG_ROOT"} refers to /usr/local/bin/bascule. Change it to /usr/bin/bascule."
  fi
done

if [ $runs = yes ] && bascule restart; then
  :
elif [ $runs = yes ]; then
  echo "bascule: the agent could not be restarted in place and is still running the previous version."
  echo "Remove the cause above. \"bascule health\" shows the command that completes the upgrade."
elif [ -n "$2" ] || [ -e "$DPKG_ROOT/etc/bascule/bascule.toml" ]; then
  echo "bascule: no agent was started or stopped. A running agent uses the previous version until it"
  echo "is restarted. To start the agent, run \"systemctl enable --now bascule\"."
else
  echo "bascule: to set up a cluster, run \"bascule init\" on one of its servers."
fi
