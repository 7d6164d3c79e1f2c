"""device.py FILE SOCKET EXPORT BYTES DEADTIME: stands in for the kernel's NBD driver.

It serves an export as FILE through FUSE (fuse(4)), without a cache, for a loop device. Like
/dev/nbdN, that device always exists, and fails all requests while its node is not Primary.

This process must never open the loop device or share a mount namespace with its file system. Its
death then aborts the FUSE connection, which releases every process that waits for the device.
"""
import ctypes, errno, os, select, socket, struct, sys, time

path, address, export = sys.argv[1:4]
size, deadtime = int(sys.argv[4]), float(sys.argv[5])
GETATTR, OPEN, READ, WRITE, RELEASE, FSYNC, INIT = 3, 14, 15, 16, 18, 20, 26
WITHOUT_REPLY = (2, 36, 42)
NBD_COMMANDS = {READ: 0, WRITE: 1, FSYNC: 3}
server = None


def is_mounted():
    """Unlike a mount table, sysfs also lists a file system that was unmounted lazily."""
    return os.path.exists("/sys/fs/ext4/" + os.path.basename(os.path.realpath(f"{path}.loop")))


def receive(connection, length):
    data = b""
    while len(data) < length:
        part = connection.recv(length - len(data))
        if not part:
            raise ConnectionError()
        data += part
    return data


def connect():
    connection = socket.socket(socket.AF_UNIX)
    # The agent cannot fail the requests of this device as it does those of /dev/nbdN.
    connection.settimeout(5 * deadtime)
    try:
        connection.connect(address)
        receive(connection, 18)
        connection.sendall(struct.pack(">I8sII", 3, b"IHAVEOPT", 1, len(export)) + export.encode())
        receive(connection, 10)
        return connection
    except OSError:
        return None


def reconnect():
    """A mount survives a restart of the agent, but not a gap in which the peer may have written."""
    global server
    server, end = None, time.monotonic() + deadtime
    while server is None and is_mounted() and time.monotonic() < end:
        time.sleep(0.1)
        server = connect()


def forward(operation, offset=0, length=0, data=b""):
    global server
    if server is None and operation == READ and not is_mounted():
        server = connect()
    header = struct.pack(">IHHQQI", 0x25609513, 0, NBD_COMMANDS[operation], 0, offset, length)
    while server is not None:
        try:
            server.sendall(header + data)
            _, error, _ = struct.unpack(">IIQ", receive(server, 16))
            if error == 0:
                return receive(server, length if operation == READ else 0)
            if error != errno.ESHUTDOWN:
                break
            reconnect()
        except TimeoutError:
            server = None
        except OSError:
            reconnect()
    raise OSError(errno.EIO, "the request has failed")


def answer(operation, body):
    if operation == INIT:
        return struct.pack("=4I2HI40x", 7, 31, 0, 0, 0, 0, 1 << 17)
    if operation == GETATTR:
        # The attributes never expire, so that losetup does not wait for a frozen volume.
        return struct.pack("=Q8x2Q44x2I20x", 1 << 30, 1, size, 0o100600, 1)
    if operation == OPEN:
        return struct.pack("=QI4x", 0, 1)  # FOPEN_DIRECT_IO
    if operation in (READ, WRITE):
        offset, length = struct.unpack_from("=8xQI", body)
        data = forward(operation, offset, length, body[40:])
        return data if operation == READ else struct.pack("=I4x", length)
    if operation == FSYNC:
        return forward(FSYNC)
    if operation == RELEASE:
        return b""
    raise OSError(errno.ENOSYS, "not supported")


fuse = os.open("/dev/fuse", os.O_RDWR)
options = f"fd={fuse},rootmode=100000,user_id=0,group_id=0,allow_other".encode()
if ctypes.CDLL(None, use_errno=True).mount(b"device", path.encode(), b"fuse", 0, options) != 0:
    sys.exit(os.strerror(ctypes.get_errno()))
while True:
    if fuse not in select.select([fuse, server or fuse], [], [])[0]:
        reconnect()
        continue
    request = os.read(fuse, 1 << 18)
    _, operation, unique = struct.unpack_from("=IIQ", request)
    if operation in WITHOUT_REPLY:
        continue
    try:
        code, reply = 0, answer(operation, request[40:])
    except OSError as error:
        code, reply = -error.errno, b""
    os.write(fuse, struct.pack("=IiQ", 16 + len(reply), code, unique) + reply)
