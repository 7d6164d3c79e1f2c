#!/bin/sh
# node.sh NODE FOLDER: prepares a node of failover_test.ts, beside its systemd. It prints the pid of
# that systemd, and keeps the node up until standard input is closed.
#
# Every service appends "KIND NODE" to FOLDER/log while it runs, and once more if it gets SIGTERM.
set -eu
node=$1 folder=$2 services=/run/ocf/resource.d units=/etc/systemd/system
mkdir -p $services /run/resource-agents /etc/init.d
ln -s /usr/lib/ocf/lib /run/ocf/lib
ln -s /usr/lib/ocf/resource.d/heartbeat $services/heartbeat
mkfifo /run/never

for kind in process command systemd part lsb lsb-unit script own container; do
  mkdir -p $services/$kind/alive
  install "${0%/*}/../faulty_service.sh" $services/$kind/service
  echo 'writes a log' >$services/$kind/fault
  install /dev/stdin $services/$kind/writer <<END
#!/bin/bash
trap 'echo $kind $node >>$folder/log; exit' TERM
while :; do echo $kind $node >>$folder/log; read -t 0.05 <>/run/never; done
END
done

# unit KIND LINE: writes KIND.service, with LINE in its [Unit] section.
unit() {
  printf '%s\n' '[Unit]' "$2" '[Service]' "ExecStart=$services/$1/service run" \
    ExecReload=/bin/true ExecStop=/bin/true Restart=always RestartSec=0 >"$units/$1.service"
}
unit systemd Wants=part.service
unit part PartOf=systemd.service
unit lsb-unit ''
printf '#!/bin/sh\nexec systemctl "$1" lsb-unit\n' | install /dev/stdin /etc/init.d/lsb-unit

# Like a real engine, this one asks systemd for a scope.
install /dev/stdin $services/container/engine <<END
#!/bin/sh
[ "\$1" != start ] || exec systemd-run -q --scope --unit=docker-0123456789abcdef $services/container/service "\$@"
exec $services/container/service "\$@"
END

cat >$units/bascule@.service <<END
[Service]
ExecStart=$folder/bascule run --config $folder/bascule.toml --node %i --state-dir /run/%i/state --runtime-dir /run/%i/run
Environment=OCF_ROOT=/run/ocf
StandardError=append:$folder/%i.log
KillMode=process
Delegate=yes
END

ip link set lo up
ip link add lan type veth peer name switch
ip link set lan up
ip link set switch up
ip address add "10.1.0.${node#node}/24" dev lan
systemctl start dbus.socket systemd-logind
echo "$BASCULE_SYSTEMD"
exec cat
