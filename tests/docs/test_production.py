"""Runs every command of docs/operations/production.md under systemd, on systems without a network, and restores both kinds of backup."""
import contextlib
import json
import os
import pathlib

import pytest

from lib import guides, machine, runbook, sdk, static_installation
from lib.observe import eventually

pytestmark = pytest.mark.heavy
archive = static_installation.archive

# The page's prerequisites. The certificate expires soon, which raises a server alert.
PREPARE = r"""
useradd --create-home --shell /bin/bash ann
echo 'ann ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/ann
echo "127.0.0.1 $(hostname) nixie.example.com hooks.example.org events.pagerduty.com s3.example.com rabbit.example.com" >>/etc/hosts
cd ~ann
cat >nixie-0-linux-x86_64.tar.gz
openssl req -x509 -newkey rsa:2048 -nodes -days 10 -subj /CN=nixie.example.com -keyout privkey.pem -out fullchain.pem \
    -addext 'subjectAltName=DNS:*.example.com,DNS:hooks.example.org,DNS:events.pagerduty.com'
cat fullchain.pem >>/etc/ssl/certs/ca-certificates.crt
install -o ann /dev/null shell-state
touch pager chat
cat >receiver.py <<'END'
import http.server, ssl

class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        with open("pager" if self.path == "/v2/enqueue" else "chat", "ab") as alerts:
            alerts.write(self.rfile.read(int(self.headers["Content-Length"])) + b"\n")
        self.send_response(204)
        self.end_headers()

context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain("fullchain.pem", "privkey.pem")
server = http.server.HTTPServer(("127.0.0.1", 443), Handler)
server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()
END
systemd-run --same-dir /usr/bin/python3 receiver.py
"""
AMQP_LOGIN = """/usr/bin/python3 -c 'import pika, sys; pika.BlockingConnection(pika.URLParameters(sys.argv[1])).close()' """
SQS_ROUND_TRIP = """AWS_EC2_METADATA_DISABLED=true /usr/bin/python3 - "$(cat billing.secret)" <<'END'
import boto3, sys

def send_and_receive(queue, secret):
    sqs = boto3.client("sqs", "us-east-1", endpoint_url="https://nixie.example.com:8072", verify="fullchain.pem",
                       aws_access_key_id="BILLING1", aws_secret_access_key=secret)
    try:
        url = sqs.get_queue_url(QueueName=queue)["QueueUrl"]
        sqs.send_message(QueueUrl=url, MessageBody="received")
        [message] = sqs.receive_message(QueueUrl=url)["Messages"]
        sqs.delete_message(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])
        return message["Body"]
    except sqs.exceptions.ClientError as error:
        return error.response["ResponseMetadata"]["HTTPStatusCode"]

print(send_and_receive("orders-sqs", sys.argv[1]), send_and_receive("other", sys.argv[1]), send_and_receive("orders-sqs", "wrong"))
END"""
# A second server stands in for RabbitMQ, on another port.
BROKER_CLIENT = "env -u NIXIE_TOKEN_FILE nixie --server https://rabbit.example.com:8073"
START_BROKER = f"""
echo s3cret >rabbit.password
sudo systemd-run --same-dir --property=Type=notify nixie serve --data broker --http 127.0.0.1:8073 --amqp off --amqps 127.0.0.1:5673 \\
    --amqp-user nixie:s3cret --http-names rabbit.example.com --tls-cert fullchain.pem --tls-key privkey.pem
for queue in payments payments.dlq; do echo '{{}}' | {BROKER_CLIENT} queues $queue --put -; done
"""
WEED = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "nixie/seaweedfs-4.18/bin/weed"
BUCKET = "http://s3.example.com:8333/nixie-backups"
START_S3 = """
mkdir -p s3
sudo systemd-run --same-dir --unit=s3 --setenv=AWS_ACCESS_KEY_ID=KEY --setenv=AWS_SECRET_ACCESS_KEY=SECRET \\
    /usr/local/bin/weed mini -dir=s3 -ip=127.0.0.1 -master.telemetry=false -volume.preStopSeconds=0 -webdav=false -admin.ui=false
until curl --silent --output /dev/null http://s3.example.com:8333; do sleep 0.2; done
"""
PASSWORD = "a $long #password"

