"""A validation error is reduced to its distinct paths and their codes. tests/libraries has the same with the real validators."""
import itertools
import json

import pytest

from lib.crashes import die, python

WHOLE_NUMBER, MISSING = "int_from_float", "missing"


def counted(issues):
    return f"{len(issues)} validation error{'s' * (len(issues) > 1)}"


def pydantic_2(issues):
    def name(segment):
        return f"`{segment}`" if "." in str(segment) else str(segment)

    return counted(issues) + " for Order" + "".join(
        ("\n" + ".".join(map(name, path)) if path else "") + f"\n  {message} [type={code}, input_value={{'n': {n}}}, input_type=dict]"
        f"\n    For further information visit https://errors.example/v/{code}" for n, (path, code, message) in enumerate(issues))


def pydantic_1(issues):
    return counted(issues) + " for Order" + "".join(
        f"\n{' -> '.join(map(str, path or ['__root__']))}\n  {message} (type={code}; limit={n})" for n, (path, code, message) in enumerate(issues))


def fastapi(issues):
    return counted(issues) + ":" + "".join(f"\n  {dict(type=code, loc=tuple(path), msg=message, input={'n': n})}"
                                          for n, (path, code, message) in enumerate(issues))


def zod(issues, indent=2):
    return json.dumps([{"code": code, "type": "number", "path": path, "message": message} for path, code, message in issues], indent=indent)


def compact_zod(issues):
    return zod(issues, indent=None)


def without_trace(text):
    return {"error": text, "error_class": "ValidationError"}


def only_python_trace(text):
    return {"error": "failed", "detail": python("ValidationError: " + text)}


def wrapped_in_node(text):
    """As the TypeScript library sends it."""
    message = text.replace("\n", "\n  > ")
    return {"error": "bad order", "error_class": "Error",
            "detail": f"Error: bad order\n    at run (/app/a.js:3:1)\nCaused by: ValidationError: {message}\n    at parse (/app/a.js:9:1)"}


def with_windows_line_ends(text):
    return {"error": "failed", "detail": python("ValidationError: " + text).replace("\n", "\r\n")}


@pytest.fixture(params=[*itertools.product([pydantic_2, pydantic_1, fastapi, compact_zod],
                                           [without_trace, only_python_trace, with_windows_line_ends]),
                        (zod, without_trace), (zod, wrapped_in_node)], ids=lambda pair: f"{pair[0].__name__}-{pair[1].__name__}")
def fail(request, queue):
    """fail((PATH, CODE[, MESSAGE]), ...) returns the key of the cause."""
    write, report = request.param

    def run(*issues):
        return die(queue, **report(write([(*issue, "That is not valid")[:3] for issue in issues])))
    return run


def quantities(count):
    return [(["lines", n, "quantity"], WHOLE_NUMBER) for n in range(count)]


def title_of(queue, key):
    return queue.client.group(key)["title"].replace("Order: ", "")


def test_the_number_of_invalid_items_does_not_count(queue, fail):
    (key,) = {fail(*quantities(count)) for count in (1, 2, 4, 19, 20, 21)}
    assert title_of(queue, key) == "ValidationError: lines.quantity (int_from_float)"


def test_the_order_of_the_issues_does_not_count(queue, fail):
    quantity, sku = (["lines", 0, "quantity"], WHOLE_NUMBER), (["lines", 1, "sku"], MISSING)
    key = fail(quantity, sku)
    assert fail(sku, quantity, sku) == key
    assert sorted(title_of(queue, key).removeprefix("ValidationError: ").split(", ")) == ["lines.quantity (int_from_float)", "lines.sku (missing)"]


def test_each_set_of_paths_and_codes_is_a_cause(queue, fail):
    fields = ["flavor", "topping", "size", "cone", "sauce", "spoon", "napkin", "address1", "address2", "First Name"]
    errors = [[([field], MISSING)] for field in fields]
    errors += [[(["flavor"], WHOLE_NUMBER)], [(["flavor"], MISSING), (["size"], MISSING)], [(["extra", "flavor"], MISSING)]]
    assert len({fail(*issues) for issues in errors}) == len(errors)


def test_a_title_names_a_field_that_looks_like_an_id(queue, fail):
    for _ in range(2):
        key = fail((["shipping", "billing_address_line1"], MISSING))
    assert title_of(queue, key) == "ValidationError: shipping.billing_address_line1 (missing)"


@pytest.mark.parametrize("keys,shown", [(["cus_4711", "cus_93", "cus_NffrFeUfNV2Hib"], "['cus_4711']"),
                                        (["ann@shop.example", "bob@shop.example", "eve@x.example"], "[<s>]"),
                                        (["123e4567-e89b-12d3-a456-426614174000", "f47ac10b-58cc-4372-a567-0e02b2c3d479"], "[<s>]")])
