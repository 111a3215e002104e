"""One function for each operation of scenario.toml."""

import json
import socket

import squall


def send(command: str) -> object:
    try:
        connection = socket.create_connection(("server1", 7000), timeout=1)
    except OSError as error:
        raise squall.Failed(error) from error
    with connection, connection.makefile() as response:
        connection.sendall(f"{command}\n".encode())
        return json.loads(response.readline())


def get(key: str) -> object:
    return send(f"get {key}")


def put(key: str, value: int) -> object:
    return send(f"put {key} {value}")


def compact(revision: int) -> object:
    return send(f"compact {revision}")


squall.serve(get, put, compact)
