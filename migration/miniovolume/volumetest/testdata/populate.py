"""Fills a MinIO server with the contents of the recorded volumes. Requires boto3 and mc.

Usage: populate.py SCENARIO ENDPOINT ROOT_USER ROOT_PASSWORD DIRECTORY_FOR_THE_IAM_EXPORT
"""
import base64
import datetime
import hashlib
import json
import os
import subprocess
import sys
import tempfile
import time
import zlib

import boto3
import botocore.config

scenario, endpoint, root, password, directory = sys.argv[1:]
s3 = boto3.client(
    "s3", endpoint_url=endpoint, aws_access_key_id=root, aws_secret_access_key=password,
    region_name="us-east-1",
    config=botocore.config.Config(request_checksum_calculation="when_required", read_timeout=300))
home = tempfile.TemporaryDirectory()
MIB = 1 << 20
FUTURE = datetime.datetime(2099, 1, 2, 3, 4, 5, tzinfo=datetime.timezone.utc)


def add_content_md5(request, **_):
    """MinIO's older releases require this header for some settings."""
    if request.method == "PUT" and isinstance(request.data, bytes) and request.data.startswith(b"<"):
        request.headers["Content-MD5"] = base64.b64encode(hashlib.md5(request.data).digest()).decode()


s3.meta.events.register("before-sign.s3", add_content_md5)


def mc(*args):
    subprocess.run(["mc", "--config-dir", home.name, "--quiet", *args], check=True, cwd=directory, timeout=200)


def policy_file(*statements):
    with open(home.name + "/policy.json", "w") as f:
        json.dump({"Version": "2012-10-17", "Statement": statements}, f)
    return f.name


def data(seed, size):
    """Returns bytes that an archive compresses well, although no two shards or blocks are equal."""
    return (hashlib.shake_128(seed.encode()).digest(251) * (size // 251 + 1))[:size]


def put(bucket, key, size=20, seed="", **more):
    return s3.put_object(Bucket=bucket, Key=key, Body=data(key + seed, size), **more).get("VersionId")


def crc32(body):
    return base64.b64encode(zlib.crc32(body).to_bytes(4, "big")).decode()


def multipart(bucket, key, sizes, checksum=False, complete=True, **more):
    if checksum:
        more["ChecksumAlgorithm"] = "CRC32"
    upload = dict(Bucket=bucket, Key=key)
    upload["UploadId"] = s3.create_multipart_upload(**upload, **more)["UploadId"]
    parts = []
    for number, size in sizes.items():
        body = data(key + str(number), size)
        part = dict(PartNumber=number, **({"ChecksumCRC32": crc32(body)} if checksum else {}))
        parts.append(dict(part, ETag=s3.upload_part(**upload, **part, Body=body)["ETag"]))
    if complete:
        s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})


def copy_onto_itself(bucket, key):
    s3.copy_object(Bucket=bucket, Key=key, CopySource={"Bucket": bucket, "Key": key},
                   MetadataDirective="REPLACE", Metadata={"copied": "yes"}, ContentType="image/png")


def versioning(bucket, status):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": status})


mc("alias", "set", "m", endpoint, root, password)

if scenario == "empty":
    sys.exit()
