"""Connects the TUN devices near and far, for kernels without netem.

Usage: slow_wire.py FILE. The file holds the one-way delay in milliseconds and the length of the
longest packet that passes. Every 50th packet in each direction is lost. FILE.log gets all packets.
"""
import collections, fcntl, os, select, struct, sys, time

TUNSETIFF, IFF_TUN_NO_PI = 0x400454CA, 0x1001
ends = [os.open("/dev/net/tun", os.O_RDWR) for _ in range(2)]
for end, name in zip(ends, [b"near", b"far"]):
    fcntl.ioctl(end, TUNSETIFF, struct.pack("16sH22x", name, IFF_TUN_NO_PI))
log = open(sys.argv[1] + ".log", "wb", buffering=0)
queue, counts = collections.deque(), collections.Counter()
while True:
    wait = max(0, queue[0][0] - time.monotonic()) if queue else None
    for end in select.select(ends, [], [], wait)[0]:
        packet = os.read(end, 65536)
        log.write(packet)
        with open(sys.argv[1]) as settings:
            delay, longest = map(int, settings.read().split())
        counts[end] += 1
        if counts[end] % 50 != 0 and len(packet) <= longest:
            queue.append((time.monotonic() + delay / 1000, sum(ends) - end, packet))
    while queue and queue[0][0] <= time.monotonic():
        try:
            os.write(*queue.popleft()[1:])
        except OSError:
            pass  # The device is down.
