"""The Helm chart and docs/operations/kubernetes.md. The three-node form runs in tests/cluster/test_helm_nodes.py."""
import json
import re
import ssl

import pika
import pytest
import yaml

from lib import guides, runbook
from lib.client import Client, tls_context
from lib.collector import certificate
from lib.helm import CHART, HELM, REQUIRED, TOKEN, Pod, guide_values, helm, objects_of, render
from lib.observe import eventually
from lib.recommended import effective_settings, portable, recommended_settings
from lib.server import ROOT, run

SERVER = "StatefulSet", "nixie"
IMAGE = {"image": REQUIRED["image"]}
SMALL = {"settings": {"segment-bytes": "256K", "payload-max": "64K"}}


def pod_template(*values):
    return render(*values)[SERVER]["spec"]["template"]


def test_lint_and_version():
    everything = [IMAGE, *map(guide_values, ("Settings and secrets", "Three nodes", "Prometheus"))]
    for values in [], [REQUIRED], everything:
        done = helm("lint", "--strict", CHART, values=values)
        assert done.returncode == 0, done.stdout + done.stderr
    assert yaml.safe_load((CHART / "Chart.yaml").read_text())["appVersion"] in run("version").stdout


def test_the_installation_of_the_guide_serves_and_keeps_its_data(tmp_path):
    helm("version")
    runbook.run("Install", {"KUBECONFIG": "/dev/null"}, tmp_path, page="docs/operations/kubernetes.md",
                replace={"helm install": f"{HELM} template >rendered", "dist/helm/nixie": CHART})
    objects = {(o["kind"], o["metadata"]["name"]): o for o in yaml.safe_load_all((tmp_path / "rendered").read_text())}
    token = (tmp_path / "token").read_text().strip()
    with Pod(objects, SERVER, tmp_path) as pod:
        eventually(pod.passes_all)
        assert Client(pod).get("/queues").status == 401
        Client(pod, token=token).queue("orders").enqueue("kept")
        pod.restart()
        assert Client(pod, token=token).queue("orders").claim()["payload"] == "kept"
    assert not pod.passes("liveness")
    assert {port["targetPort"] for port in objects["Service", "nixie"]["spec"]["ports"]} == set(pod.ports) == {"http", "amqp"}


def test_settings_secrets_and_tls(tmp_path):
    cert, key = certificate(tmp_path, "server")
    settings = {"connections-max": 1000000, "outbound": False, "sqs-ignore-kms": True, "alerts-private": False, "memory-max": "800M",
                "amqp-permission": ["shop / ^$(POD_NAME)$ .* .*"], "segment-bytes": "16M", "http-names": ["nixie", "nixie.shop"]}
    objects = render(guide_values("Settings and secrets"), {"settings": settings, "secrets": {"sources": {"files": {"db": "hunter2"}}}},
                     required=IMAGE)
    public = json.dumps([o for (kind, _), o in objects.items() if kind != "Secret"])
    assert "s3cret" not in public and "hunter2" not in public
    existing = {"nixie-token": {"token": TOKEN}, "nixie-tls": {"tls.crt": cert.read_text(), "tls.key": key.read_text()}}
    with Pod(objects, SERVER, tmp_path, existing=existing) as pod:
        eventually(pod.passes_all)
        checked = run(*pod.command()[1:], "--check").stdout
        given = {line.split("  #")[0] for line in checked.splitlines()}
        assert {"connections-max = 1000000", "outbound = off", "push-allow = 10.0.0.0/8", "push-allow = 192.168.0.0/16",
                "amqp-permission = shop / ^$(POD_NAME)$ .* .*", "amqp = off", f"secrets-dir = {tmp_path}/nixie-0/secret-sources"} <= given
        assert "http-names = nixie,nixie.shop" in given
        assert "--sqs-ignore-kms" in checked and "--alerts-private" not in checked
        Client(pod, token=TOKEN, tls=tls_context(cert)).queue("orders").enqueue()
        pika.BlockingConnection(pika.ConnectionParameters(
            "127.0.0.1", pod.ports["amqps"], credentials=pika.PlainCredentials("shop", "s3cret"),
            ssl_options=pika.SSLOptions(ssl.create_default_context(cafile=cert), "127.0.0.1"))).close()


def test_the_recommended_values_are_the_settings_of_init(tmp_path):
    pager, chat, heartbeat = "json:http://127.0.0.1:9/pager", "slack:http://127.0.0.1:9/chat", "http://127.0.0.1:9/heartbeat"
    values = guide_values("Recommended configuration")
    files = values["secrets"]["settings"]["files"]
    assert re.findall(r"^\w+", files["nixie.conf"], re.MULTILINE) == ["pager", "chat", "heartbeat"]
    files["nixie.conf"] = f"pager = {pager}\nchat = {chat}\nheartbeat = {heartbeat}\n"
    Pod(render(values), SERVER, tmp_path).start().stop()

    def settings(*more):
        return portable(effective_settings(*Pod(render(values, *more), SERVER, tmp_path).command()[2:]))

    later = yaml.safe_load(guides.samples("kubernetes.md", "yaml", "docs/operations")[1])
    expected = recommended_settings(tmp_path / "init", "--pager", pager, "--chat", chat, "--heartbeat", heartbeat)
    assert settings(later) == {**expected, "backup-interval": "1h"}
    assert settings({"settings": {"default.max_retries": 5}})["default.max_retries"] == "5"
    assert "--default." not in json.dumps(pod_template())


