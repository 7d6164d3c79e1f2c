"""A service that stores files without fsync: file_store.py DIRECTORY PORT MOUNT_POINT DEVICE.

A request is the line "OLDEST NUMBER TEXT". The service writes TEXT to a temporary file, closes it and
renames it to NUMBER. It deletes the files below OLDEST, and answers with all others as JSON. It
records its start in the file "starts".
"""
import json, os, socket, sys

directory, port, mount_point, device = sys.argv[1:]
with open(f"{directory}/starts", "a") as starts:
    # The test is outside the PID namespace of this machine.
    pid = os.readlink("/run/outer/self")
    print(pid, os.environ["BASCULE_GROUP"], os.environ["BASCULE_RESOURCE"], file=starts)


def store(oldest, number, text):
    os.makedirs("files", exist_ok=True)
    os.chdir("files")
    with open("new", "w") as file:
        file.write(text)
    os.rename("new", number)
    files = {}
    for name in os.listdir():
        if int(name) < int(oldest):
            os.remove(name)
            continue
        with open(name, errors="replace") as file:
            files[name] = file.read()
    return files


listener = socket.create_server(("", int(port)))
while True:
    with listener.accept()[0] as connection:
        try:
            connection.settimeout(1)
            request = connection.recv(4096).decode().split()
            os.chdir(mount_point)
            # A mistake of the administrator may have removed or covered the mount.
            if len(request) == 3 and os.stat(".").st_dev == os.stat(device).st_rdev:
                connection.sendall(json.dumps(store(*request)).encode() + b"\n")
        except OSError:
            pass
        # An idle service must not keep the mount busy, or some mistakes would have no effect.
        os.chdir("/")
