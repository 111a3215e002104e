"""An ordinary test of wiki.py, which creates a page and deletes it."""

import re
from urllib.parse import urlencode
from urllib.request import HTTPCookieProcessor, build_opener

opener = build_opener(HTTPCookieProcessor())


def find(pattern: str, page: str) -> str:
    found = re.search(pattern, page)
    assert found, page
    return found[1]


def submit(page: str, path: str, **fields: str) -> str:
    body = urlencode({"csrf": find('value="(.*?)"', page), **fields}).encode()
    return str(opener.open(f"http://wiki:8080{path}", body).read().decode())


page = opener.open("http://wiki:8080/pages").read().decode()
page = submit(page, "/login", user="ann", password="open-sesame")
page = submit(page, "/pages", title="Recipes")
page = submit(page, find('Recipes<td><form method="post" action="(.*?)"', page))
assert "Recipes" not in page