if scenario == "unusual":
    s3.create_bucket(Bucket="plain")
    for i in range(6):
        put("plain", f"dir/{i}", 1000)
    put("plain", "blocks", MIB + 1)
    put("plain", "with-md5", ContentMD5=base64.b64encode(hashlib.md5(data("with-md5", 20)).digest()).decode())
    multipart("plain", "multipart", {1: 5 * MIB, 2: 10})
    multipart("plain", "multipart-single", {1: 10})
    multipart("plain", "full-checksum", {1: 5 * MIB, 2: 10}, checksum=True, ChecksumType="FULL_OBJECT")
    # Replication keeps the source's ETag, which need not be a digest.
    for key, etag in {"opaque": "0x8DC5E1", "random": "ab" * 16 + "-1", "wrong-etag": "cd" * 16}.items():
        def add_etag(request, **_):
            request.headers["X-Minio-Source-Etag"] = etag
        s3.meta.events.register("before-sign.s3.PutObject", add_etag)
        put("plain", key, MIB + 3)
        s3.meta.events.unregister("before-sign.s3.PutObject", add_etag)
    # A deleted version stays on the drives until its deletion has been replicated.
    for name in "replicated", "destination":
        s3.create_bucket(Bucket=name)
        versioning(name, "Enabled")
    mc("replicate", "add", "m/replicated", "--priority", "1", "--replicate", "delete,delete-marker",
       "--remote-bucket", endpoint.replace("//", f"//{root}:{password}@") + "/destination")
    put("replicated", "key", seed="1")
    purged = put("replicated", "key", seed="2")
    put("replicated", "marked")
    time.sleep(5)
    mc("rb", "--force", "m/destination")
    s3.delete_object(Bucket="replicated", Key="key", VersionId=purged)
    s3.delete_object(Bucket="replicated", Key="marked")
    mc("admin", "config", "set", "m", "storage_class", "standard=EC:0", "rrs=EC:0")
    mc("admin", "cluster", "iam", "export", "m")
    sys.exit()
if scenario == "compressed":
    mc("admin", "config", "set", "m", "compression", "enable=on", "extensions=.log")
    s3.create_bucket(Bucket="plain")
    put("plain", "source.log", MIB + 1)
    multipart("plain", "multipart.log", {1: 5 * MIB + 3, 2: 70_000})
    multipart("plain", "multipart-single.log", {1: 70_000})
    multipart("plain", "multipart", {1: 5 * MIB, 2: 10})
    sys.exit()
if scenario == "decommission":
    mc("admin", "decommission", "start", "m", "d{1...2}")
    for _ in range(200):
        time.sleep(1)
        status = subprocess.run(["mc", "--config-dir", home.name, "admin", "decommission", "status", "m"],
                                capture_output=True, text=True, timeout=200).stdout
        if "Complete" in status:
            break
    else:
        sys.exit("the decommission did not finish: " + status)
    # MinIO stores a wrong checksum for this copy.
    s3.copy_object(Bucket="plain", Key="copy.log", CopySource="plain/source.log", ChecksumAlgorithm="CRC32")
    mc("admin", "cluster", "iam", "export", "m")
    sys.exit()
if scenario == "old":  # See downgradeMetadata.
    for name in "plain", "versions":
        s3.create_bucket(Bucket=name)
    versioning("versions", "Enabled")
    for prefix in "v0/", "v1/", "v2/":
        size = 600_000 if prefix == "v0/" else 1000  # Version 1.0 has no inline data.
        put("plain", prefix + "headers", size, ContentType="text/html", Metadata={"a": "b"}, Tagging="k=v")
        put("plain", prefix + "blocks", MIB + 1)
        multipart("plain", prefix + "multipart", {1: 5 * MIB, 2: 10})
        put("versions", prefix + "history", size, "1")
        s3.delete_object(Bucket="versions", Key=prefix + "history")
        put("versions", prefix + "history", size, "2")
    mc("admin", "user", "add", "m", "alice", "alice-password")
    mc("admin", "policy", "attach", "m", "readwrite", "--user", "alice")
    mc("admin", "cluster", "iam", "export", "m")
    sys.exit()
if scenario == "encrypted":
    s3.create_bucket(Bucket="plain")
    put("plain", "clear")
    put("plain", "sse-s3", ServerSideEncryption="AES256")
    put("plain", "sse-kms", ServerSideEncryption="aws:kms")
    mc("admin", "user", "add", "m", "alice", "alice-password")
    sys.exit()
if scenario == "tiered":
    s3.create_bucket(Bucket="plain")
    mc("alias", "set", "cold", os.environ["TIER_ENDPOINT"], root, password)
    mc("mb", "cold/tier")
    mc("ilm", "tier", "add", "minio", "m", "COLD", "--endpoint", os.environ["TIER_ENDPOINT"], "--bucket", "tier",
       "--access-key", root, "--secret-key", password)
    mc("ilm", "rule", "add", "m/plain", "--transition-days", "0", "--transition-tier", "COLD")
    for key in "cold", "deleted":
        put("plain", key, 200_000)
        for _ in range(100):
            if s3.head_object(Bucket="plain", Key=key).get("StorageClass") == "COLD":
                break
            time.sleep(1)
    s3.delete_object(Bucket="plain", Key="deleted")
    mc("admin", "config", "set", "m", "api", "cors_allow_origin=https://example.com", "root_access=off")
    sys.exit()

