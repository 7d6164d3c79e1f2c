"""bystander.py FOLDER: a job outside the cluster, which reads files and writes a local report on each.

One descriptor number alternates between the two file systems. The job runs until it is ended, and it
prints a line only if it has been harmed.
"""
import os, signal, sys, time

signal.signal(signal.SIGCONT, lambda *_: print("was sent SIGCONT", flush=True))
while True:
    try:
        for name in os.listdir(sys.argv[1]):
            with open(f"{sys.argv[1]}/{name}", "rb") as source:
                size = len(source.read())
                time.sleep(0.02)
            with open(f"/var/tmp/report-{os.getpid()}", "w") as report:
                report.write(str(size))
                time.sleep(0.02)
    except FileNotFoundError:
        # The file system is mounted on the other node.
        time.sleep(1)
    except OSError as error:
        print(error, flush=True)
        time.sleep(1)