(INSTALL, START, CREATE_TOKENS, CREATE_SQS_KEY, PROTECT, DECLARE_OBJECTIVES, ENABLE_ALERTS, PROBE, CREATE_REPORT_TOKEN, REHEARSE, RESOLVE,
 FOLLOW, REHEARSE_RESTORE, NAME_BUCKET, CREATE_REPOSITORY, INSTALL_JOB, REHEARSE_RESTIC, ADD_SOURCE,
 DOCTOR) = guides.samples("production.md", "sh", "docs/operations")


@contextlib.contextmanager
def new_machine(archive, folder, with_s3=False):
    """Runs commands as an ordinary user. The variables and the umask last from call to call, as in one terminal."""
    folder.mkdir()
    with machine.booted(folder) as run, open(archive, "rb") as content:
        run(static_installation.IMITATE_RHEL_8 + PREPARE, stdin=content)
        if with_s3:
            with open(sdk.need(WEED), "rb") as program:
                run("install /dev/stdin /usr/local/bin/weed", stdin=program)
        yield lambda commands, **options: run(f"set -a; . ./shell-state\n{commands}\n{{ export -p; umask -p; }} >shell-state", "ann",
                                              **options)


def enable_alerts(shell):
    shell("echo 'alerts-private = true' | sudo tee -a /etc/nixie/nixie.conf")
    shell(f"PAGERDUTY_KEY={'0' * 32}\n" + ENABLE_ALERTS + PROBE)


def await_alert(shell, receiver, text):
    shell(f"until grep --quiet '{text}' {receiver}; do sleep 0.2; done")


def restore(*headings):
    return "".join(block for heading in (*headings, "Start the server") for block in runbook.blocks(heading, "docs/operations/backup.md"))


@pytest.fixture
def shell(archive, tmp_path):
    with new_machine(archive, tmp_path / "machine") as run:
        yield run


def test_the_checklist_leads_to_a_secured_and_monitored_server_with_a_backup(shell):
    """One system plays both machines."""
    def queue(name):
        return json.loads(shell(f"nixie queues {name} -o json"))

    shell(INSTALL + START + CREATE_TOKENS)
    assert shell("systemctl is-enabled nixie") == "enabled\n"
    assert shell("curl --silent --output /dev/null --write-out '%{http_code}' $NIXIE_SERVER/queues") == "401"
    assert shell("stat --format=%a admin.token shop.token").split() == ["600", "600"]
    shell("nixie --token-file shop.token enqueue orders first")
    assert shell("nixie --token-file shop.token enqueue other first 2>/dev/null || echo $?") == "6\n"
    shell(AMQP_LOGIN + "amqps://shop:$(cat shop.token)@nixie.example.com")
    assert "ACCESS_REFUSED" in shell(AMQP_LOGIN + "amqp://guest:guest@127.0.0.1 || true")

    shell(PROTECT + DECLARE_OBJECTIVES + "nixie enqueue other first")
    orders, other = queue("orders"), queue("other")
    assert orders["protected"] and other["protected"] and orders["policy"]["max_deliveries"] == 5
    assert [(q["objectives"]["finish_seconds"], q["objectives"]["dead_share"]) for q in (orders, other)] == [(900, 0.01), (3600, 0.05)]

    shell(CREATE_SQS_KEY + "echo '{}' | nixie queues orders-sqs --put -")
    assert shell(SQS_ROUND_TRIP) == "received 403 403\n"

    enable_alerts(shell)
    await_alert(shell, "pager", "the TLS certificate expires")

    assert "Rehearsal: this is a test" in shell(CREATE_REPORT_TOKEN + REHEARSE)
    await_alert(shell, "pager", "Rehearsal: this is a test - rehearsal: 1 message has died")
    await_alert(shell, "chat", "Rehearsal: this is a test - rehearsal is failing")
    shell(RESOLVE)
    await_alert(shell, "pager", '"event_action":"resolve"')
    eventually(lambda: queue("rehearsal")["health"]["state"] == "healthy")

    shell(FOLLOW)
    shell("nixie enqueue orders second")
    eventually(lambda: "queue orders: 2 accepted" in shell("sudo nixie restore /var/lib/nixie-backups/main || true"))
    eventually(lambda: '"last_success_at":"' in shell("nixie backup --followers"))
    assert "queue orders: 2 accepted" in shell(REHEARSE_RESTORE)

    shell(START_BROKER + guides.replaced(ADD_SOURCE, "rabbit.example.com", "rabbit.example.com:5673"))
    findings = map(json.loads, shell(DOCTOR.strip() + " || test $? = 10").splitlines())
    # The only warning is about the test's short-lived certificate.
    assert {finding["code"] for finding in findings if finding["severity"] != "info"} == {"D42"}

    # A letter counts only once the source has caught up.
    shell("until grep --quiet 'payments: .* died (objective: 0 per hour)' pager; do\n"
          f"{BROKER_CLIENT} enqueue payments.dlq declined; sleep 1; done")

    shell(restore("From a follower"))
    assert "firstsecond" in shell("nixie --token-file shop.token work orders --until-empty -- cat")


