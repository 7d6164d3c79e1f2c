#!/bin/sh
# node.sh ENGINE FOLDER: prepares a node with a container engine of its own, beside its systemd. The
# socket, the data and the network of the engine exist only in the node's namespaces. The script
# prints the pid of that systemd, and keeps the node up until standard input is closed.
set -eu
unset DOCKER_HOST CONTAINER_HOST CONTAINER_CONNECTION
export DOCKER_CONTEXT=default
engine=$1 folder=$2 units=/etc/systemd/system
[ -n "$BASCULE_SYSTEMD" ]
exec 3>&1 >&2

for private in /var/lib/docker /var/lib/containers /dev/shm; do
  mkdir -p $private && mount -t tmpfs tmpfs $private
done
# The engines configure their bridges here. These settings belong to the node's network namespace.
mount --bind /proc/sys/net /proc/sys/net
mount -o remount,bind,rw /proc/sys/net
ip link set lo up

printf '[Socket]\nListenStream=/run/docker.sock\n' >$units/docker.socket
cat >$units/docker.service <<END
[Unit]
StartLimitIntervalSec=0
Requires=docker.socket
[Service]
Type=notify
ExecStart=/usr/sbin/dockerd -H fd:// --iptables=false --bridge=none
Delegate=yes
KillMode=process
END
cat >$units/bascule@.service <<END
[Service]
ExecStart=$folder/bascule run --config $folder/bascule.toml --node %i --state-dir /run/%i/state --runtime-dir /run/%i/run
StandardError=append:$folder/%i.log
KillMode=process
Delegate=yes
END
# The node may have no cgroup controllers, and may not raise its limits.
mkdir -p /etc/containers /etc/docker
echo {} >/etc/docker/daemon.json
cat >/etc/containers/containers.conf <<END
[containers]
pids_limit = 0
default_ulimits = ["nofile=1024:1024", "nproc=1024:1024"]
log_driver = "k8s-file"
[engine]
runtime = "runc"
events_logger = "file"
[network]
network_backend = "netavark"
END
systemctl start dbus.socket dbus.service
[ "$engine" != docker ] || systemctl start docker

mkdir -p /run/image/bin
cp /bin/busybox /run/image/bin/
for name in sh sleep test cat nc; do ln -s busybox /run/image/bin/$name; done
tar -c -f /run/image.tar -C /run/image .
"$engine" import /run/image.tar localhost/shop:1 >/run/import.log 2>&1 || { cat /run/import.log && exit 1; }
echo "$BASCULE_SYSTEMD" >&3
exec cat
