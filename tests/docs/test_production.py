"""Runs every command of docs/operations/production.md, unchanged, under systemd. One system without a network plays both machines."""
import json

import pytest

from lib import guides, machine, static_installation
from lib.observe import eventually

pytestmark = pytest.mark.heavy
archive = static_installation.archive

# The page's prerequisites. The certificate expires soon, which raises a server alert.
PREPARE = r"""
useradd --create-home --shell /bin/bash ann
echo 'ann ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/ann
echo "127.0.0.1 $(hostname) nixie.example.com hooks.example.org events.pagerduty.com" >>/etc/hosts
cd ~ann
cat >nixie-0-linux-x86_64.tar.gz
openssl req -x509 -newkey rsa:2048 -nodes -days 10 -subj /CN=nixie.example.com -keyout privkey.pem -out fullchain.pem \
    -addext subjectAltName=DNS:nixie.example.com,DNS:hooks.example.org,DNS:events.pagerduty.com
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


@pytest.fixture
def shell(archive, tmp_path):
    """Runs commands as an ordinary user. The variables and the umask last from call to call, as in one terminal."""
    with machine.booted(tmp_path) as run, open(archive, "rb") as content:
        run(static_installation.IMITATE_RHEL_8 + PREPARE, stdin=content)
        yield lambda commands: run(f"set -a; . ./shell-state\n{commands}\n{{ export -p; umask -p; }} >shell-state", "ann")


def test_the_checklist_leads_to_a_secured_and_monitored_server_with_a_backup(shell):
    (install, start, create_tokens, protect, declare_objectives, enable_alerts, probe, create_report_token, rehearse, resolve, follow,
     restore, doctor) = guides.samples("production.md", "sh", "docs/operations")

    def queue(name):
        return json.loads(shell(f"nixie queues {name} -o json"))

    def await_alert(receiver, text):
        shell(f"until grep --quiet '{text}' {receiver}; do sleep 0.2; done")

    shell(install + start + create_tokens)
    assert shell("systemctl is-enabled nixie") == "enabled\n"
    assert shell("curl --silent --output /dev/null --write-out '%{http_code}' $NIXIE_SERVER/queues") == "401"
    assert shell("stat --format=%a admin.token shop.token").split() == ["600", "600"]
    shell("nixie --token-file shop.token enqueue orders first")
    assert shell("nixie --token-file shop.token enqueue other first 2>/dev/null || echo $?") == "6\n"
    shell(AMQP_LOGIN + "amqps://shop:$(cat shop.token)@nixie.example.com")
    assert "ACCESS_REFUSED" in shell(AMQP_LOGIN + "amqp://guest:guest@127.0.0.1 || true")

    shell(protect + declare_objectives + "nixie enqueue other first")
    orders, other = queue("orders"), queue("other")
    assert orders["protected"] and other["protected"] and orders["policy"]["max_deliveries"] == 5
    assert [(q["objectives"]["finish_seconds"], q["objectives"]["dead_share"]) for q in (orders, other)] == [(900, 0.01), (3600, 0.05)]

    shell("echo 'alerts-private = true' | sudo tee -a /etc/nixie/nixie.conf")
    shell(f"PAGERDUTY_KEY={'0' * 32}\n" + enable_alerts + probe)
    await_alert("pager", "the TLS certificate expires")

    assert "Rehearsal: this is a test" in shell(create_report_token + rehearse)
    await_alert("pager", "Rehearsal: this is a test - rehearsal: 1 message has died")
    await_alert("chat", "Rehearsal: this is a test - rehearsal is failing")
    shell(resolve)
    await_alert("pager", '"event_action":"resolve"')
    eventually(lambda: queue("rehearsal")["health"]["state"] == "healthy")

    shell(follow)
    shell("nixie enqueue orders second")
    eventually(lambda: "queue orders: 2 accepted" in shell("sudo nixie restore /var/lib/nixie-backups/main || true"))
    eventually(lambda: '"last_success_at":"' in shell("nixie backup --followers"))
    assert "queue orders: 2 accepted" in shell(restore)
    findings = map(json.loads, shell(doctor.strip() + " || test $? = 10").splitlines())
    # The only warning is about the test's short-lived certificate.
    assert {finding["code"] for finding in findings if finding["severity"] != "info"} == {"D42"}

    shell("sudo systemctl stop nixie-backup@main nixie; sudo rm -r /var/lib/nixie\n"
          "sudo mv /var/lib/nixie-rehearsal /var/lib/nixie; sudo systemctl start nixie")
    assert "firstsecond" in shell("nixie --token-file shop.token work orders --until-empty -- cat")
