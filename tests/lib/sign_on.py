"""Plays the part of an authenticating proxy."""
from lib.access import SERVER_TOKEN
from lib.client import Client

SECRET = "the-secret-of-the-proxy"


def settings(folder, *grants, proxy="127.0.0.1"):
    """Writes a configuration file and returns its path."""
    (folder / "sso-secret").write_text(f"\ufeff{SECRET}\r\n")
    lines = [f"token = {SERVER_TOKEN}", f"sso-proxy = {proxy}", f"sso-secret-file = {folder}/sso-secret",
             *(f"sso-grant = {grant}" for grant in grants)]
    (folder / "nixie.conf").write_text("\n".join(lines))
    return folder / "nixie.conf"


def identity(groups, name="ada@example.com"):
    return {"Nixie-Proxy-Secret": SECRET, "X-Forwarded-Email": name.encode(), "X-Forwarded-Groups": groups.encode()}


class Person(Client):
    def __init__(self, server, groups, name="ada@example.com"):
        super().__init__(server)
        self.identity = identity(groups, name)

    def raw(self, method, path, body=None, headers=None):
        return super().raw(method, path, body, {**self.identity, **(headers or {})})
