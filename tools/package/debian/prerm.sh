#!/bin/sh
# Only a removal stops the agent, which hands its groups over to another node. If the agent cannot be
# stopped, the package stays installed.
set -e
if [ "$1" = remove ] && [ -z "$DPKG_ROOT" ] && [ -d /run/systemd/system ]; then
  deb-systemd-invoke stop bascule.service 'bascule-witness@*.service'
  bascule confine --undo --quiet || true
fi
