#!/bin/bash
# Requests MariaDB more often than its max_connect_errors allows, and prints whether a client on the
# same address can still log in. Run it in new network, mount and PID namespaces.
set -eu
cd "$1"
deno=$2 request=$3
ip link set lo up
ip address add 192.0.2.3/32 dev lo
# The errors of an address count only once its name is known.
printf "%s\n" "127.0.0.1 localhost" "192.0.2.3 node1" >hosts
mount --bind hosts /etc/hosts
mkdir data
mount -t tmpfs data data
mariadb-install-db --no-defaults --datadir="$PWD/data" --user=root --skip-test-db >&2
mariadbd --no-defaults --datadir="$PWD/data" --user=root --socket="$PWD/socket" \
  --max-connect-errors=3 >&2 &
sql() { mariadb --no-defaults --socket=socket --execute="$1"; }
until sql "create user app identified by 'secret'"; do kill -0 $! && sleep 0.2 || exit 1; done

try() {
  "$deno" eval --no-check "import { requestEndpoint } from '$request';
    const endpoint = { url: '$1://192.0.2.3:3306', address: '192.0.2.3', port: 3306 };
    for (let round = 0; round < 10; round++) await requestEndpoint(endpoint);"
  case $(mariadb --no-defaults --host=192.0.2.3 --user=app --password=secret --execute="select 'in'" 2>&1) in
  *"is blocked"*) echo "$1, $2: blocked" ;;
  in*) echo "$1, $2: admitted" ;;
  esac
}

try mysql "another account"
sql "install soname 'auth_ed25519'; create user bascule identified via ed25519 using password('x')"
try mysql ed25519
sql "alter user bascule identified via unix_socket"
try mysql unix_socket
sql "drop user bascule; create user ''"
try mysql anonymous
try tcp anonymous
