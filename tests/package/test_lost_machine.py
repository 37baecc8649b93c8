"""Follows the manual from a follower to the restored server, with the package under systemd. One system plays both machines."""
from lib import runbook

PAGE = "docs/operations/backup.md"
SET_UP = r"""
dpkg --install /root/nixie.deb
systemctl enable --now nixie
"""
WAIT = 'until {}; do sleep 0.1; done'


def test_the_page_leads_to_running_workers(package, booted):
    def run(commands):
        return booted(f"export NIXIE_TOKEN_FILE=/etc/nixie/token\n{commands}")

    def follow(*headings):
        return run("".join(block for heading in headings for block in runbook.blocks(heading, PAGE)))

    with open(package, "rb") as content:
        booted("cat >/root/nixie.deb", stdin=content)
    booted(SET_UP)
    start_follower, _ = runbook.blocks("A follower as a service", PAGE)
    run(start_follower.replace("https://nixie.example.com", "http://127.0.0.1"))
    run("nixie enqueue orders before")
    run(WAIT.format("nixie restore /var/lib/nixie-backups/main | grep 'queue orders: 1 accepted'"))

    # An empty server takes the address.
    run("systemctl disable --now nixie; rm -r /var/lib/nixie/*; touch /var/lib/nixie/initialized; systemctl start nixie")
    run(WAIT.format("systemctl is-failed nixie-backup@main"))
    assert {"NRestarts=0", "ExecMainStatus=5"} <= set(run("systemctl show nixie-backup@main").split())
    run("systemctl stop nixie; rm -r /var/lib/nixie")

    assert "the backup contains all writes acknowledged before" in follow("From a follower", "Start the server")
    assert '"queue":"orders"' in follow("Resume the workers")
    assert "before" in run("nixie work orders --until-empty -- cat")
