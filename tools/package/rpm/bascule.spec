# tools/package/rpm.ts prepares the files, and replaces the words between at signs.

# strip(1) would remove the runtime and the program, which follow the launcher in the executable.
%global __os_install_post %{nil}
%global debug_package %{nil}
%global _build_id_links none
%global _binary_filedigest_algorithm 8
# Identical inputs produce an identical package.
%global _buildhost reproducible
%global use_source_date_epoch_as_buildtime 1
%global clamp_mtime_to_source_date_epoch 1

Name: bascule
Version: @VERSION@
Release: 1
Summary: High availability for two or three Linux machines
License: MIT AND ISC AND Apache-2.0 AND BSD-3-Clause
Group: System Environment/Daemons
Packager: @MAINTAINER@
# rpmbuild sees only the launcher, which needs no library.
AutoReqProv: no
Requires: libc.so.6(GLIBC_2.27)(64bit)
Requires: libgcc_s.so.1()(64bit)
Requires: (libcrypto.so.3()(64bit) or libcrypto.so.1.1()(64bit))
Requires: /usr/bin/kill
Requires(pre): coreutils, gawk, sed
Recommends: kmod, openssh-clients

%description
@DESCRIPTION@

%install
mkdir -p %{buildroot}
cp -a %{_topdir}/usr %{_topdir}/etc %{buildroot}

%pre
# A first installation is checked too, because it may replace a standalone executable.
@REFUSE_OLD_AGENTS@
refuse_old_agents

%post
if [ "$1" = 1 ] && [ ! -e /etc/bascule/bascule.toml ]; then
  echo 'bascule: to set up a cluster, run "bascule init" on one of its servers.'
fi
for file in /usr/local/bin/bascule /etc/systemd/system/bascule.service; do
  if [ -f "$file" ]; then
    echo "bascule: $file takes precedence over the packaged file. Remove it, then run:"
    echo "  systemctl reenable bascule"
  fi
done
# A start gate is open if the executable that it names is missing, so it must name the packaged one.
for gate in /etc/systemd/system/*.d/zz-bascule-gate.conf; do
  [ ! -f "$gate" ] || sed -i 's,|!/usr/local/bin/bascule$,|!/usr/bin/bascule,' "$gate"
done
# An upgrade never moves a group, so running agents are restarted in place.
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload || :
  /usr/bin/bascule confine --quiet || :
  systemctl reload --state=active 'bascule-witness@*.service' || :
  if systemctl --quiet is-active bascule.service && ! /usr/bin/bascule restart; then
    echo "bascule: the agent is still running the previous version. Remove the cause above."
    echo '"bascule health" shows the command that completes the upgrade.'
  fi
fi

%preun
# If the agent cannot be stopped, the package stays installed.
if [ "$1" = 0 ] && [ -d /run/systemd/system ]; then
  systemctl stop bascule.service 'bascule-witness@*.service' || exit
  /usr/bin/bascule confine --undo --quiet || :
  systemctl --quiet disable bascule.service bascule-witness@.service || :
fi

%postun
# The start gates and the setting of NetworkManager stay if a manually installed executable takes the
# place of the package.
if [ "$1" = 0 ] && [ ! -e /usr/local/bin/bascule ]; then
  rm -f /etc/systemd/system/*.d/zz-bascule-gate.conf /etc/NetworkManager/conf.d/00-bascule-*.conf
elif [ "$1" = 0 ]; then
  for gate in /etc/systemd/system/*.d/zz-bascule-gate.conf; do
    [ ! -f "$gate" ] || sed -i 's,|!/usr/bin/bascule$,|!/usr/local/bin/bascule,' "$gate"
  done
fi
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload || :
fi

%files
%dir /etc/bascule
%config(noreplace) /etc/needrestart/conf.d/bascule.conf
/usr/bin/bascule
/usr/lib/systemd/system/*
/usr/share/bash-completion
/usr/share/fish
/usr/share/zsh
/usr/share/man/man*/*
%doc /usr/share/doc/bascule
%license /usr/share/licenses/bascule

%changelog
* @DATE@ @MAINTAINER@ - @VERSION@-1
- See CHANGELOG.md for the changes.
