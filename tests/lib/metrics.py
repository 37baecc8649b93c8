"""Parses GET /metrics, and checks the rules of the Prometheus text format."""
import re

NAME = r"[a-zA-Z_:][a-zA-Z0-9_:]*"
SAMPLE = re.compile(rf"({NAME})(?:\{{(.*)\}})? (-?[0-9.eE+-]+|[+-]Inf|NaN)\Z")
LABEL = re.compile(r'([a-zA-Z_][a-zA-Z0-9_]*)="((?:[^"\\\n]|\\\\|\\"|\\n)*)"(,|\Z)')


def parse(text):
    """{family: (type, {(sample name, labels): value})}; fails on anything the format does not allow."""
    assert text.endswith("\n")
    families, current, closed, seen = {}, None, set(), set()
    for line in text[:-1].split("\n"):
        if line.startswith("# HELP "):
            name, _, help_text = line[len("# HELP "):].partition(" ")
            assert re.fullmatch(NAME, name) and help_text.strip(), line
            assert name not in families and name not in closed, f"HELP of {name} twice"
            if current:
                closed.add(current)
            current, families[name] = name, [None, {}]
        elif line.startswith("# TYPE "):
            name, kind = line[len("# TYPE "):].split(" ")
            assert name == current, f"TYPE of {name} not behind its HELP"
            assert families[name][0] is None, f"TYPE of {name} twice"
            assert kind in ("counter", "gauge", "histogram", "summary", "untyped"), line
            families[name][0] = kind
        else:
            assert not line.startswith("#") and line, repr(line)
            m = SAMPLE.match(line)
            assert m, line
            name, labels, value = m.groups()
            kind = families[current][0]
            assert kind, f"sample of {current} before its TYPE"
            suffixes = {"histogram": ("_bucket", "_sum", "_count"), "summary": ("", "_sum", "_count")}.get(kind, ("",))
            assert name in [current + s for s in suffixes], f"{name} among the samples of {current}"
            pairs, pos = [], 0
            while labels and pos < len(labels):
                label = LABEL.match(labels, pos)
                assert label, line
                pairs.append((label.group(1), label.group(2)))
                pos = label.end()
            assert len({k for k, _ in pairs}) == len(pairs), f"a label twice: {line}"
            key = (name, tuple(sorted(pairs)))
            assert key not in seen, f"duplicate series: {line}"
            seen.add(key)
            families[current][1][key] = float(value)
            if kind == "counter":
                assert current.endswith("_total"), current
                assert float(value) >= 0
            else:
                assert not current.endswith("_total"), current
    return families


def metrics(client):
    reply = client.get("/metrics")
    assert reply.status == 200
    assert reply.headers.get("Content-Type") == "text/plain; version=0.0.4; charset=utf-8", reply.headers.items()
    return parse(reply.body.decode("utf-8"))