mc("admin", "config", "set", "m", "compression", "enable=on", "extensions=.log", "mime_types=text/csv")
for name in "plain", "empty", "versions", "suspended", "public":
    s3.create_bucket(Bucket=name)
s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)

put("plain", "empty", 0)
put("plain", "inline", 1001)
put("plain", "blocks", 2 * MIB + 12345)
put("plain", "one-block", MIB)
put("plain", "reduced", 600_001, StorageClass="REDUCED_REDUNDANCY")
put("plain", "headers", ContentType="text/html; charset=utf-8", CacheControl="max-age=60", ContentLanguage="de",
    ContentDisposition='attachment; filename="a b.html"', ContentEncoding="identity", Expires=FUTURE,
    Metadata={"Camel-Case": "Value", "under_score": "a, b"}, Tagging="a=1&b%20c=d%2Be&empty=")
put("plain", "checksum-crc32", ChecksumCRC32=crc32(data("checksum-crc32", 20)))
for algorithm in "sha1", "sha256":
    digest = hashlib.new(algorithm, data("checksum-" + algorithm, 20)).digest()
    put("plain", "checksum-" + algorithm, **{"Checksum" + algorithm.upper(): base64.b64encode(digest).decode()})
put("plain", "checksum-crc32c", 0, ChecksumCRC32C="AAAAAA==")
put("plain", "checksum-crc64nvme", 0, ChecksumCRC64NVME="AAAAAAAAAAA=")
multipart("plain", "multipart", {1: 5 * MIB + 1, 3: 5 * MIB, 7: 777})
multipart("plain", "multipart-single", {1: 4321})
multipart("plain", "multipart-checksum", {1: 5 * MIB, 2: 99}, checksum=True)
multipart("plain", "incomplete", {1: 100}, complete=False)
multipart("plain", "copied/multipart", {1: 5 * MIB, 2: MIB + 5})
put("plain", "copied/inline", 3000)
put("plain", "copied/blocks", MIB + 7)
put("plain", "compressed/inline.log", 9000)
put("plain", "compressed/blocks.log", 3 * MIB + 1)
put("plain", "compressed/copied.log", 2 * MIB)
multipart("plain", "compressed/multipart.log", {1: 5 * MIB + 3, 2: 70_000})
s3.copy_object(Bucket="plain", Key="compressed/copy.log", CopySource="plain/compressed/multipart.log")
for key in "copied/multipart", "copied/inline", "copied/blocks", "compressed/copied.log":
    copy_onto_itself("plain", key)
for key in ["a", "a-b", "a/hidden", "a0", "dir-x", "dir/file", "dir/sub/deep/file", "sp ace+plus%25&<q>?#'\"", "ünï/日本語/😀",
            "part.1", "tab\there", ".dot/.file", "x" * 255, "meta/xl.meta/file"]:
    put("plain", key)
for key in "dir/", "dir/sub/", "lonely/":
    put("plain", key, 0)
put("plain", "overwritten", 400_000, "old")
put("plain", "overwritten", 30, "new")
put("plain", "deleted")
s3.delete_object(Bucket="plain", Key="deleted")
s3.put_bucket_tagging(Bucket="plain", Tagging={"TagSet": [{"Key": "team", "Value": "a b"}, {"Key": "env", "Value": "x"}]})
mc("quota", "set", "m/plain", "--size", "1GiB")

