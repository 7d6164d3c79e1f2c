#!/bin/sh
# A first installation is checked too, because it may replace a standalone executable.
set -e
case "$1" in install | upgrade) ;; *) exit 0 ;; esac

@REFUSE_OLD_AGENTS@
[ -n "$DPKG_ROOT" ] || refuse_old_agents
