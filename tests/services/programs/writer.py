"""writer.py HOST FILE: adds the time in milliseconds to a set in Redis, ten times a second.

Each item that the server has acknowledged is appended to FILE.
"""
import socket, sys, time

host, path = sys.argv[1:]
while True:
    try:
        with socket.create_connection((host, 6379), 2) as server, server.makefile("rb") as replies:
            while True:
                item = time.time_ns() // 10**6
                server.sendall(b"SADD items %d\r\n" % item)
                if replies.readline() != b":1\r\n":
                    break
                with open(path, "a") as acknowledged:
                    print(item, file=acknowledged)
                time.sleep(0.1)
    except OSError:
        pass
    time.sleep(0.5)
