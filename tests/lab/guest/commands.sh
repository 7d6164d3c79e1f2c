#!/bin/bash
# Runs what the test sends through the port. ID and COMMAND are answered with ID, CODE, OUTPUT
# and ERRORS, each ended by a NUL. Each runs on its own, so that one that hangs holds up no other.
# Only what bash has built in is used: to start a program takes an emulated processor long.
shopt -s nullglob
port=(/dev/vport* /dev/ttyS0)
shopt -u nullglob
exec 3<>"${port[0]}"
if [ -t 3 ]; then
  # User-mode Linux has a terminal for it, whose modes bash would change with each read.
  stty raw -echo <&3
  exec 5< <(exec cat <&3)
else
  exec 5<&3
fi
answers=$(mktemp -d -p /run)
# Who has read the one line of this pipe may answer.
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

# An answer to no question says that it listens.
answer 0 :
while read -r -d '' -u 5 id && IFS= read -r -d '' -u 5 command; do answer "$id" "$command" & done
