"""clients.py ADDRESS TIMEOUT: the clients of the routine mode, which run behind their own firewall.

Each request prints one line of JSON. No client repeats a request, except as a DNS resolver does.
"""
import itertools, json, socket, struct, sys, threading, time
import psycopg2

address, timeout = sys.argv[1], float(sys.argv[2])
# The kernel accepts a connection even if the service is busy, so only lost packets take this long.
CONNECT_TIMEOUT = 5
printing = threading.Lock()


class LostWrites(Exception):
    pass


def connect(port=0):
    connection = socket.socket()
    try:
        if port:
            # A reset frees the port at once.
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            connection.bind(("", port))
        connection.settimeout(CONNECT_TIMEOUT)
        connection.connect((address, 80))
    except OSError as error:
        connection.close()
        raise OSError(f"no connection from port {port or 'any'}: {error}")
    connection.settimeout(timeout)
    return connection


def get(connection, path):
    connection.sendall(f"GET {path} HTTP/1.1\r\nHost: {address}\r\n\r\n".encode())
    answer = b""
    while b"</html>" not in answer and (part := connection.recv(65536)):
        answer += part
    if not answer.startswith(b"HTTP/1.1 200") or b"complete</html>" not in answer:
        raise OSError(f"the answer to {path} is {answer[:40]}")


def page(path):
    def request():
        with connect() as connection:
            get(connection, path)
    return request


def reused_ports():
    """Like an NFS client, it leaves its connections open, and later uses the same ports again."""
    ports, connections = itertools.cycle(range(700, 725)), {}

    def request():
        port = next(ports)
        if port in connections:
            connections.pop(port).close()
        connections[port] = connect(port)
        get(connections[port], "/index.html")
    return request


def ledger():
    """Commits one row, and then looks for all rows that have been acknowledged."""
    numbers, acknowledged, session = itertools.count(1), set(), None

    def request():
        nonlocal session
        if session is None or session.closed:
            session = psycopg2.connect(
                host=address, user="app", password="app", dbname="app", connect_timeout=int(timeout),
                options=f"-c statement_timeout={int(timeout)}s")
            session.autocommit = True
        with session.cursor() as cursor:
            number = next(numbers)
            cursor.execute("INSERT INTO ledger VALUES (%s)", [number])
            acknowledged.add(number)
            cursor.execute("SELECT array_agg(number) FROM ledger")
            lost = acknowledged.difference(cursor.fetchone()[0] or [])
        acknowledged.difference_update(lost)
        if lost:
            raise LostWrites(f"{len(lost)} acknowledged rows are missing, from {min(lost)} to {max(lost)}")
    return request


def resolve():
    """Asks for the address of www.example.org (RFC 1035), with the default limits of resolv.conf."""
    query = struct.pack(">6H", 1, 0, 1, 0, 0, 0) + b"\3www\7example\3org\0\0\1\0\1"
    with socket.socket(type=socket.SOCK_DGRAM) as resolver:
        resolver.settimeout(5)
        for _ in range(2):
            resolver.sendto(query, (address, 53))
            try:
                if socket.inet_aton(address) in resolver.recv(512):
                    return
            except TimeoutError:
                pass
    raise OSError("no address in two attempts")


def repeat(client, pause, request):
    while True:
        outcome = {"client": client, "from": time.time() * 1000}
        try:
            request()
        except LostWrites as error:
            outcome["loss"] = str(error)
        except (OSError, psycopg2.Error) as error:
            outcome["error"] = " ".join(repr(error).split())
        with printing:
            print(json.dumps({**outcome, "until": time.time() * 1000}), flush=True)
        time.sleep(pause)


for arguments in [
    ("page", 0.2, page("/index.php")),
    ("slow page", 0.2, page("/index.php?seconds=3")),
    ("reused ports", 0.8, reused_ports()),
    ("ledger", 0.3, ledger()),
    ("resolver", 0.5, resolve),
]:
    threading.Thread(target=repeat, args=arguments).start()
