#!/usr/bin/env python3
"""Shows that concurrent requests to a service give a result that no sequence of them gives.

The script creates, changes and deletes data. Give it only a service whose data you can lose.

It sends the requests one at a time, to learn what is right. It then races them on new data, with
varied offsets. It exits with 1 if it saw a difference, with 0 if not, and with 2 if it could not test.
"""

from __future__ import annotations

import argparse
import http.client
import json
import os
import random
import re
import sys
import time
import urllib.parse
import urllib.request  # only: uploads
import zlib
from collections import Counter  # only: pair
from dataclasses import dataclass, field
from html.parser import HTMLParser  # only: pages
from typing import Any


@dataclass
class Fresh:
    """A value that is new in each round. Values with the same index get the same number."""

    index: int
    pattern: str | None = None


@dataclass
class Result:
    """A part of an earlier request, or of its response."""

    request: str
    pointer: str


@dataclass
class Request:
    """A request in which each {name} is an argument, a captured value or a credential."""

    name: str
    line: str
    headers: dict[str, str] = field(default_factory=dict)
    body: str | None = None
    args: dict[str, Any] = field(default_factory=dict)
    capture: dict[str, tuple[str, str]] = field(default_factory=dict)
    result: str = ""
    succeeds: tuple[int, ...] = ()
    fails: tuple[int, ...] = ()
    optional: bool = False
    server: int = 0


# begin: finding
FINDING = ""
SERVERS = ["web"]
CREDENTIALS: dict[str, str] = {}
SESSION_HEADERS: dict[str, str] = {}
LOGIN_PAGE = ""
SUCCESS: dict[str, Any] = {}
LOGIN: list[Request] = []
SETUP: list[Request] = []
RACE: list[Request] = []
READS: list[Request] = []
READ = ""
FIELD = ""
LATER: list[Request] = []
WAIT = 3.0
# end: finding

TIMEOUT = 30.0
# The script stops after it has seen the difference this often.
ENOUGH = 5


class CannotTest(Exception):
    pass


@dataclass
class Response:
    args: dict[str, Any]
    status: int = 0
    ok: bool = False
    headers: dict[str, str] = field(default_factory=dict)
    text: str = ""
    value: Any = None


def plain(value: Any) -> str:
    return value if isinstance(value, str) else json.dumps(value)


def follow(value: Any, pointer: str) -> list[Any]:
    """Follows a JSON pointer in which * is every item, and - the last."""
    found = [value]
    for escaped in pointer.split("/")[1:]:
        key = escaped.replace("~1", "/").replace("~0", "~")
        parents, found = found, []
        for parent in parents:
            if isinstance(parent, dict) and key == "*":
                found += parent.values()
            elif isinstance(parent, dict) and key in parent:
                found.append(parent[key])
            elif isinstance(parent, list) and key in ("*", "-"):
                found += parent if key == "*" else parent[-1:]
            elif isinstance(parent, list) and key.isdigit():
                found += parent[int(key) : int(key) + 1]
            elif isinstance(parent, str):
                found += [text for name, text in split_url(parent) if name == key][:1]
    return found


def split_url(url: str) -> list[tuple[str, str]]:
    """Lists the parameters of a URL, and each segment of its path with the one before it."""
    parts = urllib.parse.urlsplit(url)
    path = [urllib.parse.unquote(segment) for segment in parts.path.split("/") if segment]
    return list(zip(["path", *path], path)) + urllib.parse.parse_qsl(parts.query)


def select(response: Response, pointer: str) -> Any:
    if pointer == "/{Location}":
        path = urllib.parse.urlsplit(response.headers.get("location", "")).path
        return urllib.parse.unquote(path.rstrip("/").rpartition("/")[2]) or None
    if pointer.startswith("/{"):
        name = pointer[2:-1]
        return response.args.get(name, response.headers.get(name.lower()))
    return next(iter(follow(response.value, pointer)), None)


def fill(template: str, values: dict[str, Any], content_type: str = "") -> str:
    def replace(match: re.Match[str]) -> str:
        if match[1] == "brace":
            return "{"
        value = values.get(match[1], "")
        if "urlencoded" in content_type:
            return urllib.parse.quote(plain(value), safe="")
        if "json" not in content_type:
            return plain(value)
        if re.sub(r"\\.", "", template[: match.start()]).count('"') % 2:
            return json.dumps(plain(value))[1:-1]
        return plain(value) if parse_json(plain(value)) is not None else json.dumps(value)

    return re.sub(r"\{([A-Za-z][\w-]*)\}", replace, template)


