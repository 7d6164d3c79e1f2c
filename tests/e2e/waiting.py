"""A service and its clients, for tests of connections to a virtual IP address.

waiting.py serve PORT
    Greets each client with a line. A request is a file name, and is answered as soon as that file
    exists. After SIGTERM, the service exits only when all of its clients have left.
waiting.py serve PORT once
    The same, but closes its port after the first client, like the data port of an FTP server.
waiting.py connect HOST PORT
    Sends its standard input, prints what it receives, and prints "ended" when the connection ends.
"""
import os, select, signal, socket, sys, threading, time


def answer(client):
    try:
        with client:
            client.send(f"served by {os.environ.get('BASCULE_NODE')}\n".encode())
            while path := client.recv(4096):
                client.send(b"working\n")
                while not os.path.exists(path):
                    time.sleep(0.02)
                client.send(b"answered\n")
    except OSError:
        pass


if sys.argv[1] == "serve":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    with socket.create_server(("", int(sys.argv[2])), family=socket.AF_INET6, dualstack_ipv6=True) as listener:
        while True:
            threading.Thread(target=answer, args=[listener.accept()[0]]).start()
            if sys.argv[3:] == ["once"]:
                listener.close()
                signal.pause()

try:
    server = socket.create_connection((sys.argv[2], int(sys.argv[3])))
    while True:
        if server in select.select([server, 0], [], [])[0]:
            if not os.write(1, server.recv(4096)):
                break
        elif not server.send(os.read(0, 4096)):
            break
except OSError as error:
    print(error)
print("ended")
