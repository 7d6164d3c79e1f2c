"""Usage: hold_workers.py PID. Stops the Worker threads of an agent until standard input is closed."""
import ctypes
import pathlib
import sys

PTRACE_SEIZE, PTRACE_INTERRUPT = 0x4206, 0x4207
libc = ctypes.CDLL(None, use_errno=True)

for thread in pathlib.Path(f"/proc/{sys.argv[1]}/task").iterdir():
    try:
        is_worker = (thread / "comm").read_text().startswith("worker-")
    except (FileNotFoundError, ProcessLookupError):
        continue
    for request in (PTRACE_SEIZE, PTRACE_INTERRUPT) if is_worker else ():
        if libc.ptrace(request, int(thread.name), None, None) < 0:
            raise OSError(ctypes.get_errno(), "ptrace")
sys.stdin.read()
