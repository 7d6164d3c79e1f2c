#!/bin/bash
# hung_store.sh EXECUTABLE UNIT STORES: runs a cluster on the loopback interface, beside a systemd of
# its own. It freezes the file system at STORES, which holds the snapshot store of node a.
set -eu
program=$1 unit=$2 stores=$3 config=/run/bascule.toml
trap 'set +e; fsfreeze -u "$stores"; tail -n 20 /run/[ab].log' EXIT
trap 'exit 1' TERM
trap 'echo "line $LINENO failed"' ERR

options() { echo "--config $config --node $1 --state-dir /run/$1/state --runtime-dir /run/$1/run"; }
on() { "$program" "${@:2}" $(options "$1"); }
# shows PATTERN COMMAND…: repeats the command until its output matches.
shows() {
  echo "waiting for: $1"
  until "${@:2}" 2>&1 | grep -E "$1"; do sleep 0.3; done
}
hang_store() {
  shows '^OK|was dropped' on a health
  until on a snapshot create data "$1"; do sleep 0.3; done
  shows "created snapshot $1 on a" cat /run/a.log
  pid=$(systemctl show --value -p MainPID bascule@a)
  fsfreeze -f "$stores"
  on a snapshot create data "after-$1" 2>/run/command.log &
  shows 'iou-wrk.* D ' sh -c "cut -d ' ' -f 1-4 /proc/$pid/task/*/stat"
}

ip link set lo up
cat >$config <<END
[cluster]
name = "hung"
key_file = "/run/key"
[nodes]
a = { links = ["udp://127.0.0.1:6001"] }
b = { links = ["udp://127.0.0.1:6002"] }
w = { links = ["udp://127.0.0.1:6003"], witness = true }
[volumes.data]
size = "8MiB"
replicas.a = { disk = "/run/a.img", address = "127.0.0.1:6011", store = "$stores/a" }
replicas.b = { disk = "/run/b.img", address = "127.0.0.1:6012", store = "/run/b.store" }
[groups.web]
prefer = ["a"]
failback = "never"
resources = ["volume:data"]
END
sed "s|^ExecStart=.*|ExecStart=$program run $(options %i)\nStandardError=append:/run/%i.log|" "$unit" \
  >/etc/systemd/system/bascule@.service
on a config key
for node in a b; do on $node volume create data; done
systemctl start bascule@{a,b,w}

hang_store first
systemctl restart bascule@a
grep "exit-blocked.*process $pid" /run/a.log
grep 'the agent stopped before the command finished' /run/command.log
shows 'moved from a to b' cat /run/b.log
shows "$stores/a is locked by process $pid" on w health
until on w move web a; do sleep 0.3; done

# The late write of the old process must not revive snapshots that the new agent has not maintained.
fsfreeze -u "$stores"
while [ -e "/proc/$pid" ]; do sleep 0.1; done
systemctl restart bascule@a
shows 'snapshot first on a was dropped' cat /run/a.log

hang_store second
kill -KILL "$pid"
shows "locked by process $pid, which has exited.*No agent can start" on a run
