#!/bin/sh
# A service that shows the fault named in the adjacent file `fault`. It acts as a foreground program (run), an
# init script, a script of Heartbeat, an OCF agent, and a stand-in for the command line of a container engine.
# All processes of the service work in the directory `alive`.
dir=${0%/*} id=0123456789abcdef
read -r fault <"$dir/fault"

lives() {
  { read -r pid <"$dir/pid" && read -r _ _ state _ <"/proc/$pid/stat"; } 2>/dev/null && [ "$state" != Z ]
}

begin() {
  echo >>"$dir/starts"
  case $fault in
  'start fails') exit 1 ;;
  'start hangs') cd "$dir/alive" && exec sleep 300 ;;
  'start does nothing') exit 0 ;;
  esac
}

serve() {
  cd "$dir/alive" || exit
  trap 'kill $!; wait; exit' TERM
  case $fault in
  'ignores SIGTERM') trap '' TERM ;;
  'double fork') (setsid sleep 300 &) ;;
  esac
  case $fault in
  'endless output') timeout 300 yes "$(printf %01000d 0)" & ;;
  'writes a log') "$dir/writer" & ;;
  *) sleep 300 & ;;
  esac
  # In a container $$ is 1.
  read -r pid _ </proc/self/stat && echo "$pid" >"$dir/pid"
  wait
}

# The status is 0 (running), 3 (stopped) or 4 (failed). Faults begin once the file `armed` exists.
status() {
  lives || return 3
  [ -e "$dir/armed" ] || return 0
  case $fault in
  'monitor fails once') rm "$dir/armed" && return 4 ;;
  'monitor always fails') return 4 ;;
  'monitor hangs') sleep 300 ;;
  esac
}

case $1 in
run) begin && serve ;;
serve) serve ;;
start)
  begin
  # A name argument selects a container, whose processes all end when its init process exits.
  setsid ${2:+unshare --pid --fork} "$0" serve $id &
  until lives; do sleep 0.02; done
  ;;
stop)
  lives || exit 0
  [ "$fault" != 'stop fails' ] || exit 1
  [ "$fault" != 'stop hangs' ] || sleep 300
  kill "$pid"
  if [ "$2 $fault" = '-t ignores SIGTERM' ]; then sleep "$3" && kill -KILL "$pid"; fi
  while lives; do sleep 0.1; done
  ;;
kill) lives && kill -KILL "$pid" ;;
status) status && echo running ;;
monitor) status || exit $(($? == 3 ? 7 : 1)) ;;
container)
  status
  case $? in
  0) echo "$id running $pid 0 restart=no health=" ;;
  3) echo "$id exited 0 137 restart=no health=" ;;
  4) echo "$id running $pid 0 restart=no health=unhealthy" ;;
  esac
  ;;
esac
