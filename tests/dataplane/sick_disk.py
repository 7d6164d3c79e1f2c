"""sick_disk.py MEDIUM FOLDER: serves MEDIUM through FUSE (fuse(4)) as FOLDER/file.

FOLDER/bad/OFFSET  The sector at this byte offset is unreadable until it is written. A read fails
                   after the number of milliseconds in this file.
FOLDER/offline     Every request fails.
FOLDER/rate        The disk completes this many requests a second, one after the other.
FOLDER/cache       Only a flush, which takes a few milliseconds, carries writes to MEDIUM. If this file
                   is not empty, the disk lies: a flush succeeds without an effect.
"""
import contextlib, ctypes, errno, os, random, struct, sys, threading, time

GETATTR, OPEN, READ, WRITE, RELEASE, FSYNC, INIT = 3, 14, 15, 16, 18, 20, 26
WITHOUT_REPLY = (2, 36, 42)
ASYNC_DIO, FOPEN_DIRECT_IO = 1 << 15, 1
medium = os.open(sys.argv[1], os.O_RDWR)
os.chdir(sys.argv[2])
busy_until = 0
SECTOR, cached = 512, {}


class Unreadable(Exception):
    """Its argument is the delay of the error in seconds."""


def read(offset, length):
    data = os.pread(medium, length, offset)
    if not cached:
        return data
    return b"".join(cached.get(offset + at, data[at:at + SECTOR]) for at in range(0, len(data), SECTOR))


def write(offset, data):
    if not os.path.exists("cache"):
        return os.pwrite(medium, data, offset)
    cached.update((offset + at, data[at:at + SECTOR]) for at in range(0, len(data), SECTOR))
    return len(data)


def flush():
    if cached and os.path.getsize("cache") == 0:
        time.sleep(random.random() * 0.004)
        while cached:
            offset, sector = cached.popitem()
            os.pwrite(medium, sector, offset)
    return b""


def transfer(operation, body):
    offset, length = struct.unpack_from("=8xQI", body)
    bad = [f"bad/{name}" for name in os.listdir("bad") if offset <= int(name) < offset + length]
    if operation == READ:
        for path in bad:
            with contextlib.suppress(FileNotFoundError), open(path) as file:
                raise Unreadable(float(file.read() or 0) / 1000)
        return read(offset, length)
    written = write(offset, body[40:])
    for path in bad:
        with contextlib.suppress(FileNotFoundError):
            os.unlink(path)
    return struct.pack("=I4x", written)


def seek():
    """A late wake-up is credited to the next requests, so that load does not lower the rate."""
    global busy_until
    with contextlib.suppress(FileNotFoundError), open("rate") as file:
        busy_until = max(busy_until, time.monotonic() - 0.02) + 1 / float(file.read() or "inf")
        time.sleep(max(0, busy_until - time.monotonic()))


def answer(operation, body):
    if operation == INIT:
        return struct.pack("=4I2HI40x", 7, 31, 0, ASYNC_DIO, 256, 256, 1 << 17)
    if operation == GETATTR:
        return struct.pack("=Q8x2Q44x2I20x", 1 << 30, 1, os.fstat(medium).st_size, 0o100600, 1)
    if operation == OPEN:
        return struct.pack("=QI4x", 0, FOPEN_DIRECT_IO)
    if operation == RELEASE:
        return b""
    if operation not in (READ, WRITE, FSYNC):
        raise OSError(errno.ENOSYS, "not supported")
    if os.path.exists("offline"):
        raise OSError(errno.EIO, "the disk is offline")
    seek()
    return flush() if operation == FSYNC else transfer(operation, body)


def reply(unique, error, data=b""):
    os.write(fuse, struct.pack("=IiQ", 16 + len(data), -error, unique) + data)


fuse = os.open("/dev/fuse", os.O_RDWR)
options = f"fd={fuse},rootmode=100000,user_id=0,group_id=0,allow_other".encode()
if ctypes.CDLL(None, use_errno=True).mount(b"sick", b"file", b"fuse", 0, options) != 0:
    sys.exit(os.strerror(ctypes.get_errno()))
while True:
    request = os.read(fuse, 1 << 18)
    _, operation, unique = struct.unpack_from("=IIQ", request)
    if operation in WITHOUT_REPLY:
        continue
    try:
        reply(unique, 0, answer(operation, request[40:]))
    except Unreadable as sector:
        threading.Timer(sector.args[0], reply, (unique, errno.EIO)).start()
    except OSError as error:
        reply(unique, error.errno)
