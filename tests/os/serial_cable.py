"""Connects two pseudoterminals, prints their paths, and runs until standard input is closed."""
import os
import select
import sys

ends = [os.openpty() for _ in range(2)]
print(*(os.ttyname(device) for _, device in ends), flush=True)
others = {ends[0][0]: ends[1][0], ends[1][0]: ends[0][0]}
while True:
    for ready in select.select([0, *others], [], [])[0]:
        if ready == 0:
            sys.exit()
        os.write(others[ready], os.read(ready, 4096))
