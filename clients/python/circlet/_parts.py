"""Runs a call for many keys in parts, each of which has the whole deadline."""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from itertools import batched

from ._errors import CircletError
from ._http import Http

PART_KEYS = 256
PARALLEL_MAX = 16  # The requests of one call for many keys, so that the client's other calls go on.


async def in_parts[D](
    http: Http,
    keys: Sequence[str],
    deadline: float | None,
    run: Callable[[Sequence[str], float], Awaitable[Mapping[str, D | CircletError]]],
) -> dict[str, D | CircletError]:
    """Returns the result of each key. `run` gets the keys of one part, and when it must end."""
    results: dict[str, D | CircletError] = {}
    end = http.end(deadline)
    for part in batched(keys, PART_KEYS, strict=False):
        of_part = await run(part, end)
        results |= of_part
        # An outage must end the call after one deadline, and not after one for each part.
        if not all(isinstance(result, CircletError) and result.transient for result in of_part.values()):
            end = http.end(deadline)
    return results


async def each[K, D](
    http: Http, items: Sequence[K], call: Callable[[K], Awaitable[D]]
) -> dict[K, D | CircletError]:
    """Makes the call for several items at a time."""
    results: dict[K, D | CircletError] = {}
    waiting = iter(items)

    async def work() -> None:
        for item in waiting:
            try:
                results[item] = await call(item)
            except CircletError as error:
                results[item] = error

    await http.io.parallel(work, min(len(items), PARALLEL_MAX))
    return results
