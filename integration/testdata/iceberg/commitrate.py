"""Compares the commit rates of Iceberg REST catalogs, in alternating rounds.

usage: commitrate.py WRITERS COMMITS URL[#TOKEN]...

Each URL includes the prefix, as in http://127.0.0.1:9000/_iceberg/v1/lake. In each round, every
writer appends COMMITS snapshots to a new table of its own.
"""

import http.client
import json
import statistics
import sys
import time
import urllib.parse
import uuid
from concurrent.futures import ThreadPoolExecutor

SCHEMA = {"type": "struct", "schema-id": 0, "fields": [{"id": 1, "name": "id", "type": "long", "required": False}]}
NAMESPACE = "bench" + uuid.uuid4().hex[:8]


def connect(url):
    u = urllib.parse.urlsplit(url)
    connection = http.client.HTTPConnection(u.netloc, timeout=60)
    headers = {"Content-Type": "application/json"} | ({"Authorization": "Bearer " + u.fragment} if u.fragment else {})

    def post(path, body):
        connection.request("POST", f"{u.path}/namespaces{path}", json.dumps(body).encode(), headers)
        response = connection.getresponse()
        text = response.read()
        assert response.status == 200, text
        return text

    return post


def append(post, path, commits):
    for n in range(1, commits + 1):
        parent = n - 1 or None
        snapshot = {"snapshot-id": n, "parent-snapshot-id": parent, "sequence-number": n, "timestamp-ms": int(time.time() * 1000),
                    "manifest-list": f"s3://lake/metadata/snap-{uuid.uuid4()}.avro", "summary": {"operation": "append"}, "schema-id": 0}
        post(path, {
            "requirements": [{"type": "assert-ref-snapshot-id", "ref": "main", "snapshot-id": parent}],
            "updates": [{"action": "add-snapshot", "snapshot": snapshot},
                        {"action": "set-snapshot-ref", "ref-name": "main", "type": "branch", "snapshot-id": n}],
        })


writers, commits, urls = int(sys.argv[1]), int(sys.argv[2]), sys.argv[3:]
rates = {url: [] for url in urls}
for url in urls:
    connect(url)("", {"namespace": [NAMESPACE]})
for round_ in range(5):
    for url in urls:
        tables = {f"t{round_}_{w}": connect(url) for w in range(writers)}
        for name, post in tables.items():
            post(f"/{NAMESPACE}/tables", {"name": name, "schema": SCHEMA})
        start = time.monotonic()
        with ThreadPoolExecutor(writers) as pool:
            list(pool.map(lambda name: append(tables[name], f"/{NAMESPACE}/tables/{name}", commits), tables))
        rates[url].append(round(writers * commits / (time.monotonic() - start)))
for url, rate in rates.items():
    print(url.split("#")[0], "median", statistics.median(rate), "commits/s", rate)
