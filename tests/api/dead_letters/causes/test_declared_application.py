"""A trace whose first lines declare where the application is installed."""
import pytest

SITE = "/venv/lib/python3.12/site-packages"
DECLARATION = f"nixie-application {SITE}/shop/\n"


def trace(*frames, message="bad"):
    """Each frame is FILE:FUNCTION, outermost first."""
    lines = ['  File "{}", line 3, in {}\n    run()\n'.format(*frame.rsplit(":", 1)) for frame in frames]
    return f"Traceback (most recent call last):\n{''.join(lines)}TypeError: {message}\n"


def shop_trace(folder=SITE, library_frames=1):
    def library(name):
        return [f"{SITE}/{name}/core.py:call_{n}" for n in range(library_frames)]

    return trace(*library("tenacity"), f"{folder}/shop/worker.py:handle", f"{folder}/shop/prices.py:total", *library("money"))


def cause_of(queue, detail, payload="{}"):
    queue.enqueue(payload)
    message = queue.claim()
    queue.fail(message, error="bad", detail=detail, permanent=True)
    return queue.client.group(queue.read(message)["death"]["group"])


def test_an_installed_application_has_the_cause_that_it_has_in_its_source_folder(queue):
    installed = cause_of(queue, DECLARATION + shop_trace())
    assert installed["culprit"] == "total (prices.py)"
    assert cause_of(queue, shop_trace("/app"))["key"] == installed["key"]
    assert not cause_of(queue, shop_trace()).get("culprit")


def test_the_displayed_blocks_follow_the_declaration(queue):
    cause_of(queue, DECLARATION + shop_trace())
    path = f"{queue.path}/messages/{queue.letters()[0]['id']}/attempts"
    blocks = queue.client.get(path, headers={"Nixie-Traces": "yes"}).json["attempts"][1]["trace"]["blocks"]
    assert [(block["kind"], block["frames"]) for block in blocks[1:-1]] == [("library", 1), ("application", 2), ("library", 1)]


def test_a_shortened_trace_keeps_the_application(queue):
    cause = cause_of(queue, "nixie-task shop.bill\n" + DECLARATION + shop_trace(library_frames=500))
    assert "frames omitted" in queue.read(queue.letters()[0])["detail"]
    assert (cause["title"], cause["culprit"]) == ("[task shop.bill] TypeError: bad", "total (prices.py)")


@pytest.mark.parametrize("rules, culprit", [(["!prices.py"], "handle (worker.py)"), (["/money/"], "call_0 (core.py)")])
def test_the_queue_has_the_last_word(queue, rules, culprit):
    queue.put(application_frames=rules)
    assert cause_of(queue, DECLARATION + shop_trace())["culprit"] == culprit


@pytest.mark.parametrize("task", ["", "nixie-task shop.bill\n"])
@pytest.mark.parametrize("value", ["shop", "venv", "nixie", "task", "application", "application/json"])
def test_a_masked_value_changes_neither_the_key_nor_the_culprit(queue, task, value):
    queue.put(mask=["payload.secret"])
    detail = task + DECLARATION + shop_trace()
    masked = cause_of(queue, detail, f'{{"secret": "{value}"}}')
    assert masked["culprit"] == "total (prices.py)"
    assert f"/{value}/" not in queue.read(queue.letters()[0])["detail"]
    assert cause_of(queue, detail)["key"] == masked["key"]


def test_a_mask_of_the_error_keeps_the_culprit(queue):
    queue.put(mask=["error"])
    assert cause_of(queue, DECLARATION + shop_trace())["culprit"] == "total (prices.py)"


def test_a_queue_can_name_an_application_that_npm_has_installed(queue):
    queue.put(application_frames=["/node_modules/shop/", "!/shop/node_modules/"])
    detail = ("TypeError: bad\n    at parse (/usr/lib/node_modules/shop/node_modules/zod/index.js:1:1)\n"
              "    at total (/usr/lib/node_modules/shop/prices.js:2:1)\n")
    assert cause_of(queue, detail)["culprit"] == "total (prices.js)"


@pytest.mark.parametrize("package", ["io.shop", "org.shop"])
def test_a_trace_of_the_java_library_needs_no_declaration(queue, package):
    detail = f"java.lang.IllegalStateException: bad\n\tat {package}.Prices.total(Prices.java:3)\n"
    assert cause_of(queue, detail)["culprit"] == f"{package}.Prices.total (Prices.java)"
