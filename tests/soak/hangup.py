"""Runs a command on a terminal, and closes that terminal: hangup.py PATTERN COMMAND...

The terminal is closed as soon as the output matches PATTERN, as if the ssh connection had ended. The
exit code is 0 after a hangup, and 1 if the command has ended first.
"""
import os, pty, re, sys

pid, terminal = pty.fork()
if pid == 0:
    os.execvp(sys.argv[2], sys.argv[2:])
output = b""
try:
    while not re.search(sys.argv[1].encode(), output):
        output += os.read(terminal, 4096) or sys.exit(1)
except OSError:
    sys.exit(1)
finally:
    sys.stdout.buffer.write(output)
os.close(terminal)
os.waitpid(pid, 0)