def test_a_lost_machine_is_restored_from_the_bucket(archive, tmp_path):
    name_bucket = guides.replaced(NAME_BUCKET, "https://s3.example.com/nixie-backups", BUCKET)
    name_bucket = guides.replaced(name_bucket, "=PASSWORD", f"='{PASSWORD}'")

    with new_machine(archive, tmp_path / "lost", with_s3=True) as shell:
        def uploads():
            return json.loads(shell("nixie queues backups -o json"))["counts"]["succeeded"]

        shell(INSTALL + START + CREATE_TOKENS + START_S3 + "nixie enqueue orders first-secret")
        enable_alerts(shell)
        shell(name_bucket + CREATE_REPOSITORY + INSTALL_JOB)
        assert "OnCalendar=*-*-* *:00:00" in shell("systemctl is-active nixie-restic.timer; systemctl show nixie-restic.timer")
        shell("sudo systemctl stop nixie-restic.timer")  # the next full hour must not add a run
        assert "queue orders: 1 accepted" in shell(REHEARSE_RESTIC)

        shell("nixie enqueue orders second-secret; sudo systemctl start nixie-restic")
        before = uploads()
        assert before >= 2
        assert shell("sudo grep -rl first-secret /var/backups/nixie-restic") and not shell("sudo grep -rl first-secret s3 || true")

        shell("sudo sed -i s/=SECRET/=REVOKED/ /etc/nixie/restic.conf; nixie enqueue orders never-uploaded")
        assert "failed" in shell("sudo systemctl start nixie-restic || true") and uploads() == before
        assert json.loads(shell("nixie queues backups -o json"))["objectives"]["success_seconds"] == 3 * 3600
        shell("nixie queues backups --set objectives.success_seconds=1")
        await_alert(shell, "pager", "backups: ")

        token, bucket = shell("cat admin.token"), shell("sudo systemctl stop s3; sudo tar -cSz s3 | base64")

    with new_machine(archive, tmp_path / "new", with_s3=True) as shell:
        shell("base64 -d | sudo tar -xz", stdin=None, input=bucket)
        shell(START_S3 + "sudo groupadd --system other  # the group nixie gets another id\n" + INSTALL + name_bucket)
        assert "queue orders: 2 accepted" in shell(restore("From restic"))
        assert shell("sudo stat --format=%a /etc/nixie/token /etc/nixie/restic.conf").split() == ["640", "600"]

        # This machine trusts only its own certificate, and the server has the restored one.
        shell("sudo cat /etc/nixie/fullchain.pem | sudo tee -a /etc/ssl/certs/ca-certificates.crt")
        shell(f"export NIXIE_SERVER=https://nixie.example.com:8072 NIXIE_TOKEN={token}")
        assert "first-secretsecond-secret" in shell("nixie work orders --until-empty -- cat")
        before = uploads()
        shell(INSTALL_JOB)
        assert uploads() > before
