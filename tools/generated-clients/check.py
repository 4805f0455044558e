"""Uses the client from openapi-python-client as a new user would: without `form`, `siblings` or `Accept`."""

import sys
from base64 import b64decode
from io import BytesIO

from circlet_client import Client, models
from circlet_client.api.atomic import get_atomic, patch_atomic, put_atomic, snapshot, transaction
from circlet_client.api.objects import batch, get_object, head_object, list_keys, put_object
from circlet_client.types import File

BUCKET = "python"
client = Client(sys.argv[1], raise_on_unexpected_status=True)


def expect(what, got, want):
    if got != want:
        sys.exit(f"{what}: got {got!r}, want {want!r}")


def put(key, value, route=put_object, **options):
    response = route.sync_detailed(BUCKET, key, client=client, body=File(BytesIO(value)), **options)
    expect("put", response.status_code, 204)


def get(key, route=get_object):
    return route.sync(BUCKET, key, client=client)


expect("get of a missing key", get("cart").code, "not_found")
expect("head of a missing key", head_object.sync_detailed(BUCKET, "cart", client=client).status_code, 404)
put("a/ü ?%", b"\x00\xff")
expect("get", get("a/ü ?%").payload.read(), b"\x00\xff")

put("cart", b"apples", circlet_context="")
put("cart", b"pears")
conflict = get("cart")
expect("siblings", sorted(b64decode(each.value_base_64) for each in conflict.siblings), [b"apples", b"pears"])
put("cart", b"both", circlet_context=conflict.context)
expect("get after a merge", get("cart").payload.read(), b"both")

operations = [
    models.PutOperation(bucket=BUCKET, key="New York", value_base_64="e30=", content_type="application/json"),
    models.PutOperation(bucket=BUCKET, key="New+York", value_base_64=""),
    models.GetOperation(bucket=BUCKET, key="New York"),
]
results = batch.sync(client=client, body=models.Batch(operations)).results
expect("batch", ([each.status for each in results], results[2].value_base_64), ([204, 204, 200], "e30="))
expect("get of JSON", get("New York").payload.read(), b"{}")

for prefix in ("New ", "New+"):
    expect("listing", list_keys.sync(BUCKET, client=client, prefix=prefix, cursor="").keys, [prefix + "York"])

put("hits", b"40", put_atomic)
patch = models.Patch([models.IncrementOperation(path=[], by=2)])
expect("increment", patch_atomic.sync(BUCKET, "hits", client=client, body=patch).counter, 42)
expect("get of a counter", get("hits", get_atomic).payload.read(), b"42")

steps = [
    models.TransactionPut(bucket=BUCKET, key="order", value={"tea": 1}, if_none_match="*"),
    models.TransactionPatch(bucket=BUCKET, key="hits", operations=patch.operations),
]
expect("transaction", transaction.sync(client=client, body=models.Transaction(steps)).results[1].counter, 44)
keys = models.Snapshot([models.SnapshotKey(BUCKET, key) for key in ("order", "missing")])
expect("snapshot", [each.status for each in snapshot.sync(client=client, body=keys).results], [200, 404])

later = models.Problem.from_dict({**get("missing").to_dict(), "code": "of_a_later_release"})
expect("unknown problem code", later.code, "of_a_later_release")
