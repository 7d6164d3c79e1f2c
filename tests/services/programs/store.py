#!/usr/bin/python3
"""A web server that stores a file durably for each PUT request."""
import http.server, os


def serve(folder):
    class Handler(http.server.SimpleHTTPRequestHandler):
        def do_PUT(self):
            with open(folder + self.path, "w") as file:
                file.write("stored")
                file.flush()
                os.fsync(file.fileno())
            self.send_response(204)
            self.end_headers()

    http.server.HTTPServer(("", 8000), lambda *it: Handler(*it, directory=folder)).serve_forever()


if __name__ == "__main__":
    serve(os.environ["STATE_DIRECTORY"])
