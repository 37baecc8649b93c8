"""Python parses HTTP headers as an e-mail message, which takes a third of a request's time in the tests."""
import email.parser
import http.client
import re

FIELD = re.compile(r"([!-9;-~]+):[ \t]*([^\r\n]*)\r\n")


def parse_headers(file, _class=http.client.HTTPMessage):
    """Replaces http.client.parse_headers. Anything but one field per line is left to the original parser."""
    lines = [line.decode("iso-8859-1") for line in http.client._read_headers(file)]
    fields = [FIELD.fullmatch(line) for line in lines[:-1]]
    if not all(fields):
        return email.parser.Parser(_class=_class).parsestr("".join(lines))
    message = _class()
    for field in fields:
        message.set_raw(field[1], field[2])
    return message
