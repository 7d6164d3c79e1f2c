#!/bin/sh
# "deno task bench [NAME] [OPTION]..." runs a benchmark of docs/internals/benchmarks.md.
set -eu
name=${1-}

# Replace the word in "--against release" with the path of the last release.
case $name in '' | -* | overview | nbd | replication | engine | costs) form=tree ;; *) form=executable ;; esac
previous=
for word; do
  shift
  case "$previous $word" in
  '--against release' | '--agents release' | '--commands release') word=$(tools/deno run -A tools/bench/release.ts $form) ;;
  esac
  set -- "$@" "$word"
  previous=$word
done

case $name in
'' | -* | overview | nbd | replication | engine) exec tools/deno run -A tools/bench/main.ts "$@" ;;
commit | connections | failover | flush | jitter | recovery | scale | switchover) file=$name/main.ts ;;
backups | costs | memory | origin | resync | scrub | shared | size | snapshots | start | terabyte) file=$name.ts ;;
idle) file=scale/idle.ts ;;
al) file=volume_settings.ts ;;
*)
  echo "There is no benchmark \"$name\". docs/internals/benchmarks.md lists the names." >&2
  exit 2
  ;;
esac
shift
case $name in idle | memory | scale | start) tools/deno task compile ;; esac
exec tools/deno run -A "tools/bench/$file" "$@"
