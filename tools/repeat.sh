#!/bin/sh
# "deno task repeat NAME" runs a test for more rounds than the full set does, and shows its measurements.
set -eu
case ${1-} in
clients) rounds=BASCULE_CLIENT_ROUNDS=20 files=tests/e2e/clients/busy_clients_test.ts ;;
failovers) rounds=BASCULE_TAKEOVERS=20 files=tests/e2e/clients/database_test.ts ;;
kills) rounds=BASCULE_KILLS=200 files=tests/e2e/volume/kill_test.ts ;;
migrations) rounds=BASCULE_MIGRATIONS=10 files=tests/resource/vm/migration_test.ts ;;
restarts) rounds=BASCULE_RESTARTS=20 files='tests/e2e/upgrade/restart_test.ts tests/e2e/upgrade/restart_database_test.ts' ;;
*)
  echo "usage: deno task repeat clients|failovers|kills|migrations|restarts" >&2
  exit 2
  ;;
esac
shift
exec env BASCULE_FULL=1 "$rounds" tools/deno test -A --no-check $files "$@"
