"""Today's program accepts or offers each name in the previous release's reference pages. A name may leave the manual and still work."""
import json
import re
import tomllib

import pytest

from lib.client import Client
from lib.metrics import metrics
from lib.routes import operations, resolve
from lib.server import ROOT

from ..conftest import Released
from .manual import TREE
from .manual_sandbox import CURRENT, HERE, sandbox

API = json.loads((TREE / "src/api/openapi.json").read_text())
TABLE = tomllib.loads((HERE / "manual_settings.toml").read_text())
# With --help, these commands do not check their options. With these arguments, they fail with 1, or with 2 for an unknown option.
MISSING_DATA = {"cluster init": "kafka://b1:9092/nixie --data missing", "restore": "missing restored"}
NO_PROMISE = re.compile(r"description|summary|title|tags|examples?|required|(min|max)\w*|x-.*")  # wording, and limits, which may widen
OPTION = r"(?:(-\w), )?(--[\w-]+)( [^\s\]]+)?"


def each(argument, cases):
    assert cases
    return pytest.mark.parametrize(argument, cases.values(), ids=cases)


def reference(name):
    return (TREE / f"docs/reference/{name}.md").read_text()


def documented_commands():
    """Each command, and each of its options with whether it takes a value."""
    page = reference("commands")
    helps = re.findall(r"^### `(.+?)`\n.*?^```text\n(.*?)^```", page, re.MULTILINE | re.DOTALL)
    for command, text in [*helps, ("queues", page.partition("\n### ")[0])]:  # the common options come first
        yield command, (command, None, False)
        usage = text.partition("\n\n")[0] if text.startswith("usage") and command != "serve" else ""  # the only list of some commands
        for letter, name, value in re.findall(OPTION, usage) + re.findall(rf"^ +{OPTION}(?:  |$)", text, re.MULTILINE):
            for option in filter(None, (letter, name)):
                yield f"{command} {option}", (command, option, value.strip() not in ("", "[options]") and option != "--replace")


def documented_settings():
    """Each setting with a valid value, or with each of its choices."""
    for name, kind, default in re.findall(r"^\| `(\S+)` \| `?(.+?)`? \| .* \| (.*) \| (?:yes|no) \|$", reference("settings"), re.MULTILINE):
        if re.fullmatch(r"[a-z]+(\\\|[a-z]+)+", kind):
            yield from ((f"{name}={choice}", (name, choice)) for choice in kind.split("\\|"))
        elif kind == "Switch":
            yield name, (name, None)
        else:
            yield name, (name, TABLE["values"].get(name) or TABLE["values"].get(kind) or default)


def policy_members(schema, path=()):
    """Yields the path of each member. 0 stands for an item of an array."""
    schema = resolve(API, schema)
    for part in schema.get("allOf", []) + schema.get("oneOf", []):
        yield from policy_members(part, path)
    if "items" in schema:
        yield from policy_members(schema["items"], (*path, 0))
    for name, member in schema.get("properties", {}).items():
        yield (*path, name)
        yield from policy_members(member, (*path, name))


def facts(value, path=()):
    """Yields what a part of an OpenAPI document promises: its names, types, references and choices."""
    if isinstance(value, dict):
        for key, member in value.items():
            if path[-1:] == ("properties",) or not NO_PROMISE.fullmatch(key):
                yield from facts(member, (*path, key))
    elif isinstance(value, list):
        for item in value:
            yield from facts(item, (*path, item["name"]) if isinstance(item, dict) and "name" in item else path)
    else:
        yield " ".join(map(str, (*path, value)))


def api_parts(api):
    parts = {f"{method.upper()} {path}": {"path": api["paths"][path].get("parameters"), **operation}
             for method, path, operation in operations(api)}
    for kind, components in api["components"].items():
        for name, component in components.items():
            parts[f"{kind}.{name}"] = {key: value for key, value in component.items() if key != "properties"}
            parts |= {f"{kind}.{name}.{member}": schema for member, schema in component.get("properties", {}).items()}
    return parts


