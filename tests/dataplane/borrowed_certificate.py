"""A GnuTLS client that presents a certificate without having its key. The library's check is disabled.

Arguments: port, authority, certificate, another key. Says on standard output how it went.
"""

import ctypes
import socket
import struct
import sys

port, authority, certificate, key = sys.argv[1:]
CLIENT, CREDENTIALS_CERTIFICATE, PEM, SKIP_KEY_CERT_MATCH = 1 << 1, 1, 1, 1

tls = ctypes.CDLL("libgnutls.so.30")
tls.gnutls_strerror.restype = ctypes.c_char_p
tls.gnutls_record_recv.restype = ctypes.c_ssize_t


def done(result):
    if result < 0:
        sys.exit(tls.gnutls_strerror(result).decode())


connection = socket.create_connection(("127.0.0.1", int(port)))
connection.settimeout(20)
connection.sendall(struct.pack(">I8sII", 3, b"IHAVEOPT", 5, 0))
connection.recv(18, socket.MSG_WAITALL)
connection.recv(20, socket.MSG_WAITALL)
connection.setblocking(True)

credentials, session = ctypes.c_void_p(), ctypes.c_void_p()
done(tls.gnutls_certificate_allocate_credentials(ctypes.byref(credentials)))
tls.gnutls_certificate_set_flags(credentials, SKIP_KEY_CERT_MATCH)
done(tls.gnutls_certificate_set_x509_trust_file(credentials, authority.encode(), PEM))
done(tls.gnutls_certificate_set_x509_key_file(
    credentials, certificate.encode(), key.encode(), PEM))
done(tls.gnutls_init(ctypes.byref(session), CLIENT))
done(tls.gnutls_set_default_priority(session))
done(tls.gnutls_credentials_set(session, CREDENTIALS_CERTIFICATE, credentials))
tls.gnutls_transport_set_int2(session, connection.fileno(), connection.fileno())
done(tls.gnutls_handshake(session))

# With TLS 1.3, a rejection arrives after the handshake. A reply to LIST shows that there was none.
option = struct.pack(">8sII", b"IHAVEOPT", 3, 0)
tls.gnutls_record_send(session, option, len(option))
answer = ctypes.create_string_buffer(100)
count = tls.gnutls_record_recv(session, answer, len(answer))
done(count)
print("served" if count > 0 else "hung up")
