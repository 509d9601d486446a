"""Calls tools as an assistant does. It reads a list of connections as JSON, and prints what each got."""

import asyncio
import json
import sys
from typing import Any

import httpx2
from mcp import Client, MCPError
from mcp.client.streamable_http import streamable_http_client
from mcp.types import TextContent


def refusal(error: BaseException) -> str:
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    if isinstance(error, MCPError):
        return error.error.message
    raise error


async def converse(connection: dict[str, Any]) -> dict[str, Any]:
    async with (
        httpx2.AsyncClient(headers=connection["headers"], timeout=60, trust_env=False) as http,
        Client(streamable_http_client(connection["url"], http_client=http), mode=connection["mode"]) as client,
    ):
        tools = (await client.list_tools()).tools
        results = []
        for name, arguments in connection["calls"]:
            result = await client.call_tool(name, arguments)
            [content] = result.content
            assert isinstance(content, TextContent)
            results.append({"is_error": result.is_error, **json.loads(content.text)})
        return {
            "revision": client.protocol_version,
            "read_only_tools": [tool.name for tool in tools if tool.annotations and tool.annotations.read_only_hint],
            "results": results,
        }


async def main() -> None:
    outcomes = []
    for connection in json.load(sys.stdin):
        try:
            outcomes.append(await converse(connection))
        except Exception as error:
            outcomes.append({"refusal": refusal(error)})
    print(json.dumps(outcomes))


asyncio.run(main())
