from circlet import Circlet, OutOfRangeError, PreconditionFailedError


def place_order(circlet: Circlet, id: str, items: dict[str, int]) -> bool:
    """Takes all items from stock, or none. Returns whether the order is placed, and is safe to repeat."""
    if not all(isinstance(count, int) and count > 0 for count in items.values()):
        raise ValueError("A count must be a positive integer.")
    orders, stock = circlet.atomic("orders"), circlet.atomic("stock")
    order = circlet.transaction().create(orders, id, items)
    for item, count in items.items():
        order.increment(stock, item, -count, min=0)
    try:
        order.commit()
    except (OutOfRangeError, PreconditionFailedError) as error:
        if error.outcome_unknown:
            raise
        if isinstance(error, OutOfRangeError):
            return False  # An item is sold out.
        # An earlier call has placed an order with this id.
        return bool(orders.get(id) == items)
    return True