put("versions", "history", seed="null")
versioning("versions", "Enabled")
put("versions", "history", 300_000, "1")
removed = put("versions", "history", seed="2")
s3.delete_object(Bucket="versions", Key="history")
tagged = put("versions", "history", seed="3")
put("versions", "history", seed="4")
s3.delete_object(Bucket="versions", Key="history", VersionId=removed)
s3.put_object_tagging(Bucket="versions", Key="history", VersionId=tagged, Tagging={"TagSet": [{"Key": "k", "Value": "v"}]})
put("versions", "deleted")
s3.delete_object(Bucket="versions", Key="deleted")
put("versions", "folder/", 0)
multipart("versions", "copied", {1: 5 * MIB, 2: 10})
copy_onto_itself("versions", "copied")
put("versions", "copied-inline", 2000)
copy_onto_itself("versions", "copied-inline")
s3.put_bucket_lifecycle_configuration(Bucket="versions", LifecycleConfiguration={"Rules": [
    {"ID": "tmp", "Status": "Enabled", "Filter": {"Prefix": "tmp/"}, "Expiration": {"Days": 30}}]})

versioning("suspended", "Enabled")
put("suspended", "replaced", seed="1")
put("suspended", "deleted")
versioning("suspended", "Suspended")
put("suspended", "replaced", seed="2")
s3.delete_object(Bucket="suspended", Key="deleted")

put("locked", "free")
for key, lock in {
    "governance": dict(ObjectLockMode="GOVERNANCE", ObjectLockRetainUntilDate=FUTURE),
    "compliance": dict(ObjectLockMode="COMPLIANCE", ObjectLockRetainUntilDate=FUTURE),
    "hold": dict(ObjectLockLegalHoldStatus="ON"),
}.items():
    put("locked", key, ContentMD5=base64.b64encode(hashlib.md5(data(key, 20)).digest()).decode(), **lock)
put("locked", "later")
s3.put_object_legal_hold(Bucket="locked", Key="later", LegalHold={"Status": "ON"})
mc("retention", "set", "governance", "70y", "m/locked/later")
mc("retention", "set", "--default", "governance", "1d", "m/locked")

put("public", "index.html")
mc("anonymous", "set", "download", "m/public")

read = {"Effect": "Allow", "Action": ["s3:GetObject"], "Resource": ["arn:aws:s3:::plain/*"]}
write = {"Effect": "Allow", "Action": ["s3:PutObject", "s3:GetObject"], "Resource": ["arn:aws:s3:::versions/*"]}
deny = {"Effect": "Deny", "Action": ["s3:GetObject"], "Resource": ["arn:aws:s3:::plain/dir/*"]}
mc("admin", "policy", "create", "m", "read-plain", policy_file(read, deny))
mc("admin", "policy", "create", "m", "write-versions", policy_file(write))
for user in "alice", "bob", "carol", "removed":
    mc("admin", "user", "add", "m", user, user + "-password")
mc("admin", "group", "add", "m", "writers", "bob", "carol")
mc("admin", "group", "add", "m", "paused", "bob")
mc("admin", "policy", "attach", "m", "readwrite", "--user", "alice")
mc("admin", "policy", "attach", "m", "read-plain", "--user", "bob")
mc("admin", "policy", "attach", "m", "write-versions", "--group", "writers")
mc("admin", "policy", "attach", "m", "consoleAdmin", "--group", "paused")
mc("admin", "group", "disable", "m", "paused")
mc("admin", "user", "disable", "m", "carol")
mc("admin", "user", "remove", "m", "removed")
for parent, key, more in [
    ("alice", "alice-inherits", ["--name", "backup", "--description", "Nightly backup"]),
    ("alice", "alice-limited", ["--policy", policy_file(read)]),
    ("alice", "alice-expires", ["--expiry", (datetime.date.today() + datetime.timedelta(300)).isoformat()]),
    ("alice", "alice-disabled", []),
    ("alice", "alice-edited", []),
    (root, "root-service", []),
]:
    mc("admin", "user", "svcacct", "add", "m", parent, "--access-key", key, "--secret-key", key + "-secret", *more)
mc("admin", "user", "svcacct", "disable", "m", "alice-disabled")
mc("admin", "user", "svcacct", "edit", "m", "alice-edited", "--policy", policy_file(write))
mc("admin", "cluster", "iam", "export", "m")
