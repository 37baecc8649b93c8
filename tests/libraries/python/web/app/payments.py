"""A payment provider whose connection belongs to one event loop. It prints each charge."""
import asyncio
import contextlib


async def serve(reader, writer):
    while line := await reader.readline():
        print("charged", int(line), flush=True)
        writer.write(b"ok\n")


class Provider:
    def __init__(self, reader, writer):
        self.reader, self.writer, self.lock = reader, writer, asyncio.Lock()

    async def charge(self, job):
        async with self.lock:
            self.writer.write(b"%d\n" % job["order"])
            await self.reader.readline()


@contextlib.asynccontextmanager
async def connect():
    listener = await asyncio.start_server(serve, "127.0.0.1", 0)
    yield Provider(*await asyncio.open_connection(*listener.sockets[0].getsockname()))
