"""What ships, together: the rendered chart and the manifests of its guide, inside the built image."""
import contextlib
import json
import pathlib
import shutil
import ssl

import pika
import pytest

from lib.access import grant
from lib.client import Client, tls_context
from lib.collector import certificate
from lib.helm import REQUIRED, TOKEN, guide_values, render
from lib.image import ImagePod
from lib.kafka import Kafka, install
from lib.observe import eventually
from lib.rabbitmq import CACHE
from lib.webhooks import Endpoint

SERVER = "StatefulSet", "nixie"
TOKEN_SECRET = {"nixie-token": {"token": TOKEN}}


@pytest.fixture(scope="module")
def root(buildah):
    buildah("from", "--pull-never", "--name", "pod", "nixie")
    return buildah("mount", "pod").split()[-1]


def log_in(port, user, password, **options):
    pika.BlockingConnection(pika.ConnectionParameters(
        "127.0.0.1", port, credentials=pika.PlainCredentials(user, password), **options)).close()


def tls_files(folder):
    cert, key = certificate(folder, "server")
    return cert, {"tls.crt": cert.read_text(), "tls.key": key.read_text()}


@pytest.mark.parametrize("ids", [{}, {"runAsUser": 1000680000, "runAsGroup": 0, "fsGroup": 1000680000}], ids=["default", "openshift"])
def test_a_server_keeps_its_data_and_refuses_guest(root, tmp_path, ids):
    with ImagePod(root, render({"podSecurityContext": ids}), SERVER, tmp_path) as pod:
        eventually(pod.passes_all)
        assert pod.run("id", "-u").stdout == f"{ids.get('runAsUser', 10001)}\n"
        assert "Read-only" in pod.run("touch", "/var/tmp/file").stderr
        Client(pod, token=TOKEN).queue("orders").enqueue("kept")
        export = pod.run("nixie", "export", "orders", "--server", f"127.0.0.1:{pod.port}", "--token-file", "/etc/nixie/secrets/token/token")
        assert export.returncode == 0, export.stderr
        pod.restart()
        worker = grant(Client(pod, token=TOKEN), "consume")
        assert worker.queue("orders").claim()["payload"] == "kept"
        log_in(pod.ports["amqp"], worker.name, worker.token)
        with pytest.raises(pika.exceptions.ProbableAuthenticationError):
            log_in(pod.ports["amqp"], "guest", "guest")


def test_existing_secrets_and_tls(root, tmp_path):
    cert, files = tls_files(tmp_path)
    objects = render(guide_values("Settings and secrets"), {"secrets": {"sources": {"files": {"db": "hunter2"}}}},
                     required={"image": REQUIRED["image"]})
    with ImagePod(root, objects, SERVER, tmp_path, existing={**TOKEN_SECRET, "nixie-tls": files}) as pod:
        eventually(pod.passes_all)
        Client(pod, token=TOKEN, tls=tls_context(cert)).queue("orders").enqueue()
        log_in(pod.ports["amqps"], "shop", "s3cret", ssl_options=pika.SSLOptions(ssl.create_default_context(cafile=cert), "127.0.0.1"))
        assert pod.run("cat", "/etc/nixie/secrets/sources/db").stdout == "hunter2"


@pytest.mark.parametrize("has_tls", [False, True])
def test_the_health_check_of_the_image(buildah, root, tmp_path, has_tls):
    check = json.loads(buildah("inspect", "--type", "image", "nixie"))["Docker"]["config"]["Healthcheck"]["Test"][1]
    objects = render({"secrets": {"tls": {"files": tls_files(tmp_path)[1]} if has_tls else {}}, "settings": {"http-names": "a.example"}})
    with ImagePod(root, objects, SERVER, tmp_path) as pod:
        pod.env["NIXIE_HTTP"] = f"0.0.0.0:{pod.port}"
        assert pod.run("sh", "-c", check).returncode == 0
    assert pod.run("sh", "-c", check).returncode == 1


def test_https_calls_use_the_trust_store_of_the_image(buildah, root, tmp_path):
    """Webhooks use OpenSSL directly, and sources use libcurl."""
    assert pathlib.Path(root, "etc/ssl/certs/ca-certificates.crt").read_text().count("BEGIN CERTIFICATE") > 100
    cert, key = certificate(tmp_path, "endpoint")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(cert, key)
    objects = render({"settings": {"push-allow": "127.0.0.1"},
                      "secrets": {"sources": {"files": {"aws": '{"AccessKeyId": "test", "SecretAccessKey": "test"}'}}}})

    def paths_reached():
        with Endpoint(403, context) as endpoint, ImagePod(root, objects, SERVER, tmp_path) as pod:
            nixie = "--server", f"127.0.0.1:{pod.port}", "--token", TOKEN
            assert pod.run("nixie", "push", "hooks", endpoint.url, *nixie).returncode == 0
            pod.run("nixie", "push", "hooks", "--test", *nixie)
            pod.run("nixie", "source", "add", "orders", f"sqs://127.0.0.1:{endpoint.port}", "--dead", "dlq", "--dry-run",
                    "--option", "credentials=aws", "--option", "region=us-east-1", *nixie)
            return {request.path for request in endpoint.received}

    assert paths_reached() == set()
    shutil.copy(cert, f"{root}/usr/local/share/ca-certificates")
    buildah("run", "--user", "root", "pod", "update-ca-certificates")
    assert paths_reached() == {"/hook", "/"}


def test_backup_and_restore_of_the_guide(root, tmp_path):
    jobs = {"backup": guide_values("Backup")["spec"]["jobTemplate"], "restore": guide_values("Restore")}
    with ImagePod(root, render(), SERVER, tmp_path, name="lost") as pod:
        Client(pod, token=TOKEN).queue("orders").enqueue("kept")
        backup = ImagePod(root, jobs, "backup", tmp_path, existing=TOKEN_SECRET)
        backup.local["nixie:8072"] = f"127.0.0.1:{pod.port}"
        backup.run().check_returncode()
    ImagePod(root, jobs, "restore", tmp_path).run().check_returncode()  # pods of one name share their volumes
    with ImagePod(root, render(), SERVER, tmp_path) as pod:
        assert Client(pod, token=TOKEN).queue("orders").claim()["payload"] == "kept"


def test_the_init_job_and_three_nodes_with_tls(root, tmp_path):
    install(CACHE / "nixie")
    existing = {"nixie-kafka": {"kafka.properties": "security.protocol=PLAINTEXT\n"}}
    with Kafka(tmp_path, CACHE / "nixie") as kafka, contextlib.ExitStack() as stack:
        objects = render(guide_values("Three nodes"), {"cluster": {"url": f"kafka://{kafka.bootstrap}/image"},
                                                       "secrets": {"tls": {"files": tls_files(tmp_path)[1]}}})
        ImagePod(root, objects, ("Job", "nixie-init"), tmp_path, name="init", existing=existing).run().check_returncode()
        pods = [ImagePod(root, objects, SERVER, tmp_path, name=f"nixie-{i}", existing=existing) for i in range(3)]
        for pod in pods:
            stack.callback(pod.spawn().kill)
        for pod in pods:
            eventually(pod.passes_all, 120)
