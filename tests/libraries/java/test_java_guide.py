"""Outside the checkout, the library installs with the commands of docs/workers/java.md, and that page's code runs."""
import json
import pathlib
import re
import shutil
import subprocess

import pytest

from lib import guides, runbook, sdk
from lib.client import T0, at
from lib.libraries import JAVA
from lib.packages import install

SPRING = pathlib.Path(__file__).resolve().parent / "spring"
JACKSON = SPRING.with_name("jackson")
WAYS = ["clone", "package", "git"]
PAGE = "docs/workers/java.md"
COPY_DEPENDENCIES = "org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy-dependencies"
POM = """<project><modelVersion>4.0.0</modelVersion><groupId>shop</groupId><artifactId>shop</artifactId><version>1</version>
<dependencies>%s</dependencies></project>"""
PRODUCER = """import java.util.Map;
import nixie.*;

public class Producer {
    static void handle(String body) {
        throw new IllegalStateException(body);
    }

    public static void main(String[] args) {
        String messageId = "order-1", body = "no exchange rate";
        %s
        %s
    }
}
"""
FUTURES = """import java.util.concurrent.CompletableFuture;
import nixie.*;

public class Futures {
    CompletableFuture<Void> sendAsync(String text) {
        return CompletableFuture.runAsync(() -> Integer.parseInt(text));
    }

    public static void main(String[] args) {
        NixieClient client = NixieClient.create();
        Futures mailer = new Futures();
        %s
        worker.run();
    }
}
"""
# @SpringBootTest also runs the application without calling its main method.
SPRING_TEST = """package shop;

public class ApplicationTest {
    public static void main(String[] args) {
        try (var context = org.springframework.boot.SpringApplication.run(Application.class)) {
            System.out.println("worker running: " + context.getBean(nixie.Worker.class).isRunning());
        }
    }
}
"""


def maven_settings(repository):
    """Returns the variables for a local repository that shares all downloads with the user's, but not the library."""
    repository.mkdir()
    for group in pathlib.Path.home().glob(".m2/repository/*"):
        if group.name != "internal":
            (repository / group.name).symlink_to(group)
    return {"MAVEN_OPTS": f"-Dmaven.repo.local={repository} -XX:TieredStopAtLevel=1 -XX:+UseSerialGC"}


@pytest.fixture(scope="module")
def jars(clone, git_url, tmp_path_factory):
    """The folders with the dependencies of a project, after an installation from the clone, from the jar that it builds, and from Git."""
    root = tmp_path_factory.mktemp("java")
    sdk.need("mvn")
    runbook.run_commands(f"git clone -q {clone} {root}/source")
    for block, way in enumerate(WAYS):
        (project := root / way).mkdir()
        (project / "pom.xml").write_text(POM % guides.samples("java.md", "xml")[0])
        if way == "package":
            shutil.copy(*root.glob("source/clients/java/target/*.jar"), project)
            shutil.rmtree(root / "source")
        env = maven_settings(root / f"{way}-repository")
        runbook.run("Install", block=block, page=PAGE, cwd=project, env=env, timeout=480,
                    replace={"clone": {"CLONE": root / "source"}, "git": {"URL": git_url}}.get(way))
        runbook.run_commands(f"mvn -q -B {COPY_DEPENDENCIES} -DoutputDirectory=jars", env, project, timeout=480)
    return {way: root / way / "jars" for way in WAYS}


def compile_files(files, classpath, folder):
    for name, text in files.items():
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).write_text(text)
    subprocess.run(["javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", classpath, "-d", "classes", *files], cwd=folder, check=True)
    return [*JAVA, "-cp", f"{folder}/classes:{classpath}"]


