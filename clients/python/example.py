import time

from circlet import Circlet

circlet = Circlet()

users = circlet.atomic("users")
users.set("ada", {"city": "Bern"})
print(users.get("ada")["city"])

# A cart maps each item to [time, quantity]. The latest pair wins, so a removal survives a merge.
carts = circlet.bucket("carts", merge=lambda carts: dict(sorted(i for cart in carts for i in cart.items())))
carts.update("ada", lambda cart: cart | {"tea": [time.time(), 2], "jam": [time.time(), 1]}, default={})
carts.update("ada", lambda cart: cart | {"jam": [time.time(), 0]}, default={})
print(*(item for item, (_, quantity) in carts.get("ada").items() if quantity))

print(circlet.atomic("visits").increment("home"))

with circlet.atomic("locks").lock("report") as lock:
    print("fencing token", lock.token)

for key in users.keys(prefix="a"):
    print(key)

for change in users.watch(prefix="a"):
    print(change.type, change.key)
    break
