"""A service and a busy client, for tests of connections behind firewalls.

bystander.py serve PORT
    Sends one byte to each client, and then echoes.
bystander.py hold FIRST COUNT HOST PORT
    Connects from COUNT consecutive ports, and prints "held". Prints "all reset" when all have ended.
bystander.py churn FIRST COUNT HOST PORT
    Keeps connecting from the same ports in turn, until it reads a line. Then uses each port once more,
    and prints "no failure". Each connection must carry a request and its answer.
bystander.py retry FIRST COUNT HOST PORT
    Begins to connect from all these ports at once, and prints "connecting". Prints "all served" when
    each connection has carried a request, and keeps them open.
"""
import resource, select, selectors, socket, struct, sys

PATIENCE = 20
resource.setrlimit(resource.RLIMIT_NOFILE, [resource.getrlimit(resource.RLIMIT_NOFILE)[1]] * 2)
mode, events = sys.argv[1], selectors.DefaultSelector()


def serve(port):
    listener = socket.create_server(("", port), family=socket.AF_INET6, dualstack_ipv6=True, backlog=4096)
    events.register(listener, selectors.EVENT_READ)
    while True:
        for (client, *_), _ in events.select():
            try:
                if client is listener:
                    client = listener.accept()[0]
                    events.register(client, selectors.EVENT_READ)
                    client.send(b"x")
                elif not client.send(client.recv(1)):
                    raise OSError
            except OSError:
                events.unregister(client)
                client.close()


def begin(port):
    """Closing this socket sends a reset, so that its port is free at once."""
    client = socket.socket(socket.AF_INET6 if ":" in server[0] else socket.AF_INET)
    client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    client.bind(("", port))
    client.setblocking(False)
    client.connect_ex(server)
    client.settimeout(PATIENCE)
    return client


def use(client):
    assert client.recv(1) == b"x" and client.send(b"y") and client.recv(1) == b"y"
    return client


def attempt(port):
    try:
        with begin(port) as client:
            use(client)
    except (OSError, AssertionError) as error:
        print(f"port {port} failed: {error!r}", flush=True)
        sys.exit(1)


if mode == "serve":
    serve(int(sys.argv[2]))
ports = range(int(sys.argv[2]), int(sys.argv[2]) + int(sys.argv[3]))
server = socket.getaddrinfo(sys.argv[4], sys.argv[5])[0][4]
if mode == "hold":
    for port in ports:
        events.register(use(begin(port)), selectors.EVENT_READ)
    print("held", flush=True)
    while events.get_map():
        for (client, *_), _ in events.select():
            events.unregister(client)
            client.close()
    print("all reset")
elif mode == "retry":
    clients = [begin(port) for port in ports]
    print("connecting", flush=True)
    for client in clients:
        client.settimeout(None)
        use(client)
    print("all served", flush=True)
    sys.stdin.read()
else:
    is_last = False
    while not is_last:
        is_last = bool(select.select([0], [], [], 0.2)[0])
        for port in ports:
            attempt(port)
    print("no failure")
