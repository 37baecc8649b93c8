"""Runs the Certbot hook of docs/operations/security.md without root. test_production.py runs it under systemd."""
import os
import ssl
import subprocess

from lib import guides, runbook
from lib.certificates import issue
from lib.observe import eventually


def test_the_hook_installs_only_the_servers_own_certificate(start, tmp_path):
    installed = issue(tmp_path / "nixie", "DNS:nixie.example.com")
    server = start("--tls-cert", installed.chain, "--tls-key", installed.key)
    [script] = runbook.blocks("Certificates", "docs/operations/security.md")
    for old, new in ("/etc/nixie", installed.folder), ("-g nixie", f"-g {os.getgid()}"), ("systemctl reload nixie", f"kill -HUP {server.process.pid}"):
        script = guides.replaced(script, old, str(new))
    hook = tmp_path / "hook"
    hook.write_text(script)
    hook.chmod(0o755)

    def renew(lineage, *domains):
        renewed = issue(tmp_path / "letsencrypt/live" / lineage, ",".join(f"DNS:{domain}" for domain in domains))
        subprocess.run([hook], env={"PATH": os.environ["PATH"], "RENEWED_LINEAGE": renewed.folder, "RENEWED_DOMAINS": " ".join(domains)},
                       check=True)
        return renewed

    before = installed.chain.read_text(), installed.key.read_text()
    renew("www.example.com", "www.example.com")
    renew("old.nixie.example.com", "old.nixie.example.com")
    assert (installed.chain.read_text(), installed.key.read_text()) == before

    own = renew("nixie.example.com", "nixie.example.com")
    eventually(lambda: ssl.get_server_certificate(("127.0.0.1", server.port)) == own.chain.read_text())
    assert server.stderr().count("SIGHUP") <= 1 and installed.key.stat().st_mode & 0o777 == 0o640
