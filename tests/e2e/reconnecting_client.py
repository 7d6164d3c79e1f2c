"""A libnbd client that survives the loss of its server. Arguments: URI OFFSET BYTES STOP_FILE.

libnbd does not reconnect, so this program opens a new handle and repeats the unanswered requests.
Sixteen requests are in flight at all times. Each block is read before it is written again, so that
no later write hides a lost one. Prints a line for each pass over its blocks.
"""
import collections
import os
import struct
import sys
import time

import nbd

URI, OFFSET, BYTES, STOP = sys.argv[1], int(sys.argv[2]), int(sys.argv[3]), sys.argv[4]
BLOCK = 16384
DEPTH = 16
PATIENCE = 60


def connect():
    deadline = time.monotonic() + PATIENCE
    while True:
        handle = nbd.NBD()
        handle.set_uri_allow_local_file(True)
        try:
            handle.connect_uri(URI)
            return handle
        except nbd.Error:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.1)


def content(block, version):
    return struct.pack("II", block if version else 0, version) * (BLOCK // 8)


def begin(handle, block, version, writes):
    at = OFFSET + block * BLOCK
    if not writes:
        buffer = nbd.Buffer(BLOCK)
        return handle.aio_pread(buffer, at), buffer
    buffer = nbd.Buffer.from_bytearray(bytearray(content(block, version)))
    return handle.aio_pwrite(buffer, at, flags=0 if block % 64 else nbd.CMD_FLAG_FUA), buffer


def work(handle, due, asked):
    while not os.path.exists(STOP):
        while len(asked) < DEPTH:
            cookie, buffer = begin(handle, *due[0])
            asked[cookie] = due.popleft(), buffer
        handle.poll(1000)
        for cookie in [one for one in asked if handle.aio_command_completed(one)]:
            (block, version, wrote), buffer = asked.pop(cookie)
            if wrote:
                due.append((block, version, False))
                continue
            if buffer.to_bytearray() != content(block, version):
                sys.exit(f"block {block} does not hold its acknowledged version {version}")
            due.appendleft((block, version + 1, True))
            if block == 0:
                print("pass", flush=True)


def main():
    due = collections.deque((block, 0, False) for block in range(BYTES // BLOCK))
    while True:
        handle, asked = connect(), {}
        try:
            return work(handle, due, asked)
        except nbd.Error as error:
            # Any other error is an error reply from the server, or a bug in this program.
            is_over = handle.aio_is_dead() or handle.aio_is_closed()
            if not is_over or error.errno in ("EIO", "ESHUTDOWN", "ENOSPC"):
                raise
            print(f"again {len(asked)}", flush=True)
            due.extendleft(request for request, _ in asked.values())


main()
