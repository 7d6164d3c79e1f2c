"""The client of "bench commit". It prints the milliseconds of each operation as a JSON array.

client.py commits SOCKET COMMIT...  replays commits, in the notation of workloads.ts
client.py round-trips HOST COUNT    connects to a closed port, which the kernel of HOST refuses
client.py flushes FILE COUNT        writes a block and flushes it
"""
import json, nbd, os, random, socket, sys, time

BLOCK = os.urandom(4096)
BUFFER = nbd.Buffer.from_bytearray(bytearray(BLOCK))
kind, target, *rest = sys.argv[1:]


def replay(commit):
    for step in commit:
        # Concurrent writes are not adjacent, so that a server cannot merge them.
        offset = random.randrange(1000) * len(BLOCK)
        if step == "F":
            export.flush()
        elif step in "1U":
            export.pwrite(BLOCK, offset, nbd.CMD_FLAG_FUA if step == "U" else 0)
        else:
            offsets = [offset + 2 * n * len(BLOCK) for n in range(int(step))]
            for cookie in [export.aio_pwrite(BUFFER, each) for each in offsets]:
                while not export.aio_command_completed(cookie):
                    export.poll(-1)


def round_trip(_):
    with socket.socket() as probe:
        try:
            probe.connect((target, 9))
        except ConnectionRefusedError:
            pass


def flush(_):
    os.pwrite(disk, BLOCK, 0)
    os.fdatasync(disk)


def timed(work, argument):
    began = time.perf_counter()
    work(argument)
    return 1000 * (time.perf_counter() - began)


if kind == "commits":
    export = nbd.NBD()
    export.connect_unix(target)
    times = [timed(replay, commit) for commit in rest]
    export.shutdown()
elif kind == "flushes":
    disk = os.open(target, os.O_RDWR)
    times = [timed(flush, n) for n in range(int(rest[0]))]
else:
    times = [timed(round_trip, n) for n in range(int(rest[0]))]
print(json.dumps(times))
