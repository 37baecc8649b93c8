"""What /openapi.json says of requests is what the server takes: every parameter and member, every word of a choice, and no other."""
import re

import pytest

from lib.access import administrator
from lib.routes import operations, resolve

NOBODY = "no_such_member"
# These bodies come from elsewhere, and are asked of in their own tests: RabbitMQ's definitions, exported letters.
# The body of a skip belongs to the connector (tests/sources).
FOREIGN = {"/definitions", "/dead", "/sources/{queue}/skip"}


@pytest.fixture
def where(client, queue):
    """The path of an operation, with something behind it that the operation can act upon."""
    queue.put()
    assert client.call("PUT", "/topics/k", {}).status in (200, 201)
    letter = queue.dead("x")
    others = {path: client.post(path, {"queue": queue.name, "filter": f"id:{queue.dead(path)['id']}", **more}).json["id"]
              for path, more in (("/redrives", {}), ("/discards", {"why": "test"}))}
    others["/backup/segments"] = client.get("/backup").json["last_segment"]
    queue.enqueue("z")
    in_hand = queue.claim_many(2)[0]["id"]
    queue.enqueue("w", uid="k", delay_seconds=3600)

    def path(template):
        folder, _, verb = template.rpartition("/")
        mid = others.get(folder.removesuffix("/{id}")) or (in_hand if verb in ("succeed", "fail", "extend", "release") else letter["id"])
        key = letter["death"]["group"] if template.startswith("/groups") else "k"
        return template.replace("{queue}", queue.name).replace("{id}", str(mid)).replace("{key}", key)

    return path


def names(value):
    """Every name that the description knows: of members, and of parameters."""
    if isinstance(value, dict):
        if isinstance(value.get("properties"), dict):
            yield from value["properties"]
        if isinstance(value.get("name"), str):
            yield value["name"]
        value = list(value.values())
    for part in value if isinstance(value, list) else []:
        yield from names(part)


def errors(reply):
    """What is wrong with each field, by the last part of its name."""
    assert reply.status == 422, reply
    return {e["field"].rpartition(".")[2]: e for e in reply.json["errors"]}


def verdicts(candidates, ask):
    """Of each name the code of its error, None when there is none. A reply has few errors: when the last name is not among them, some
    were left out."""
    found = errors(ask([*candidates, NOBODY]))
    if NOBODY in found:
        return {name: found[name]["code"] if name in found else None for name in candidates}
    assert len(candidates) > 1, (candidates, found)
    half = len(candidates) // 2
    return verdicts(candidates[:half], ask) | verdicts(candidates[half:], ask)


def objects(api, schema, wrap=lambda members: members):
    """Each object within a body that takes no member but its own, with what makes a body of its members."""
    schema = resolve(api, schema)
    for one in schema.get("oneOf", []):
        yield from objects(api, one, wrap)
    if schema.get("type") == "array":
        yield from objects(api, schema["items"], lambda members: wrap([members]))
    if schema.get("additionalProperties") is False:
        words = {name: resolve(api, member).get("enum", []) for name, member in schema["properties"].items()}
        fixed = {name: choice[0] for name, choice in words.items() if len(choice) == 1}  # what tells this object from its siblings
        needed = {name: words[name][0] for name in schema.get("required", []) if words[name]}
        yield schema["properties"], fixed, wrap
        for name, member in schema["properties"].items():
            yield from objects(api, member, lambda members, name=name: wrap({**fixed, **needed, name: members}))


def parameters(api, template, op):
    every = [resolve(api, p) for p in api["paths"][template].get("parameters", []) + op.get("parameters", [])]
    return {p["name"]: p["schema"] for p in every if p["in"] == "query"}


def check(api, described, ask):
    """ask(members) makes a request with these members, whose values suit no field."""
    candidates = sorted({name for name in names(api) if re.fullmatch(r"[\w-]+", name)})
    codes = {}
    for i in range(0, len(candidates), 10):
        codes |= verdicts(candidates[i:i + 10], ask)
    unknown = {name for name, code in codes.items() if code == "unknown_field"}
    not_here = {name for name, code in codes.items() if code in ("not_allowed", "required")}  # known, but not beside what else is given
    assert set(described) & unknown == set(), "described, and not known"
    assert set(codes) - unknown - not_here - set(described) == set(), "known, and not described"
    for name, schema in described.items():
        message = errors(ask([name, NOBODY])).get(name, {"message": ""})["message"]
        choice = resolve(api, schema).get("enum", [])
        if len(choice) > 1 and (words := re.fullmatch("must be one of (.*)", message)):
            assert set(words[1].split(", ")) == set(choice), name


def test_parameters(client, where):
    api = client.get("/openapi.json").json
    for method, template, op in operations(api):
        if described := parameters(api, template, op):
            body = {"body": {}} if "requestBody" in op else {}
            check(api, described, lambda members: client.call(method.upper(), where(template) + "?" + "&".join(f"{m}=%20" for m in members), **body))


def test_members(client, where, start):
    api, admin = client.get("/openapi.json").json, administrator(start, now=client.now)
    for method, template, op in operations(api):
        if "requestBody" not in op or template in FOREIGN:
            continue
        if (method, template) == ("patch", "/queues/{queue}"):  # a merge patch has an open schema, and takes the members of PUT
            op = api["paths"][template]["put"]
        found = list(objects(api, op["requestBody"]["content"]["application/json"]["schema"]))
        assert found, (method, template)
        call = admin.call if template == "/tokens" else client.call
        for described, fixed, wrap in found:
            check(api, described, lambda members: call(method.upper(), where(template), wrap({**dict.fromkeys(members, "?"), **fixed})))
