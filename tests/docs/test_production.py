"""Runs docs/operations/production.md and its next steps under systemd, on systems without a network, and restores both kinds of backup."""
import contextlib
import json
import os
import pathlib
import re

import pytest

from lib import guides, machine, runbook, sdk, static_installation
from lib.observe import eventually
from lib.recommended import printed_commands

pytestmark = pytest.mark.heavy
archive = static_installation.archive

# The page's prerequisites, with a private CA, and a mock of both receivers.
PREPARE = r"""
echo "127.0.0.1 $(hostname) nixie.example.com s3.example.com rabbit.example.com" >>/etc/hosts
cat >nixie-0-linux-x86_64.tar.gz
openssl req -x509 -newkey rsa:2048 -nodes -days 90 -subj /CN=ca -keyout ca.key -out ca.pem
cat >issue <<'END'
openssl req -x509 -newkey rsa:2048 -nodes -days "$1" -subj /CN=nixie.example.com -keyout privkey.pem -out fullchain.pem \
    -CA ~/ca.pem -CAkey ~/ca.key -addext basicConstraints=CA:FALSE -addext 'subjectAltName=DNS:nixie.example.com,DNS:*.example.com'
END
sh issue 90
touch shell-state pager chat heartbeat
cat >receiver.py <<'END'
import http.server

class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        with open(self.path[1:], "ab") as alerts:
            alerts.write(self.rfile.read(int(self.headers["Content-Length"])) + b"\n")
        self.send_response(204)
        self.end_headers()

http.server.HTTPServer(("127.0.0.1", 8000), Handler).serve_forever()
END
systemd-run --same-dir /usr/bin/python3 receiver.py
until curl --silent --output /dev/null http://127.0.0.1:8000; do sleep 0.1; done
"""
TRUST_CA = "cat ca.pem >>/etc/ssl/certs/ca-certificates.crt\n"
AMQP_LOGIN = """/usr/bin/python3 -c 'import pika, sys; pika.BlockingConnection(pika.URLParameters(sys.argv[1])).close()' """
SQS_ROUND_TRIP = """AWS_EC2_METADATA_DISABLED=true /usr/bin/python3 - "$(cat billing.secret)" <<'END'
import boto3, sys

def send_and_receive(queue, secret):
    sqs = boto3.client("sqs", "us-east-1", endpoint_url="https://nixie.example.com:8072", verify="ca.pem",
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

BLOCKS = guides.samples("production.md", "sh", "docs/operations")
INSTALL, INIT, PROVE_ALERTS, UPLOAD, REHEARSE_RESTORE, DOCTOR = BLOCKS
MOCK_PAGER = json.dumps({"format": "pagerduty", "url": "http://127.0.0.1:8000/pager", "routing_key": "0" * 32})
INIT = guides.replaced(INIT, "pagerduty:KEY", f"'{MOCK_PAGER}'")
INIT = guides.replaced(INIT, "https://hooks.slack.com/services/PATH", "http://127.0.0.1:8000/chat")
INIT = guides.replaced(INIT, "https://hc-ping.com/UUID", "http://127.0.0.1:8000/heartbeat")
PROVE_ALERTS = guides.replaced(PROVE_ALERTS, "--hold 2m", "--hold 2s")
UPLOAD = guides.replaced(UPLOAD, "https://s3.example.com/nixie-backups", BUCKET)
UPLOAD = guides.replaced(UPLOAD, "=PASSWORD", f"='{PASSWORD}'")


@contextlib.contextmanager
def new_machine(archive, folder, with_s3=False):
    """Runs commands as root. The variables last from call to call, as in one terminal."""
    folder.mkdir()
    with machine.booted(folder) as run, open(archive, "rb") as content:
        run(static_installation.IMITATE_RHEL_8 + PREPARE, stdin=content)
        if with_s3:
            with open(sdk.need(WEED), "rb") as program:
                run("install /dev/stdin /usr/local/bin/weed", stdin=program)
        yield lambda commands, **options: run(f"set -a; . ./shell-state\n{commands}\nexport -p >shell-state", **options)


def await_alert(shell, receiver, text):
    shell(f"until grep --quiet '{text}' {receiver}; do sleep 0.2; done")


def commands(page, *headings):
    return "".join(block for heading in headings for block in runbook.blocks(heading, f"docs/operations/{page}.md"))


def test_the_page_has_at_most_twelve_commands_and_no_json_or_unit():
    script = "".join(BLOCKS)
    assert not re.search(r"[{}]|\[Unit\]|\[Service\]|systemd/system", script)
    script = re.sub(r"<<END\n.*?\nEND$", "", script, flags=re.DOTALL | re.MULTILINE).replace("\\\n", "")
    assert len(re.split(r"\n|;|&&|\|\|?|\$\(", script.strip())) <= 12


def test_the_page_leads_to_a_page_and_a_restored_backup_and_a_lost_machine_is_replaced(archive, tmp_path):
    with new_machine(archive, tmp_path / "lost", with_s3=True) as shell:
        shell(START_S3 + INSTALL + INIT + PROVE_ALERTS)
        await_alert(shell, "pager", "resolve")
        await_alert(shell, "chat", "has recovered")
        assert re.findall(r'"event_action":"(\w+)"', shell("cat pager")) == ["trigger", "resolve"]
        assert len(shell("cat chat").splitlines()) == 2 and '"kind":"heartbeat"' in shell("cat heartbeat")
        assert shell("systemctl is-enabled nixie nixie-backup.timer") == "enabled\nenabled\n"
        assert "OnCalendar=*-*-* *:00:00" in shell("systemctl is-active nixie-backup.timer; systemctl show nixie-backup.timer")
        shell("systemctl stop nixie-backup.timer")  # the next full hour must not add a run

        shell("nixie enqueue orders first-secret")
        shell(UPLOAD)
        assert "queue orders: 1 accepted" in shell(REHEARSE_RESTORE)
        assert [finding for finding in map(json.loads, shell(DOCTOR).splitlines()) if finding["severity"] != "info"] == []

        shell("nixie enqueue orders second-secret; systemctl start nixie-backup")
        assert shell("grep -rl first-secret /var/lib/nixie-backups") and not shell("grep -rl first-secret s3 || true")
        assert shell("sudo -u nixie cat /etc/nixie/backup.conf || true").endswith("Permission denied\n")

        def last_success():
            return shell("curl --silent --fail --cacert ca.pem -H \"Authorization: Bearer $(cat /etc/nixie/token)\" $NIXIE_SERVER/metrics"
                         " | grep '^nixie_backup_timestamp_seconds'")

        before = last_success()
        shell("sed -i s/=SECRET/=REVOKED/ /etc/nixie/backup.conf; nixie enqueue orders never-uploaded; sleep 1")
        assert "failed" in shell("systemctl start nixie-backup || true") and last_success() == before
        shell("sed -i 's/^backup-interval = 1h/backup-interval = 1/' /etc/nixie/nixie.conf; systemctl reload nixie")
        await_alert(shell, "pager", "backup")

        bucket = shell("systemctl stop s3; tar -cSz s3 | base64")

    with new_machine(archive, tmp_path / "new", with_s3=True) as shell:
        shell("base64 -d | tar -xz", stdin=None, input=bucket)
        shell(START_S3 + "groupadd --system other  # the group nixie gets another id\n" + INSTALL + UPLOAD.partition("restic init")[0])
        assert "queue orders: 2 accepted" in shell(commands("backup", "From restic", "Start the server"))
        assert shell("stat --format=%a /etc/nixie/token /etc/nixie/backup.conf").split() == ["640", "600"]
        shell(PROVE_ALERTS)
        assert "first-secretsecond-secret" in shell("nixie work orders --until-empty -- cat")
        before = len(json.loads(shell("restic snapshots --json")))
        shell("sed -i 's/--keep-hourly 48/--keep-last 48/' /etc/nixie/backup.conf")
        shell(commands("backup", "Resume the backup") + "systemctl start nixie-backup")
        assert len(json.loads(shell("restic snapshots --json"))) > before
        shell("systemctl kill --signal=KILL s3")  # its orderly stop would delay the machine's


def test_the_printed_commands_and_the_next_steps_work(archive, tmp_path):
    """One system plays both machines."""
    with new_machine(archive, tmp_path / "machine") as shell:
        *first, worker = printed_commands(shell(INSTALL + INIT))
        shell("\n".join(first) + f"\n{worker} >worked 2>&1 &\nuntil grep --quiet hello worked; do sleep 0.1; done; kill $!")
        assert shell("curl --silent --cacert ca.pem --output /dev/null --write-out '%{http_code}' $NIXIE_SERVER/queues") == "401"
        assert "ACCESS_REFUSED" in shell(AMQP_LOGIN + "amqp://guest:guest@127.0.0.1 || true")

        shell(TRUST_CA + commands("security", "Named tokens").partition("nixie token list")[0])
        shell("nixie --token-file shop.token enqueue orders first")
        shell(AMQP_LOGIN + "amqps://shop:$(cat shop.token)@nixie.example.com")
        shell(commands("security", "Users and access keys") + "for q in orders-sqs other; do echo '{}' | nixie queues $q --put -; done")
        assert shell(SQS_ROUND_TRIP) == "received 403 403\n"

        follow, rehearse = runbook.blocks("A follower as a service", "docs/operations/backup.md")
        shell(follow + "nixie enqueue orders second")
        eventually(lambda: "queue orders: 2 accepted" in shell("nixie restore /var/lib/nixie-backups/main || true"))
        eventually(lambda: '"last_success_at":"' in shell("nixie backup --followers"))
        assert "queue orders: 2 accepted" in shell(rehearse)

        shell(START_BROKER + commands("security", "Named secrets"))
        shell("nixie source add payments amqps://nixie@rabbit.example.com:5673 --dead payments.dlq --allow payments "
              "--option password=rabbit; nixie queues payments --set objectives.dead_per_hour=0")
        # A letter counts only once the source has caught up.
        shell("until grep --quiet 'payments: .* died (objective: 0 per hour)' pager; do\n"
              f"{BROKER_CLIENT} enqueue payments.dlq declined; sleep 1; done")

        shell(commands("backup", "From a follower", "Start the server"))
        assert "firstsecond" in shell("nixie --token-file shop.token work orders --until-empty -- cat")

        shell("cat >hook", stdin=None, input=commands("security", "Certificates"))
        shell("mkdir nixie.example.com; (cd nixie.example.com; sh ../issue 10); RENEWED_LINEAGE=$PWD/nixie.example.com sh hook")
        eventually(lambda: shell("cat nixie.example.com/fullchain.pem") in shell("openssl s_client -connect nixie.example.com:8072 </dev/null"))
