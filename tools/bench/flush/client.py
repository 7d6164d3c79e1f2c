"""The programs that `bench flush` runs on a mounted file system. Each prints one line of JSON.

client.py sqlite DIRECTORY JOURNAL_MODE SECONDS   the commits per second
client.py files DIRECTORY SCENE                   writes files, stops the file system as a power cut
                                                  would, and prints the log of what was acknowledged
client.py lost DIRECTORY LOG                      the age in seconds of the oldest item that is missing
"""
import fcntl, json, mmap, os, random, sqlite3, struct, subprocess, sys, time

ITEM = 12288
MOST_ITEMS = 400
# The ioctl that shuts ext4 and XFS down, and its flag that prevents any further write.
SHUTDOWN, WITHOUT_FLUSH = 0x8004587D, 2
# The seconds for which the items are written, and the program that writes beside them.
SCENES = {
    "closed": (2, None),
    "appended": (2, None),
    "open": (3, None),
    "copying": (4, "for n in $(seq 12); do dd if=/dev/zero of=large$n bs=1M count=50; done"),
    "rewriting": (12, "exec fio --name=image --size=32M --rate_iops=10000 --rw=randwrite "
                      "--time_based --runtime=60 --thread --invalidate=0"),
}


def sqlite(mode, seconds):
    database = sqlite3.connect("database", isolation_level=None)
    database.executescript(f"PRAGMA journal_mode={mode}; CREATE TABLE items (content)")
    commits, began = 0, time.monotonic()
    while time.monotonic() < began + float(seconds):
        database.execute("INSERT INTO items VALUES (randomblob(200))")
        commits += 1
    return commits / (time.monotonic() - began)


def content(number):
    return b"%07d\n" % number * (ITEM // 8)


def put(name, data, mode="wb"):
    with open(name, mode) as file:
        file.write(data)


def files(scene):
    seconds, beside = SCENES[scene]
    put("mapped", bytes(ITEM * MOST_ITEMS))
    root = os.open(".", os.O_RDONLY)
    log = os.open("open", os.O_RDWR | os.O_CREAT)
    memory = mmap.mmap(os.open("mapped", os.O_RDWR), 0)
    subprocess.run(["sync", "-f", "."], check=True)
    staying = {"open": lambda n: os.write(log, content(n)), "mapped": lambda n: memory.write(content(n))}
    closing = {
        "closed": lambda n: put(f"closed{n}", content(n)),
        "renamed": lambda n: (put("new", content(n)), os.rename("new", f"renamed{n}")),
    }
    appending = {"appended": lambda n: put("appended", content(n), "ab")}
    writers = {"open": staying, "closed": closing, "appended": appending}.get(scene, staying | closing)
    quiet = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
    other = subprocess.Popen(["sh", "-c", beside or ":"], start_new_session=True, **quiet)
    told, end = [], time.monotonic() + seconds * random.uniform(0.5, 1)
    for number in range(MOST_ITEMS):
        for kind, write in writers.items():
            write(number)
            told.append((kind, number, time.monotonic()))
        time.sleep(random.uniform(0.02, 0.08))
        if time.monotonic() > end:
            break
    cut = time.monotonic()
    fcntl.ioctl(root, SHUTDOWN, struct.pack("I", WITHOUT_FLUSH))
    os.killpg(other.pid, 9)
    other.wait()
    return [(kind, number, cut - at) for kind, number, at in told]


def is_whole(kind, number):
    is_shared = kind in ("open", "mapped", "appended")
    try:
        with open(kind if is_shared else f"{kind}{number}", "rb") as file:
            file.seek(number * ITEM if is_shared else 0)
            return file.read(ITEM) == content(number)
    except FileNotFoundError:
        return False


def lost(log):
    return max((age for kind, number, age in json.loads(log) if not is_whole(kind, number)), default=0)


os.chdir(sys.argv[2])
print(json.dumps({"sqlite": sqlite, "files": files, "lost": lost}[sys.argv[1]](*sys.argv[3:])))
