"""relay.py SOCKET: connects ssh to the sshd of a machine, whatever the state of the networks."""
import os, socket, sys, threading

server = socket.socket(socket.AF_UNIX)
if server.connect_ex(sys.argv[1]) != 0:
    sys.exit("the machine is off")


def send():
    while data := os.read(0, 65536):
        server.sendall(data)
    server.shutdown(socket.SHUT_WR)


threading.Thread(target=send, daemon=True).start()
while data := server.recv(65536):
    sys.stdout.buffer.write(data)
    sys.stdout.flush()
