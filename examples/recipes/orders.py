from time import time
from typing import TypedDict

from circlet import Circlet


class Hold(TypedDict):
    order: str
    count: int
    sinceMs: float


class Stock(TypedDict, total=False):
    free: int
    holds: list[Hold]  # What orders have taken from `free`. Each order's record decides if it comes back.


class Orders:
    """Takes all items of an order from stock, or none, without a transaction over several keys."""

    def __init__(self, circlet: Circlet, patience_ms: float = 60_000) -> None:
        self._stock = circlet.atomic("stock")
        self._orders = circlet.atomic("orders")  # A record is created once, and never changed.
        self._patience_ms = patience_ms

    def place(self, id: str, items: dict[str, int]) -> bool:
        """Returns whether the order is placed. After an error or a crash, it is safe to repeat."""
        if not all(isinstance(count, int) and count > 0 for count in items.values()):
            raise ValueError("A count must be a positive integer.")
        # In a fixed order, two orders cannot each hold what the other lacks.
        placed = all(self._hold(id, item, count) for item, count in sorted(items.items()))
        self._orders.put_if(id, None, {"placed": placed, "items": items})
        record = self._orders.get(id, {})
        if record["placed"] and record["items"] != items:
            raise ValueError("An order with this id has other items.")
        return bool(record["placed"])

    def available(self, item: str) -> int:
        return self._settled(item, self._stock.get(item, {}))["free"]

    def _hold(self, id: str, item: str, count: int) -> bool:
        def held(stock: Stock) -> int:
            return sum(hold["count"] for hold in stock["holds"] if hold["order"] == id)

        def take(stored: Stock) -> Stock:
            stock = self._settled(item, stored)
            # An order that has a record may have had its hold already, and must not get a second.
            if stock["free"] >= count and not held(stock) and not self._orders.get(id):
                stock["free"] -= count
                stock["holds"].append({"order": id, "count": count, "sinceMs": time() * 1000})
            return stock

        return held(self._stock.update(item, take, {})) == count

    def _settled(self, item: str, stored: Stock) -> Stock:
        """Cancels overdue orders, and drops the holds of all orders that have a record."""
        stock: Stock = {**stored, "free": stored.get("free", 0), "holds": []}
        for hold in stored.get("holds", []):
            if time() * 1000 - hold["sinceMs"] >= self._patience_ms:
                self._orders.put_if(hold["order"], None, {"placed": False})
            order = self._orders.get(hold["order"])
            if order is None:
                stock["holds"].append(hold)
            elif not order["placed"] or order["items"].get(item) != hold["count"]:
                stock["free"] += hold["count"]
        return stock