@pytest.mark.parametrize("way", WAYS)
def test_the_guide(jars, version, orders, tmp_path, way):
    assert (jars[way] / f"nixie-{version}.jar").exists()
    server, (*_, enqueue, _, report) = orders(), guides.samples("java.md", "java")
    files = {"Mailer.java": guides.files("java.md", "java")["Mailer.java"], "Producer.java": PRODUCER % (enqueue, report)}
    java = compile_files(files | guides.files("java.md#test-a-handler", "java"), f"{jars[way]}/*", tmp_path)
    assert subprocess.run([*java, "MailerTest"], capture_output=True, text=True).stdout == "sending to ada@example.com\n"
    errors = subprocess.run([shutil.which("java"), *java[1:], "Producer"], env={"NIXIE_SERVER": server.url}, capture_output=True, text=True).stderr
    assert "IllegalStateException: no exchange rate" in errors and "not reported" not in errors

    queue = server.client.queue("emails")
    invalid = queue.enqueue("{")
    with sdk.running([*java, "Mailer"], tmp_path, {"NIXIE_SERVER": server.url}) as worker:
        worker.until(lambda: (queue.counts()["succeeded"], queue.counts()["dead"]) == (2, 1), queue.counts)
        worker.process.terminate()
        assert worker.process.wait(120) == 143 and "sending to bob@example.com" in worker.output.read_text()
    assert (queue.read(invalid)["reason"], queue.read(invalid)["death"]["worker_version"]) == ("permanent", "1.4.2")


def test_the_future_of_a_handler_decides_the_outcome(jars, orders, tmp_path):
    java = compile_files({"Futures.java": FUTURES % guides.samples("java.md#asynchronous-work", "java")[0]}, f"{jars['clone']}/*", tmp_path)
    server = orders()
    queue = server.client.queue("emails")
    queue.put(max_retries=1)
    queue.batch([{"payload": "invalid"}, {"payload": "1"}])
    with sdk.running([*java, "Futures"], tmp_path, {"NIXIE_SERVER": server.url}) as worker:
        worker.until(lambda: queue.all()[-1]["status"] == "succeeded", queue.counts)
    assert [(m["status"], m.get("error_class")) for m in queue.all()] == [("dead", "java.lang.NumberFormatException"), ("succeeded", None)]


def test_a_payload_may_exceed_jacksons_default_limit(jars, orders, tmp_path):
    """It is not in the contract suite, because Debian's Jackson cannot raise that limit."""
    server = orders("--payload-max", "24M", "--body-max", "32M", "--segment-bytes", "64M")
    queue = server.client.queue("emails")
    queue.enqueue('{"to": "ada", "padding": "%s"}' % ("x" * 21_000_000))
    java = compile_files({"Mailer.java": guides.files("java.md", "java")["Mailer.java"]}, f"{jars['clone']}/*", tmp_path)
    with sdk.running([*java, "-Xmx1g", "Mailer"], tmp_path, {"NIXIE_SERVER": server.url}) as worker:
        worker.until(lambda: queue.counts()["succeeded"], queue.counts)


@pytest.mark.parametrize("setup, time", [
    ("default", "2026-06-01T09:00:00Z"), ("default with jsr310", 1780304400.0), ("codec", "2026-06-01T09:00:00Z")])
def test_times_in_a_payload(jars, orders, tmp_path, setup, time):
    """Release 0.6 wrote numbers with jsr310, and refused times without it. The codec has a mapper of Jackson 3."""
    install(JACKSON / "pom.xml", JACKSON / "build", "mvn", "-q", "-B", COPY_DEPENDENCIES, "-DoutputDirectory=build")
    extra = [jar for jar in JACKSON.glob("build/*.jar") if "jsr310" in setup or "jsr310" not in jar.name]
    source = (JACKSON / "Times.java").read_text()
    if setup == "codec":
        source = guides.replaced(source, "NixieClient client = NixieClient.create();", guides.samples("java.md#payloads", "java")[0])
    java = compile_files({"Times.java": source}, ":".join(map(str, [f"{jars['clone']}/*", *extra])), tmp_path)
    queue = orders()
    queue.put(max_retries=1)
    invalid, unreadable = queue.enqueue('{"at": "soon"}'), queue.enqueue("{}", key="abstract")
    with sdk.running([*java, "Times"], tmp_path, {"NIXIE_SERVER": queue.url}) as worker:
        worker.until(lambda: (queue.counts()["succeeded"], queue.counts()["dead"]) == (1, 2), queue.counts)
    assert json.loads(queue.all()[-1]["payload"])["at"] == time
    assert [queue.read(m)["reason"] for m in (invalid, unreadable)] == ["permanent", "max_retries"]


