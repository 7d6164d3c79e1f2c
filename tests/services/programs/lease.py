"""lease.py RELAY SERVER put|has ITEM: acts as a relay agent of DHCP (RFC 2131).

An item is a lease. A server that still knows it does not offer its address to another machine.
"""
import hashlib, socket, struct, sys

relay, server, verb, item = sys.argv[1:]
DISCOVER, REQUEST, ACK = b"\1", b"\3", b"\5"
WANTED_ADDRESS, TYPE, SERVER_ID, END = 50, 53, 54, 255
COOKIE = b"\x63\x82\x53\x63"
connection = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
connection.bind((relay, 67))
connection.settimeout(5)


def ask(machine, options):
    mac = b"\2" + hashlib.md5(machine.encode()).digest()[:5]
    header = struct.pack(">4BI2H12x4s16s192x", 1, 1, 6, 1, 7, 0, 0, socket.inet_aton(relay), mac)
    encoded = b"".join(bytes([code, len(value)]) + value for code, value in options.items())
    connection.sendto(header + COOKIE + encoded + bytes([END]) + bytes(60), (server, 67))
    reply, answers, at = connection.recv(999), {}, len(header + COOKIE)
    while reply[at] != END:
        end = at + 2 + reply[at + 1]
        answers[reply[at]], at = reply[at + 2:end], end
    return reply[16:20], answers


if verb == "put":
    address, offer = ask(item, {TYPE: DISCOVER})
    _, reply = ask(item, {TYPE: REQUEST, WANTED_ADDRESS: address, SERVER_ID: offer[SERVER_ID]})
    assert reply[TYPE] == ACK
    open(f"/root/{item}", "wb").write(address)
else:
    address = open(f"/root/{item}", "rb").read()
    assert ask("stranger", {TYPE: DISCOVER, WANTED_ADDRESS: address})[0] != address
