from circlet import Circlet

circlet = Circlet()

users = circlet.atomic("users")
users.set("ada", {"city": "Bern"})
users.update("ada", lambda user: user | {"city": "Basel"})
print(users.get("ada")["city"])

print(circlet.atomic("visits").increment("home"))

with circlet.atomic("locks").lock("report") as lock:
    print("fencing token", lock.token)

for key in users.keys(prefix="a"):
    print(key)

for change in users.watch(prefix="a"):
    print(change.type, change.key)
    break
