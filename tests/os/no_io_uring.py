"""Runs a command in which all io_uring system calls fail with EPERM, as in many containers."""
import ctypes
import os
import struct
import sys

PR_SET_SECCOMP, PR_SET_NO_NEW_PRIVS, MODE_FILTER = 22, 38, 2
LOAD, AT_LEAST, RETURN = 0x20, 0x35, 0x06
ALLOW, EPERM = 0x7FFF0000, 0x00050001
# The calls have the same numbers on all architectures: 425, 426, 427.
STEPS = [(LOAD, 0, 0, 0), (AT_LEAST, 0, 2, 425), (AT_LEAST, 1, 0, 428), (RETURN, 0, 0, EPERM),
         (RETURN, 0, 0, ALLOW)]


class Program(ctypes.Structure):
    _fields_ = [("length", ctypes.c_ushort), ("steps", ctypes.c_void_p)]


libc = ctypes.CDLL(None, use_errno=True)
steps = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in STEPS))
program = Program(len(STEPS), ctypes.addressof(steps))
assert libc.prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0
assert libc.prctl(PR_SET_SECCOMP, MODE_FILTER, ctypes.byref(program)) == 0, ctypes.get_errno()
os.execvp(sys.argv[1], sys.argv[1:])