def test_the_ids_of_a_map_are_values(queue, fail, keys, shown):
    first = fail((["people", keys[0], "age"], MISSING))
    assert title_of(queue, first).replace("'<email>'", "<s>").replace("'<id>'", "<s>") == f"ValidationError: people{shown}.age (missing)"
    assert fail(*((["people", key, "age"], MISSING) for key in reversed(keys))) == first
    assert keys[0] not in title_of(queue, first) and title_of(queue, first).endswith("].age (missing)")


@pytest.mark.parametrize("code", ["value_error", "custom"])
def test_the_checks_of_the_application_differ_in_their_messages(queue, fail, code):
    def too_heavy(*weights):
        return [(["lines", n], code, f"a parcel of {weight} kg is too heavy") for n, weight in enumerate(weights)]

    key = fail(*too_heavy(31))
    assert fail(*too_heavy(40, 52)) == key != fail((["lines", 0], code, "the article is sold out"))
    assert title_of(queue, key) == f"ValidationError: lines ({code}: a parcel of <n> kg is too heavy)"


def test_a_title_hides_an_address_in_the_message_of_a_check(queue, fail):
    key = fail((["email"], "value_error", "ann@shop.example is blocked"))
    assert title_of(queue, key) == "ValidationError: email (value_error: <email> is blocked)"


@pytest.mark.parametrize("write", [pydantic_2, pydantic_1, fastapi, zod])
def test_a_cut_changes_nothing(queue, write):
    text = write([(*issue, "No") for issue in quantities(3)])
    keys = {die(queue, text[:end]) for end in range(len(text) // 2, len(text), 7)}
    assert keys == {die(queue, text)}


def test_the_middle_of_a_long_trace_adds_no_issue(queue):
    text = pydantic_2([(*issue, "No") for issue in quantities(3)])
    half = len(text) // 2
    assert len({die(queue, **only_python_trace(text[:half] + " ... " + text[start:])) for start in range(half, len(text), 5)}) == 1


def test_the_text_before_the_list_counts(queue):
    def fail_with(prefix, count):
        return die(queue, prefix + zod([(*issue, "No") for issue in quantities(count)]))

    key = fail_with("order 7 is invalid: ", 1)
    assert fail_with("order 8 is invalid: ", 2) == key != fail_with("the reply is invalid: ", 1)
    assert title_of(queue, key) == "order <n> is invalid: lines.quantity (int_from_float)"


def test_the_models_are_told_apart(queue):
    text = pydantic_2([(["id"], MISSING, "Field required")])
    assert die(queue, text) != die(queue, text.replace("Order", "Refund"))
    assert {group["title"] for group in queue.groups()} == {"Order: id (missing)", "Refund: id (missing)"}


def test_each_unknown_key_is_a_field(queue):
    def unknown(*keys):
        return die(queue, json.dumps([{"code": "unrecognized_keys", "keys": keys, "path": ["lines", 0], "message": "Unknown"}]))

    assert unknown("color", "size") == unknown("size", "color") != unknown("color")
    assert title_of(queue, unknown("size")) == "lines.size (unrecognized_keys)"


def test_a_new_field_never_joins_the_many_causes_of_its_place(queue):
    for name in itertools.islice(itertools.permutations("abcde"), 40):
        die(queue, **only_python_trace(pydantic_2([(["".join(name)], MISSING, "Field required")])))
    assert len(queue.groups(limit=100)) == 40


def test_a_retrying_message_has_the_cause_of_its_own_fields(queue):
    """The fields differ only beyond the part of a message that other errors are grouped by."""
    for field in ["total"] * 20 + ["currency"]:
        queue.enqueue("x")
        queue.fail(queue.claim(), error=pydantic_2([(*issue, "No") for issue in [*quantities(10), ([field], MISSING)]]))
    assert sorted(group["retrying"]["count"] for group in queue.groups(retrying="yes")) == [1, 20]


def test_a_mask_applies_to_the_paths_and_messages(queue):
    queue.put(mask=["payload.name"])
    queue.enqueue(json.dumps({"name": "Rumpelstiltskin"}))
    error = pydantic_2([(["people", "Rumpelstiltskin"], "value_error", "Rumpelstiltskin is banned")])
    queue.fail(queue.claim(), permanent=True, error=error, detail=python("ValidationError: " + error))
    assert queue.groups()[0]["title"] == "ValidationError: Order: people.[masked] (value_error: [masked] is banned)"
