"""stanza.py SERVER STANZA: opens an XMPP stream (RFC 6120), and prints the answer to one stanza."""
import socket, sys

server = socket.create_connection((sys.argv[1], 5222), 8)
server.sendall(b"<stream:stream to='example.org' version='1.0' xmlns='jabber:client' "
               b"xmlns:stream='http://etherx.jabber.org/streams'>")
greeting = b""
while b"</stream:features>" not in greeting:
    greeting += server.recv(9999) or sys.exit("the server has closed the stream")
server.sendall(sys.argv[2].encode())
print(server.recv(9999))