def test_spring_boot_stops_its_workers_together(jars, orders, tmp_path):
    install(SPRING / "pom.xml", SPRING / "build", "mvn", "-q", "-B", COPY_DEPENDENCIES, "-DoutputDirectory=build")
    recipe = guides.files("java.md", "java")["shop/Application.java"]
    bean = re.search(r"    @Bean\n    Worker .*?\n    }\n", recipe, re.DOTALL)[0]
    files = {"shop/Application.java": recipe.replace(bean, bean + bean.replace("orderWorker", "mailer").replace('"orders"', '"emails"')),
             "shop/OrderService.java": (SPRING / "OrderService.java").read_text()}
    command = [*compile_files(files, f"{jars['clone']}/*:{SPRING}/build/*", tmp_path), "shop.Application"]
    first = orders(test_clock=True)
    queues = [first, first.client.queue("emails")]
    for queue in queues:
        queue.put(now=T0, lease_seconds=3600)
        queue.enqueue("gate")
    with sdk.running(command, tmp_path, {"NIXIE_SERVER": first.url}) as app:
        app.until(lambda: app.output.read_text().count("order started") == 2, first.counts)
        first.counts(now=at(1))
        app.process.terminate()
        app.until(lambda: all(queue.all()[0]["lease_expires_at"] == at(3601) for queue in queues), lambda: "a shutdown was not announced")
        (tmp_path / "gate").touch()
        app.process.wait(120)
    assert [queue.counts()["succeeded"] for queue in queues] == [1, 1]


def test_a_spring_boot_test_starts_no_worker(jars, refusing, tmp_path):
    install(SPRING / "pom.xml", SPRING / "build", "mvn", "-q", "-B", COPY_DEPENDENCIES, "-DoutputDirectory=build")
    files = {"shop/Application.java": guides.files("java.md", "java")["shop/Application.java"],
             "shop/OrderService.java": (SPRING / "OrderService.java").read_text(), "shop/ApplicationTest.java": SPRING_TEST}
    command = [*compile_files(files, f"{jars['clone']}/*:{SPRING}/build/*", tmp_path), "shop.ApplicationTest"]
    with sdk.running(command, tmp_path, {"NIXIE_SERVER": refusing}) as app:
        assert app.process.wait(120) == 0 and "worker running: false" in app.output.read_text()


def test_spring_boot(jars, orders, tmp_path):
    install(SPRING / "pom.xml", SPRING / "build", "mvn", "-q", "-B", COPY_DEPENDENCIES, "-DoutputDirectory=build")
    files = {"shop/Application.java": guides.files("java.md", "java")["shop/Application.java"],
             "shop/OrderService.java": (SPRING / "OrderService.java").read_text()}
    command = [*compile_files(files, f"{jars['clone']}/*:{SPRING}/build/*", tmp_path), "shop.Application"]
    queue = orders(test_clock=True, token="the-token")
    queue.put(now=T0, lease_seconds=3600)
    m = queue.enqueue("gate")
    with sdk.running(command, tmp_path, {"NIXIE_SERVER": queue.url, "NIXIE_TOKEN": "the-token"}) as app:
        app.until(lambda: "order started" in app.output.read_text(), queue.counts)
        queue.read(m, now=at(1))
        app.process.terminate()
        app.until(lambda: queue.read(m).get("lease_expires_at") == at(3601), lambda: "the shutdown was not announced")
        (tmp_path / "gate").touch()
        app.process.wait(120)
    assert queue.read(m)["status"] == "succeeded" and app.output.read_text().endswith("order placed\nservice closed\n")

    (tmp_path / "refused").mkdir()
    with sdk.running(command, tmp_path / "refused", {"NIXIE_SERVER": queue.url}) as app:
        assert app.process.wait(120) == 1 and "401" in app.output.read_text()
