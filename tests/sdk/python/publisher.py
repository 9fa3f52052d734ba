"""Publishes half of the scenario's events singly with the synchronous client, and half in batches with asyncio."""

import asyncio
import sys

from pushrail import AsyncPushrail, Pushrail


async def publish_batches(addresses: str, tenant: str, numbers: range) -> None:
    async with AsyncPushrail(addresses) as pushrail:
        for start in range(0, len(numbers), 25):
            batch = numbers[start : start + 25]
            results = await pushrail.publish_batch(tenant, [{"type": "sdk.test", "data": {"n": n}} for n in batch])
            for n, result in zip(batch, results, strict=True):
                assert result.receipt, result.error
                print(n, result.receipt["event"])


def main(addresses: str, tenant: str, count: str) -> None:
    half = int(count) // 2
    with Pushrail(addresses) as pushrail:
        for n in range(half):
            print(n, pushrail.publish(tenant, type="sdk.test", data={"n": n})["event"])
    asyncio.run(publish_batches(addresses, tenant, range(half, int(count))))


if __name__ == "__main__":
    main(*sys.argv[1:])
