"""The locations that Logback and Log4j append to frames correct the culprit, and leave the key alone."""
import pytest

from lib.crashes import die

JAR, CLASSES = "pagekit-2.4.1.jar:2.4.1", "classes/:na"


def trace(*frames):
    lines = [f"\tat {name}.run(A.java:7)" + (f" ~[{location}]" if location else "") for name, location in frames]
    return "\n".join(["java.lang.IllegalStateException: no size", *lines, "\tat java.base/java.lang.Thread.run(Thread.java:840) ~[na:na]"])


def culprit(queue, key):
    return queue.client.get(f"/groups/{key}").json.get("culprit", "").removesuffix(".run (A.java)")


@pytest.mark.parametrize("frames, expected", [
    *[([("com.pagekit.Page", JAR), ("com.shop.Web", own)], "com.shop.Web") for own in (CLASSES, "main/:?", "classes!/:1.0", "!/:1.0")],
    ([("org.pagekit.Page", JAR), ("org.eclipse.shop.Web", CLASSES)], "org.eclipse.shop.Web"),
    ([("org.eclipse.jetty.Server", JAR), ("org.eclipse.shop.Web$$Proxy", CLASSES), ("org.eclipse.shop.Web", CLASSES)], "org.eclipse.shop.Web"),
    ([*[(f"com.pagekit.Page{i}", JAR) for i in range(9)], ("com.shop.Web", CLASSES)], "com.shop.Web"),
    # The application is a versioned JAR, perhaps with an unpacked launcher.
    ([("com.shop.Tax", "shop-1.4.jar:1.4"), ("com.shop.Web", "shop-1.4.jar:1.4")], "com.shop.Tax"),
    ([("com.shop.Tax", "shop-1.4.jar:1.4"), ("org.springframework.boot.loader.Launcher", "workspace/:na")], "com.shop.Tax"),
    # The application has several modules.
    ([("com.pagekit.Page", JAR), ("com.shop.tax.Rates", "tax-1.4.jar:1.4"), ("com.shop.web.Web", CLASSES)], "com.shop.tax.Rates"),
    ([("shop.tax.Rates", "tax-1.4.jar:1.4"), ("shop.web.Web", CLASSES)], "shop.tax.Rates"),
    ([("tax.Rates", "tax-1.4-SNAPSHOT.jar:na"), ("web.Web", CLASSES)], "tax.Rates"),
])
def test_the_culprit(queue, frames, expected):
    assert culprit(queue, die(queue, "failed", detail=trace(*frames))) == expected


def test_the_key_does_not_depend_on_the_own_classes(queue):
    for library, application in (("com.pagekit.Page", "com.shop.Web"), ("org.pagekit.Page", "org.eclipse.shop.Web")):
        assert len({die(queue, "failed", detail=trace((library, JAR), (application, own))) for own in (CLASSES, None)}) == 1


def test_the_rules_of_the_queue_take_precedence(queue):
    queue.put(application_frames=["com.pagekit."])
    assert culprit(queue, die(queue, "failed", detail=trace(("com.pagekit.Page", JAR), ("com.shop.Web", CLASSES)))) == "com.pagekit.Page"


def test_a_masked_trace_has_the_same_culprit(queue):
    queue.put(mask=["error"])
    assert culprit(queue, die(queue, "failed", detail=trace(("com.pagekit.Page", JAR), ("com.shop.Web", CLASSES)))) == "com.shop.Web"


def test_the_library_is_folded(client, queue):
    die(queue, "failed", detail=trace(("com.pagekit.Page", JAR), ("com.shop.Web", CLASSES)))
    path = f"/queues/{queue.name}/messages/{queue.letters()[0]['id']}/attempts"
    blocks = client.get(path, headers={"Nixie-Traces": "yes"}).json["attempts"][1]["trace"]["blocks"]
    assert [block["kind"] for block in blocks] == ["text", "library", "application", "library"]
