"""The Python holder of main.ts."""

import asyncio
import sys
from contextlib import AsyncExitStack

from circlet import AsyncCirclet


async def main(url: str, bucket: str, count: str) -> None:
    keys = AsyncCirclet(url).atomic(bucket)
    async with AsyncExitStack() as stack:
        locks = await asyncio.gather(
            *(stack.enter_async_context(keys.lock(str(i))) for i in range(int(count)))
        )
        while await asyncio.to_thread(sys.stdin.readline):
            print(sum(not lock.held for lock in locks), flush=True)


asyncio.run(main(*sys.argv[1:]))
