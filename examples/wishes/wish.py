# Adds a wish to a list over plain HTTP: GET it, merge any siblings, and PUT the result with the context of the GET.
import base64, http.client, json

circlet, path = http.client.HTTPConnection("127.0.0.1:8080"), "/v1/kv/wishes/alice"

def call(method, headers, body=None, expect=(204,)):
    circlet.request(method, path, body, headers)
    response = circlet.getresponse()
    data = response.read()
    if response.status not in expect:
        raise RuntimeError(data.decode())
    return response, data

response, data = call("GET", {"Accept": "application/json"}, expect=(200, 300, 404, 503, 504))
# After a 503 or 504, start from an empty list. The PUT then adds a sibling, which a later GET merges.
values = [data] if response.status == 200 else []
if response.status == 300:
    values = [base64.b64decode(s["valueBase64"]) for s in json.loads(data)["siblings"] if not s["deleted"]]
wishes = sorted({"piano"}.union(*map(json.loads, values)))

headers = {"Content-Type": "application/json"}
if context := response.getheader("Circlet-Context"):
    headers["Circlet-Context"] = context
call("PUT", headers, json.dumps(wishes))
print(wishes)