def decompress(body: bytes, encoding: str) -> bytes:
    if not body or encoding.lower() not in ("gzip", "x-gzip", "deflate"):
        return body
    # Adding 32 accepts the headers of both gzip and zlib.
    return zlib.decompress(body, zlib.MAX_WBITS + 32)


def parse_json(text: str) -> Any:
    try:
        return json.loads(text)
    except ValueError:
        return None


def has_error_in_body(body: Any) -> bool:
    for name, accepted in SUCCESS.items() if isinstance(body, dict) else []:
        if body.get(name) not in [None, *(accepted if isinstance(accepted, list) else [accepted])]:
            return True
    return False


# begin: uploads
def decode_files(body: bytes) -> bytes:
    """Replaces each data: URL that stands for a file by its bytes."""

    def decode(match: re.Match[bytes]) -> bytes:
        with urllib.request.urlopen(match[2].decode()) as file:
            return match[1] + bytes(file.read())

    return re.sub(rb"(\A|filename=[^\r]*(?:\r\n[^\r]+)*\r\n\r\n)(data:[^\r]*)", decode, body)


# end: uploads
# begin: pages
class Page(HTMLParser):
    """Reduces a page to its texts, its inputs and the values in its links."""

    VOID = ("area", "base", "br", "col", "embed", "hr", "img", "input", "link", "meta", "source")

    def __init__(self, html: str) -> None:
        super().__init__()
        self.fields: dict[str, dict[str, list[str]]] = {"text": {}, "input": {}}
        # The open elements, each with its position, its tag and its attributes.
        self.open: list[tuple[tuple[int, int], str, dict[str, str]]] = []
        self.texts: list[tuple[list[Any], str]] = []
        self.links: list[tuple[list[Any], str, str]] = []
        self.feed(html)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        ended = {"td": "td th", "th": "td th", "tr": "td th tr"}.get(tag, "").split()
        ended += [tag] if tag in ("li", "p", "option", "dt", "dd") else []
        while self.open and self.open[-1][1] in ended:
            self.open.pop()
        own = {name: value or "" for name, value in attrs}
        self.open.append((self.getpos(), tag, own))
        name = next((e[2].get("name") for e in self.open if e[1] == "select"), own.get("name"))
        is_choice = tag == "option" or own.get("type") in ("checkbox", "radio")
        value = own.get("content" if tag == "meta" else "value", "on" if is_choice else "")
        if name and tag in ("input", "option", "meta"):
            if not is_choice or "checked" in own or "selected" in own:
                self.fields["input"].setdefault(name, []).append(value)
            if is_choice or own.get("type") == "hidden":
                self.links.append((self.open[:], name, value))
        for key, text in own.items():
            if key == "href" or (key != "src" and text.startswith("/")):
                self.links += [(self.open[:], *pair) for pair in split_url(text)]
            elif key.startswith("data-") and key.endswith("id"):
                self.links.append((self.open[:], key[5:], text))
        if tag in self.VOID:
            self.open.pop()

    def handle_endtag(self, tag: str) -> None:
        tags = [element[1] for element in self.open]
        if tag in tags:
            del self.open[len(tags) - 1 - tags[::-1].index(tag) :]

    def handle_data(self, data: str) -> None:
        tags = [element[1] for element in self.open]
        if not data.strip() or {"script", "style", "noscript", "svg", "time"} & set(tags):
            return
        if tags[-1:] == ["textarea"] and "name" in self.open[-1][2]:
            self.fields["input"].setdefault(self.open[-1][2]["name"], []).append(data.strip())
            return
        labels = []
        for _, tag, own in self.open[-3:]:
            classes = own.get("class", "").split()
            labels.append(".".join([tag] + [c for c in classes if re.fullmatch("[A-Za-z_-]+", c)]))
        self.fields["text"].setdefault(" ".join(labels), []).append(" ".join(data.split()))
        self.texts.append((self.open[:], data))

    def find_row(self, key: str) -> dict[str, str] | None:
        """Returns the values of the links that are closest to a text, within its row."""
        row: dict[str, str] = {}
        for parents in [parents for parents, text in self.texts if key in text.lower()]:
            for parent in reversed(parents):
                for around, name, value in self.links:
                    if parent in around:
                        row.setdefault(name, value)
                if parent[1] in ("tr", "li"):
                    break
        return row or None


