"""Sends the requests of a plan (see http-clients.long.test.ts) with the default settings of urllib or requests."""

import sys
import urllib.error
import urllib.request
from pathlib import Path

library, plan = sys.argv[1:]
if library == "requests":
    import requests

    session = requests.Session()


def send(url, body, headers):
    """Returns the status and the pieces of the body."""
    if library == "requests":
        response = session.request("GET" if body is None else "POST", url, data=body, headers=headers, stream=True)
        return response.status_code, response.iter_content(None)
    try:
        response = urllib.request.urlopen(urllib.request.Request(url, body, headers))
    except urllib.error.HTTPError as error:
        response = error
    return response.status, response


for line in Path(plan).read_text().split("\n"):
    mode, url, source, target = line.split("\t")
    data = Path(source).read_bytes()
    body = {"get": None, "events": None, "chunked": iter([data[:10], data[10:]])}.get(mode, data)
    headers = {"expect": {"Expect": "100-continue"}, "events": {"Accept": "text/event-stream"}}.get(mode, {})
    status, pieces = send(url, body, headers)
    with open(target, "wb", buffering=0) as output:
        for piece in pieces:
            output.write(piece)
    print(status)
