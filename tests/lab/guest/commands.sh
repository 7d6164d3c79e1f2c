#!/bin/bash
# Runs the commands that the test sends. A request is ID and COMMAND. Its reply is ID, CODE, OUTPUT
# and ERRORS. Each field ends with a NUL. Commands run concurrently, so a hung one blocks no other.
# The script uses bash builtins, because starting a program is slow on an emulated processor.
shopt -s nullglob
port=(/dev/vport* /dev/ttyS0)
shopt -u nullglob
exec 3<>"${port[0]}"
if [ -t 3 ]; then
  # In User-mode Linux the port is a terminal, whose modes bash would change with each read.
  stty raw -echo <&3
  exec 5< <(exec cat <&3)
else
  exec 5<&3
fi
answers=$(mktemp -d -p /run)
# This pipe is a lock: only the process that has read its single line may send a reply.
mkfifo "$answers/turn"
exec 4<>"$answers/turn"
echo >&4

answer() {
  (eval "$2") </dev/null >"$answers/$1.out" 2>"$answers/$1.err" 3>&- 4>&- 5>&-
  local code=$? output errors
  IFS= read -r -d '' output <"$answers/$1.out"
  IFS= read -r -d '' errors <"$answers/$1.err"
  : >"$answers/$1.out"
  read -r -u 4
  printf '%s\0' "$1" "$code" "$output" "$errors" >&3
  echo >&4
}

# An unsolicited reply tells the test that the guest is ready.
answer 0 :
while read -r -d '' -u 5 id && IFS= read -r -d '' -u 5 command; do answer "$id" "$command" & done