# end: pages
def decode(request: Request, response: Response) -> Any:
    """Returns the part of a response that the request's `result` selects."""
    value = parse_json(response.text)
    pointer, _, name = request.result.partition("/{")
    key = plain(response.args.get(name[:-1], "")).strip("/ ").lower()
    if value is None and 300 <= response.status < 400:
        value = response.headers.get("location")
    # begin: pages
    elif value is None and response.text.lstrip().startswith("<"):
        page = Page(response.text)
        if name:
            return page.find_row(key)
        value = page.fields
    # end: pages
    elif value is None:
        value = response.text.strip()
    if name:
        items = follow(value, pointer + "/*")
        return next((item for item in items if key in json.dumps(item).lower()), None)
    found = follow(value, pointer)
    return found if "*" in pointer else next(iter(found), None)


class Client:
    """A session, and the responses of the current round."""

    def __init__(self, urls: list[str], credentials: dict[str, str]) -> None:
        self.urls = [urllib.parse.urlsplit(url) for url in urls]
        self.values: dict[str, Any] = {"account": random.randrange(10**9), **credentials}
        self.cookies: dict[str, str] = {}
        self.responses: dict[str, Response] = {}
        self.fresh: dict[str, str] = {}
        self.number = 0

    def begin_round(self) -> None:
        self.responses = {own.name: self.responses[own.name] for own in LOGIN if self.number}
        self.number, self.fresh = random.randrange(10**9, 2 * 10**9), {}

    def evaluate(self, source: Any) -> Any:
        if isinstance(source, Result):
            response = self.responses.get(source.request)
            value = select(response, source.pointer) if response and response.ok else None
            if value is None:
                raise CannotTest(f"{source.request!r} has no result {source.pointer!r}")
            return value
        if not isinstance(source, Fresh):
            return source
        number = self.number + source.index
        letters = "".join(chr(ord("a") + number // 26**place % 26) for place in range(7))
        parts = {"number": number, "letters": letters, "uuid": f"00000000-0000-4000-8000-{number:012x}"}
        self.fresh.update({str(part): f"<{name} {source.index}>" for name, part in parts.items()})
        return number if source.pattern is None else fill(source.pattern, parts)

    def connect(self, request: Request) -> http.client.HTTPConnection:
        url = self.urls[request.server]
        if url.scheme == "https":
            return http.client.HTTPSConnection(url.netloc, timeout=TIMEOUT)
        return http.client.HTTPConnection(url.netloc, timeout=TIMEOUT)

    def send(self, request: Request) -> Response:
        call = Call(self, request)
        call.start()
        return call.finish()

    def send_all(self, requests: list[Request]) -> None:
        """Sends requests that must succeed, unless they are optional."""
        for request in requests:
            try:
                response = self.send(request)
                if not response.ok:
                    problem = f"status {response.status}: {response.text[:300]!r}"
                    raise CannotTest(f"{request.line!r} got {problem}")
            except CannotTest:
                if not request.optional:
                    raise


class Call:
    """A request whose connection is open, so that it can start at a chosen moment."""

    def __init__(self, client: Client, request: Request) -> None:
        self.client, self.request = client, request
        self.response = Response({name: client.evaluate(own) for name, own in request.args.items()})
        url = client.urls[request.server]
        values = {**client.values, **self.response.args, "origin": f"{url.scheme}://{url.netloc}"}
        self.method, _, target = fill(request.line, values, "urlencoded").partition(" ")
        self.target = url.path.rstrip("/") + urllib.parse.quote(target, safe="/?&=%:@+,;$!*'()")
        self.headers: dict[str, str] = {}
        for name, template in {**SESSION_HEADERS, **request.headers}.items():
            if all(own in values for own in re.findall(r"\{(?!brace)([\w-]+)\}", template)):
                self.headers[name.title()] = fill(template, values)
        if "Accept-Encoding" in self.headers:
            self.headers["Accept-Encoding"] = "gzip"
        self.body = None
        if request.body is not None:
            content_type = self.headers.setdefault("Content-Type", "application/json").lower()
            self.body = fill(request.body, values, content_type).encode()
            self.body = decode_files(self.body)  # only: uploads
        self.connection = client.connect(request)
        try:
            self.connection.connect()
        except OSError as error:
            self.response.text = str(error)

    def start(self) -> None:
        if self.client.cookies:
            pairs = [f"{name}={value}" for name, value in self.client.cookies.items()]
            self.headers["Cookie"] = "; ".join(pairs)
        try:
            self.connection.request(self.method, self.target, self.body, self.headers)
        except (OSError, ValueError) as error:
            self.response.text = type(error).__name__ + ": the request was not sent"

    def receive(self) -> None:
        response = self.response
        try:
            received = self.connection.getresponse()
            body = decompress(received.read(), received.getheader("Content-Encoding", ""))
            response.text = body.decode(errors="replace")
        except (OSError, http.client.HTTPException):
            response.status = 0
            return
        finally:
            self.connection.close()
        response.status = received.status
        response.headers.update({name.lower(): value for name, value in received.getheaders()})
        for cookie in received.headers.get_all("Set-Cookie") or []:
            name, _, value = cookie.split(";")[0].partition("=")
            self.client.cookies[name] = value
            if value in ("", '""'):
                del self.client.cookies[name]

    def follow_redirects(self) -> None:
        """A 301 or 302 does not say whether a write took effect, so only a read follows it."""
        for _ in range(10):
            status = self.response.status
            location = urllib.parse.urljoin(self.target, self.response.headers.get("location", ""))
            url = urllib.parse.urlsplit(location)
            if 300 <= status < 400 and LOGIN_PAGE and url.path.rstrip("/") == LOGIN_PAGE:
                self.response.status = 401
                return
            is_followed = status in (303, 307, 308) or (status in (301, 302) and self.method == "GET")
            if not is_followed or status in self.request.succeeds + self.request.fails:
                return
            if status == 303:
                self.method, self.body = "GET", None
            self.target = urllib.parse.urlunsplit(("", "", url.path, url.query, ""))
            self.start()
            self.receive()

    def finish(self) -> Response:
        request, response = self.request, self.response
        self.receive()
        self.follow_redirects()
        is_success = 200 <= response.status < 300 or response.status in request.succeeds
        has_errors = '"query"' in (request.body or "") and follow(parse_json(response.text), "/errors/0")
        is_success = is_success and not has_error_in_body(parse_json(response.text))
        response.ok = is_success and response.status not in request.fails and not has_errors
        response.value = decode(request, response)
        for name, (kind, where) in request.capture.items() if response.ok else []:
            match = re.search(where, response.text) if kind == "regex" else None
            found = {
                "json": select(response, where),
                "header": response.headers.get(where.lower()),
                "cookie": self.client.cookies.get(where),
                "regex": match and match[1],
            }
            if found[kind] is None:
                raise CannotTest(f"the response to {request.line!r} lacks {name!r}")
            self.client.values[name] = found[kind]
        self.client.responses[request.name] = response
        return response


def send_at_once(client: Client, requests: list[Request], pause: float) -> list[Response]:
    calls = [Call(client, request) for request in requests]
    for call in calls:
        call.start()
        if pause:
            time.sleep(pause)
    return [call.finish() for call in calls]


# begin: pair
Values = dict[str, list[Any]]


def read_field(client: Client, reads: list[Request]) -> Values:
    """Returns the values of FIELD in each read, without the texts that are new in this round."""
    values: Values = {}
    for read in reads:
        try:
            response = client.send(read)
        except CannotTest:
            continue
        if read.line != READ:
            continue
        found = follow(response.value, FIELD) if response.ok else [f"status {response.status // 100}xx"]
        values[read.name] = []
        for value in found:
            text = json.dumps(len(value) if isinstance(value, list) else value)
            for fresh, name in client.fresh.items():
                text = re.sub(fresh, name, text, flags=re.IGNORECASE)
            parsed = "an object" if isinstance(value, dict) else parse_json(text)
            values[read.name].append(text if parsed is None else parsed)
    return values


def measure(before: Values, after: Values) -> dict[str, str]:
    """Describes a round in several ways, since earlier rounds have left their data behind."""

    def add_up(values: list[Any]) -> float:
        return sum(float(value) for value in values if re.fullmatch(r"-?\d+(\.\d+)?", str(value)))

    measures = {}
    for name, values in after.items():
        old = before.get(name, [])
        new = sorted((Counter(map(json.dumps, values)) - Counter(map(json.dumps, old))).elements())
        measures[f"{name} has"] = ", ".join(sorted(map(json.dumps, values))) or "nothing"
        measures[f"{name} has gained"] = ", ".join(new) or "nothing"
        measures[f"{name} has changed by"] = f"{add_up(values) - add_up(old):+g}"
        measures[f"{name} has a count of values that changed by"] = f"{len(values) - len(old):+}"
        measures[f"{name} has a count of nulls that changed by"] = f"{values.count('null') - old.count('null'):+}"
    repeats = [Counter(json.dumps(own) for values in side.values() for own in values) for side in (before, after)]
    change = sum(repeats[1].values()) - len(repeats[1]) - sum(repeats[0].values()) + len(repeats[0])
    return {**measures, "the count of repeated values has changed by": f"{change:+}"}


class Pair:
    """Compares a race with what the same requests give in each order, and with one left out."""

    def __init__(self, client: Client) -> None:
        self.client = client
        self.orders = [RACE, RACE[::-1], RACE[:1], RACE[1:]]
        # For each order, the statuses of its rounds, and the measures that were equal in all.
        self.statuses: list[list[dict[str, Response]]] = [[] for _ in self.orders]
        self.expected: list[dict[str, str] | None] = [None for _ in self.orders]
        self.before: Values = {}
        self.duration = 0.0
        # The first round warms caches, and shows whether the effects come late.
        self.prepare()
        self.send_in_turn(RACE)
        early = read_field(client, READS)
        time.sleep(WAIT if READS else 0)
        self.wait = 0.0 if read_field(client, READS) == early else WAIT
        self.learn(3)
        self.check_sensitivity()

    def prepare(self) -> None:
        self.client.begin_round()
        # The read may need an id that the service has from the start.
        self.client.send_all([own for own in SETUP if own.line.startswith("GET ") and not own.args])
        self.before = read_field(self.client, [read for read in READS if read.line == READ])
        self.client.send_all(SETUP)

    def send_in_turn(self, order: list[Request]) -> dict[str, Response]:
        start = time.monotonic()
        responses = {request.name: self.client.send(request) for request in order}
        self.duration = (time.monotonic() - start) / len(order)
        return responses

    def observe(self, wait: float) -> dict[str, str]:
        time.sleep(wait)
        return measure(self.before, read_field(self.client, READS))

    def learn(self, rounds: int) -> None:
        for index, order in enumerate(self.orders):
            for _ in range(rounds):
                self.prepare()
                self.statuses[index].append(self.send_in_turn(order))
                seen, old = self.observe(self.wait), self.expected[index]
                self.expected[index] = seen if old is None else dict(old.items() & seen.items())
        if not any(own.ok for rounds in self.statuses for own in rounds[-1].values()):
            raise CannotTest("neither request succeeds on its own")

    def check_sensitivity(self) -> None:
        both, *others = [expected or {} for expected in self.expected]
        # Without a read before the round, every value counts as a change.
        usable = [value for name, value in both.items() if self.before or name.endswith(" has")]
        has_effect = any(value not in ("nothing", "+0") for value in usable)
        differs = any(other.get(name, both[name]) != both[name] for other in others for name in both)
        if READS and not (has_effect or differs):
            raise CannotTest(f"{FIELD!r} in {READ!r} is missing, or differs in every round")

    def compare(self, actual: dict[str, Response], seen: dict[str, str]) -> str | None:
        """Returns the difference from the nearest order, unless one has the same result."""

        def is_allowed(own: Response, expected: Response | None) -> bool:
            if expected is None:
                return not own.ok
            # A request may pass its check just before the other removes the resource.
            is_excused = own.status in (0, 202) or own.status >= 500
            return own.ok == expected.ok or is_excused or expected.status in (401, 403, 404, 410)

        differences = []
        for rounds, expected in zip(self.statuses, self.expected):
            if any(all(is_allowed(actual[name], own.get(name)) for name in actual) for own in rounds):
                wrong = [name for name, value in (expected or {}).items() if seen.get(name, value) != value]
                if not wrong:
                    return None
                name = min(wrong, key=len)
                differences.append(f"{name} {seen[name]}, and in sequence {(expected or {})[name]}")
        statuses = " and ".join(f"{name} got {own.status}" for name, own in sorted(actual.items()))
        return f"{statuses}; {differences[0] if differences else 'no order has these statuses'}"

    def race(self, offset: float) -> tuple[bool, str | None]:
        """Returns whether a request has succeeded, and any difference."""
        self.prepare()
        order = random.choice(self.orders[:2])
        responses = send_at_once(self.client, order, offset * self.duration)
        actual = {request.name: response for request, response in zip(order, responses)}
        if not any(response.ok for response in responses):
            return False, None
        seen = self.observe(self.wait)
        if self.compare(actual, seen) and READS:
            seen = self.observe(WAIT)
        if self.compare(actual, seen):
            # The sequential results may have changed with the data of earlier rounds.
            self.learn(2)
        return True, self.compare(actual, seen)


# end: pair
# begin: errors
class Errors:
    """Looks for an error that the same requests get in no sequence."""

    def __init__(self, client: Client) -> None:
        self.client = client
        self.expected: set[str] = set()
        self.duration = 0.0
        self.learn()

    def learn(self) -> None:
        for order in (RACE, RACE[::-1]):
            self.client.begin_round()
            self.client.send_all(SETUP)
            start = time.monotonic()
            responses = [self.client.send(request) for request in order]
            self.duration = (time.monotonic() - start) / len(order)
            if not any(response.ok for response in responses):
                raise CannotTest("no request succeeds on its own")
            self.expected |= self.list_errors(order, responses)

    def list_errors(self, requests: list[Request], responses: list[Response]) -> set[str]:
        errors = set()
        for request, response in zip(requests, responses):
            if response.status == 404 and request.line.startswith("GET "):
                errors.add(f"{request.line} got status 404")
            elif response.status == 0 or response.status >= 500:
                errors.add(f"{request.line} got a 5xx or no response")
        for request in LATER:
            try:
                status = self.client.send(request).status
            except CannotTest:
                continue
            if status == 0 or status >= 500:
                errors.add(f"afterwards, {request.line} got a 5xx or no response")
                break
        return errors

    def race(self, offset: float) -> tuple[bool, str | None]:
        """Returns whether a request has got a response, and any new error."""
        self.client.begin_round()
        self.client.send_all(SETUP)
        order = random.sample(RACE, len(RACE))
        responses = send_at_once(self.client, order, offset * self.duration / (len(RACE) - 1))
        errors = sorted(self.list_errors(order, responses) - self.expected)
        return bool(errors) or any(own.ok for own in responses), next(iter(errors), None)


# end: errors
def run(urls: list[str], tries: int) -> int:
    missing = [variable for variable in CREDENTIALS.values() if variable not in os.environ]
    if missing:
        raise CannotTest(f"set these variables, which this file uses to log in: {', '.join(missing)}")
    client = Client(urls, {name: os.environ[variable] for name, variable in CREDENTIALS.items()})
    client.begin_round()
    client.send_all(LOGIN)
    judge: Pair | Errors  # only: template
    judge = Pair(client)  # only: pair
    judge = Errors(client)  # only: errors
    raced = seen = 0
    last_line = time.monotonic()
    for attempt in range(tries):
        if time.monotonic() > last_line + 5:
            print(f"{attempt} of {tries} tries, {seen} with the difference", file=sys.stderr)
            last_line = time.monotonic()
        try:
            has_raced, difference = judge.race(random.random() * (0, 0.1, 0.4, 1)[attempt % 4])
        except CannotTest:
            # The race may have broken the service.
            if seen:
                break
            raise
        raced += has_raced
        if difference:
            seen += 1
            print(f"try {attempt + 1}: {difference[:400]}".encode("ascii", "backslashreplace").decode())
            sys.stdout.flush()
        if seen == ENOUGH:
            break
    if not raced:
        raise CannotTest("no request succeeded in any race")
    print(f"saw the difference in {seen} of {raced} races")
    return 1 if seen else 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("urls", metavar="URL", nargs=len(SERVERS), help="such as http://127.0.0.1:8080")
    parser.add_argument("--tries", type=int, default=200, help="the most races (default: 200)")
    options = parser.parse_args()
    if not all(re.match("https?://[^/]", url) for url in options.urls):
        parser.error("expected a URL that begins with http:// or https://")
    print(f"This writes data to {' and '.join(options.urls)}.", flush=True)
    try:
        return run(options.urls, options.tries)
    # Python's own exit code for an exception is 1, which would report the race.
    except Exception as error:  # noqa: BLE001
        print(f"cannot test: {error if isinstance(error, CannotTest) else repr(error)}", file=sys.stderr)
        return 2


if __name__ == "__main__":
    sys.exit(main())
