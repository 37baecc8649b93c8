"""OpenAPI Generator's Go and Java clients, with its default options, compile and run a cycle with IDs above 2^32."""
import contextlib
import pathlib
import shutil
import subprocess

import pytest

from lib import sdk
from lib.client import T0, Client
from lib.packages import install
from lib.server import environment

HERE = pathlib.Path(__file__).resolve().parent / "generator"
VERSION = "7.27.0"
JAVA = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx600m"]
DEPENDENCY_PLUGIN = "org.apache.maven.plugins:maven-dependency-plugin:3.6.1"
LAST_ID = 2**40


def run(folder, *command):
    done = subprocess.run(command, cwd=folder, env=environment(), stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=480)
    assert done.returncode == 0, done.stdout[-3000:] + done.stderr[-3000:]
    return done.stdout


def build_go(folder):
    (folder / "cycle").mkdir()
    shutil.copy(HERE / "cycle.go", folder / "cycle")
    run(folder, sdk.need("go"), "mod", "tidy")
    run(folder, "go", "build", *sdk.GO_FLAGS, "-o", "program", "./cycle")
    return [folder / "program"]


def build_java(folder):
    run(folder, "mvn", "-q", "-B", f"{DEPENDENCY_PLUGIN}:copy-dependencies", "-DincludeScope=compile", "-DoutputDirectory=jars")
    run(folder, "javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", "jars/*", "-d", "classes", HERE / "Cycle.java",
        *folder.glob("src/main/**/*.java"))
    return [*JAVA, "-cp", "classes:jars/*", "Cycle"]


@pytest.mark.parametrize("language, build", [("go", build_go), ("java", build_java)], ids=["go", "java"])
def test_a_cycle_with_large_ids(start, tmp_path, language, build):
    jar = HERE / f"build/openapi-generator-cli-{VERSION}.jar"
    install(pathlib.Path(__file__), jar, sdk.need("mvn"), "-q", "-B", f"{DEPENDENCY_PLUGIN}:copy",
            f"-Dartifact=org.openapitools:openapi-generator-cli:{VERSION}", f"-DoutputDirectory={jar.parent}")
    server = start(test_clock=False)
    with contextlib.closing(Client(server)) as client:
        client.take_in("old", [{"id": LAST_ID, "payload": "x", "max_retries": 1, "reason": "manual", "created_at": T0, "died_at": T0}])
        (tmp_path / "openapi.json").write_bytes(client.get("/openapi.json").body)
    run(tmp_path, *JAVA, "-jar", jar, "generate", "-i", "openapi.json", "-g", language, "-o", "client",
        "--global-property", "apiTests=false,modelTests=false,apiDocs=false,modelDocs=false")
    output = run(tmp_path / "client", *build(tmp_path / "client"), f"http://127.0.0.1:{server.port}")
    first, second = LAST_ID + 1, LAST_ID + 2
    assert output.splitlines() == [f"enqueued {first} {second}", f"succeeded {first} dead {second}", f"found {second}",
                                   f"settled {second}", "succeeded 2", f"batch {second + 2}", "job 1"]
