"""Generators map an integer without a format to 32 bits."""


def integers(value, path=""):
    if isinstance(value, dict) and value.get("type") == "integer":
        yield path, value
    for key, child in value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ():
        yield from integers(child, f"{path}/{key}")


def test_an_integer_is_int64_unless_it_is_bounded(client):
    found = dict(integers(client.get("/openapi.json").json))
    assert "/components/schemas/Message/properties/id" in found
    assert [path for path, schema in found.items()
            if schema.get("format") != "int64" and max(schema.get("enum") or [schema.get("maximum", 2**31)]) >= 2**31] == []
