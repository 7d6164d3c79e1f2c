"""Holds many idle connections: crowd.py serve PORT, or crowd.py connect PORT HOST COUNT.

A client also replaces ten connections a second, so that the agents must keep listing them. It stops
doing so when it gets a line of input, and exits when all of its connections have ended.
"""
import resource, select, socket, sys

_, most = resource.getrlimit(resource.RLIMIT_NOFILE)
resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
port, events, sockets = int(sys.argv[2]), select.epoll(), {}


def watch(each):
    sockets[each.fileno()] = each
    events.register(each, select.EPOLLIN)
    return each


listener = None
if sys.argv[1] == "serve":
    listener = watch(socket.create_server(("", port), backlog=4096))
    print("ready", flush=True)
else:
    for _ in range(int(sys.argv[4])):
        watch(socket.create_connection((sys.argv[3], port)))
    print("ready", flush=True)
    while not select.select([0], [], [], 0.1)[0]:
        sockets.pop(next(iter(sockets))).close()
        watch(socket.create_connection((sys.argv[3], port)))
while sockets:
    for fd, _ in events.poll():
        if sockets[fd] is listener:
            watch(listener.accept()[0])
        else:
            sockets.pop(fd).close()