def test_a_list_repeats_exactly_the_repeatable_settings():
    usage = run("serve", "--help").stdout
    names = set(re.findall(r"^  --([a-z-]+) .*; repeatable", usage, re.MULTILINE)) - {"amqp-user", "servicebus-key", "sqs-key"}
    grant = "admin * oidc:ops@example.com"  # not a password
    template = pod_template({"settings": {name: [grant, "b"] for name in [*names, "no-proxy"]}})
    expected = {f"--{name}={value}" for name in names for value in (grant, "b")} | {f"--no-proxy={grant},b"}
    assert "sso-grant" in names and expected <= set(template["spec"]["containers"][0]["args"])


def test_optional_values_may_be_null():
    values = [*map(guide_values, ("Three nodes", "Prometheus")), {"secrets": {"tls": {"existing": "nixie-tls"}}}]
    nulls = {"settings": None, "podLabels": None, "podAnnotations": None, "prometheusRule": {"labels": None},
             "serviceMonitor": {"labels": None, "tlsConfig": None}}
    assert render(*values, nulls)[SERVER] == render(*values)[SERVER]


def test_a_release_name_that_no_service_can_have_is_refused():
    for name in "1st", "shop.eu":
        assert "must start with a letter and contain no dots" in helm("template", name, CHART, values=[REQUIRED]).stderr


def test_a_pod_with_a_full_disk_stays_reachable_for_consumers(tmp_path):
    objects = render(SMALL, {"settings": {"data-max-bytes": "4M"}, "amqp": {"enabled": False}})
    with Pod(objects, SERVER, tmp_path) as pod:
        client = Client(pod, token=TOKEN)
        while client.get("/readyz").status == 200:
            client.queue("orders").enqueue("x" * 60000, expect=(201, 507))
        eventually(pod.passes_all)
        assert client.get("/readyz").status == 503


def test_changed_settings_and_secrets_restart_the_pods():
    before = pod_template()
    assert pod_template() == before
    assert pod_template({"settings": {"log-level": "debug"}}) != before
    assert pod_template({"secrets": {"token": {"files": {"token": "rotated"}}}}) != before


def test_workload_identity_applies_to_the_server_and_the_init_job():
    annotations, labels = {"azure.workload.identity/client-id": "17"}, {"azure.workload.identity/use": "true"}
    objects = render(guide_values("Three nodes"), {"serviceAccount": {"annotations": annotations}, "podLabels": labels})
    assert objects["ServiceAccount", "nixie"]["metadata"]["annotations"] == annotations
    selector = objects["Service", "nixie"]["spec"]["selector"]
    for workload in SERVER, ("Job", "nixie-init"):
        template = objects[workload]["spec"]["template"]
        assert template["spec"]["serviceAccountName"] == "nixie"
        assert labels.items() <= template["metadata"]["labels"].items()
        assert (selector.items() <= template["metadata"]["labels"].items()) == (workload == SERVER)
    assert ("Job", "nixie-init") not in render(guide_values("Three nodes"), flags=["--is-upgrade"])


def test_a_packaged_chart_has_the_alerting_rules(tmp_path):
    assert helm("package", CHART, cwd=tmp_path).returncode == 0
    values = guide_values("Prometheus")
    objects = objects_of(helm("template", "nixie", *tmp_path.glob("*.tgz"), values=[REQUIRED, values]))
    rules = (ROOT / "dist/alerts.yml").read_text().replace("'docs/runbook.md", "'" + values["prometheusRule"]["runbookUrl"])
    assert objects["PrometheusRule", "nixie"]["spec"] == yaml.safe_load(rules)
    monitor, service = objects["ServiceMonitor", "nixie"]["spec"], objects["Service", "nixie-nodes"]
    assert monitor["selector"]["matchLabels"] == service["metadata"]["labels"]
    assert [endpoint["port"] for endpoint in monitor["endpoints"]] == ["http"]


@pytest.mark.parametrize("values, message", [
    ({"image": {"repository": ""}}, "image.repository is required"),
    ({"secrets": {"token": None}}, "secrets.token is required"),
    ({"secrets": {"token": {"existing": "both"}}}, "secrets/token"),
    ({"secrets": {"tls": {"files": {"tls.crt": "x"}}}}, "tls.key"),
    ({"resources": None}, "missing property 'resources'"),
    ({"settings": {"alerts-private": "enabled"}}, "settings.alerts-private must be true or false"),
    ({"replicas": 3}, "replicas"),
    ({"cluster": {"url": "b1:9092"}}, "cluster/url"),
    ({"settings": {"amqp-user": "shop:s3cret"}}, "put it into secrets.settings"),
    ({"settings": {"pager": "pagerduty:KEY"}}, "put it into secrets.settings"),
    ({"settings": {"protect": True}}, "settings.protect was removed: set default.protect in settings instead"),
    ({"settings": {"objectives-default": "{}"}}, "was removed: set default.objectives.NAME in settings"),
    ({"settings": {"alerts-default": "[]"}}, "was removed: set pager and chat in secrets.settings"),
    ({"settings": {"alerts-server": "[]"}}, "was removed: set pager and chat in secrets.settings"),
    ({"settings": {"proxy": "http://shop:s3cret@proxy:3128"}}, "settings.proxy has a password"),
    ({"settings": {"tls-cert": "/cert.pem"}}, "see secrets.tls"),
    ({"settings": {"memory-max": "0.9G"}}, "at most 80% of resources.limits.memory (1Gi)"),
    ({"serviceMonitor": {"enabled": True}}, "serviceMonitor.tokenSecret is required"),
])
def test_a_wrong_value_is_named(values, message):
    done = helm("template", "nixie", CHART, values=[REQUIRED, values])
    assert done.returncode != 0 and message in done.stderr and "s3cret" not in done.stderr
