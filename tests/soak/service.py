"""The service of the soak test: service.py DIRECTORY PORT.

It answers HTTP requests with its node and its revision, and appends a line to the group's trace ten
times a second. It exits while its node has the file broken-GROUP. After SIGUSR1, it answers no
requests and ignores SIGTERM. It records its start in the file "starts".
"""
import os, select, signal, socket, sys

directory, port = sys.argv[1], int(sys.argv[2])
node, group = os.environ["BASCULE_NODE"], os.environ["BASCULE_GROUP"]
# The test is outside the PID namespace of this machine.
pid = os.readlink("/run/outer/self") if os.path.isdir("/run/outer") else os.getpid()
body = f"{node} {os.environ.get('REVISION')}"
with open(f"{directory}/starts", "a") as starts:
    print(pid, group, os.environ.get("BASCULE_RESOURCE"), file=starts)
trace = open(f"{directory}/traces/{group}", "a", buffering=1)
# A second copy on the same node must be able to start, or it would not be noticed.
listener = socket.create_server(("", port), reuse_port=True)
sockets = [listener]


def hang(*_):
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    sockets.remove(listener)


signal.signal(signal.SIGUSR1, hang)
while not os.path.exists(f"{directory}/{node}/broken-{group}"):
    trace.write(f"{node} {pid}\n")
    for ready in select.select(sockets, [], [], 0.1)[0]:
        try:
            if ready is listener:
                sockets.append(listener.accept()[0])
                continue
            sockets.remove(ready)
            with ready:
                ready.recv(4096)
                ready.send(f"HTTP/1.0 200 OK\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
        except OSError:
            pass
sys.exit("the service is broken")
