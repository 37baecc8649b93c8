"""A plain HTTP client of the Service Bus admin API."""
from xml.etree import ElementTree
from xml.sax.saxutils import escape

from lib.client import Client

CONNECT = "http://schemas.microsoft.com/netservices/2010/10/servicebus/connect"
INSTANCE = "http://www.w3.org/2001/XMLSchema-instance"


def elements(**values):
    return "".join(f"<{name}>{escape(str(value))}</{name}>" for name, value in values.items())


def entry(kind, content="", **values):
    description = f'<{kind}Description xmlns="{CONNECT}" xmlns:i="{INSTANCE}">{content}{elements(**values)}</{kind}Description>'
    return f'<entry xmlns="http://www.w3.org/2005/Atom"><content type="application/xml">{description}</content></entry>'


def sql_filter(expression):
    return f'<Filter i:type="SqlFilter">{elements(SqlExpression=expression)}</Filter>'


class Answer:
    def __init__(self, reply):
        self.status, self.body = reply.status, reply.body
        self.root = ElementTree.fromstring(reply.body) if reply.body else None

    def __getitem__(self, name):
        """The text of the first element of that name."""
        return self.root.findtext(f".//{{*}}{name}")

    @property
    def titles(self):
        return [title.text for title in self.root.findall("{*}entry/{*}title")]

    @property
    def links(self):
        return {link.get("rel"): link.get("href") for link in self.root.findall("{*}link")}


class Atom:
    def __init__(self, server, authorization=None):
        self.client, self.headers = Client(server), {"Authorization": authorization} if authorization else {}

    def call(self, method, path, body=None, query="", **headers):
        data = body.encode() if isinstance(body, str) else body
        return Answer(self.client.raw(method, f"/{path}?api-version=2021-05{query}", data, self.headers | headers))

    def get(self, path, query=""):
        return self.call("GET", path, query=query)

    def put(self, path, kind, content="", **values):
        return self.call("PUT", path, entry(kind, content, **values))

    def create(self, path, kind, content="", **values):
        answer = self.put(path, kind, content, **values)
        assert answer.status == 201, answer.body
        return answer

    def update(self, path, kind, content="", **values):
        return self.call("PUT", path, entry(kind, content, **values), **{"If-Match": "*"})

    def delete(self, path):
        return self.call("DELETE", path)
