"""Iterators over the API's lists."""

from collections.abc import AsyncIterator, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Generic, TypeVar

from ._operation import Operation
from ._transport import AsyncTransport, Transport
from ._values import Seconds

Page = TypeVar("Page", bound=Mapping[str, Any])
Item = TypeVar("Item")


@dataclass(frozen=True, repr=False)
class Pages(Generic[Page, Item]):
    """The items of a list. Iterating fetches pages as needed, and continues past empty ones."""

    _transport: Transport
    _operation: Operation
    _arguments: Mapping[str, object]
    _timeout: Seconds | None
    _items: str = ""

    def __iter__(self) -> Iterator[Item]:
        for page in self.pages():
            yield from page[self._items]

    def pages(self) -> Iterator[Page]:
        """Yields whole responses instead of items."""
        arguments = dict(self._arguments)
        while True:
            page: Any = self._transport.call(self._operation, arguments, self._timeout)
            arguments["page_token"] = page.get("next_page_token")
            yield page
            if not arguments["page_token"]:
                return


@dataclass(frozen=True, repr=False)
class AsyncPages(Generic[Page, Item]):
    """The items of a list. Iterating with `async for` fetches pages as needed, and continues past empty ones."""

    _transport: AsyncTransport
    _operation: Operation
    _arguments: Mapping[str, object]
    _timeout: Seconds | None
    _items: str = ""

    async def __aiter__(self) -> AsyncIterator[Item]:
        async for page in self.pages():
            for item in page[self._items]:
                yield item

    async def pages(self) -> AsyncIterator[Page]:
        """Yields whole responses instead of items."""
        arguments = dict(self._arguments)
        while True:
            page: Any = await self._transport.call(self._operation, arguments, self._timeout)
            arguments["page_token"] = page.get("next_page_token")
            yield page
            if not arguments["page_token"]:
                return