API_PARTS = api_parts(API)


@pytest.fixture(scope="module")
def box():
    with sandbox(CURRENT, CURRENT) as box:
        box.check("mkdir data; touch data/initialized empty; openssl rand -hex 32 >secret\n"
                  """echo '{"users": [{"name": "shop", "password": "secret"}]}' >users.json\n"""
                  "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=nixie -keyout key.pem -out cert.pem")
        yield box


@pytest.fixture(scope="module")
def current_api(server):
    return api_parts(Client(server).get("/openapi.json").json)


@pytest.fixture(scope="module")
def scrapes(previous, server, tmp_path_factory):
    """The metrics of the previous release and of today's server, each with a queue."""
    def scrape(server):
        client = Client(server)
        client.queue("scraped")
        return metrics(client)

    with Released(previous / "build/nixie", tmp_path_factory.mktemp("previous") / "data") as released:
        return scrape(released), scrape(server)


@each("case", dict(documented_commands()))
def test_command_line(case, box):
    command, option, has_value = case

    def is_accepted(*words):
        if command in MISSING_DATA and words:
            return box.run(f'nixie {command} {MISSING_DATA[command]} "$@"', *words).returncode == 1
        done = box.run('nixie "$@" --help', *command.split(), *words)
        return done.returncode == 0 and done.stdout.lower().startswith(f"usage: nixie {command}")

    if option is None:
        assert is_accepted()
        assert command == "log" or not is_accepted("--unknown"), "--help hides an unknown option, so these tests prove nothing"
    elif has_value:
        assert any(is_accepted(option, value) for value in ("10", "1", "1048576", "empty")), f"nixie {command} refuses {option} VALUE"
    else:
        assert is_accepted(option), f"nixie {command} refuses {option}"


@each("case", dict(documented_settings()))
def test_setting(case, box):
    name, value = case
    variable = "NIXIE_" + re.sub(r"\W", "_", name).upper()
    others = {other: text for pattern, needed in TABLE["needed"].items() if re.fullmatch(pattern, name) for other, text in needed.items()}
    check = ["nixie", "serve", "--check", *(f"--{other}={text}" for other, text in others.items() if other != name)]
    box.check('"$@"', *check, f"--{name}", *filter(None, [value]))
    if name not in ("config", "check", "help"):
        box.check('echo "$1" >file; "${@:2}" --config file', f"{name} = {value or 'true'}", *check)
        done = box.run('env "$@"', f"{variable}={value or 'true'}", *check)
        assert done.returncode == 0 and "not a setting" not in done.stderr, done.stderr


@each("path", {".".join(filter(None, path)): path for path in policy_members({"$ref": "#/components/schemas/Policy"})})
def test_policy_member(path, client):
    def errors(last):
        policy = {last: [[]]}  # no member takes this value, so the queue is not created
        for name in reversed(path[:-1]):
            policy = {name: policy} if name else [{"action": "retry", **policy} if path[0] == "rules" else policy]
        return [(error["code"], re.sub(rf"\b{last}$", "", error["message"])) for error in client.put("/queues/q", policy).json["errors"]]

    assert errors(path[-1]) != errors("unknown")


@each("name", {name: name for name in API_PARTS})
def test_http_api(name, current_api):
    assert set(facts(API_PARTS[name])) - set(facts(current_api[name])) == set()


@each("name", {name: name for name in re.findall(r"^\| `(nixie_\w+)` \|", reference("metrics"), re.MULTILINE)})
def test_metric(name, scrapes):
    """Many series appear only with a cluster, a source or a fault. For those, the name must be in the source code."""
    def type_and_labels(scrape):
        kind, samples = scrape[name]
        return {kind, *(label for _, labels in samples for label, _ in labels)}

    released, current = scrapes
    if name in released:
        assert type_and_labels(released) <= type_and_labels(current)
    else:
        assert any(f'"{name}"' in path.read_text() for path in ROOT.glob("src/**/*.c"))
