"""Every library connects with the variables that `nixie init` prints, and trusts no more than they name."""
import pathlib
import shlex
import ssl

import pytest

from lib.certificates import authority, issue
from lib.observe import eventually, reload
from lib.recommended import printed_commands
from lib.server import run

X = {"text": "x"}


@pytest.fixture
def root(tmp_path):
    return authority(tmp_path / "root")


@pytest.fixture
def set_up(orders, tmp_path):
    """set_up(certificate, **environment of init) returns a server's queue, and the printed variables with that server's port."""
    def begin(certificate, **env):
        done = run("init", tmp_path / "site", "--tls-cert", certificate.chain, "--tls-key", certificate.key, env=env)
        [export] = (command for command in printed_commands(done.stdout) if command.startswith("export "))
        variables = dict(word.split("=", 1) for word in shlex.split(export)[1:])
        token = pathlib.Path(variables["NIXIE_TOKEN_FILE"]).read_text().strip()
        queue = orders("--tls-cert", certificate.chain, "--tls-key", certificate.key, token=token, tls=ssl._create_unverified_context())
        return queue, variables | {"NIXIE_SERVER": variables["NIXIE_SERVER"].replace(":8072", f":{queue.server.port}")}
    return begin


def connected(launch, variables):
    program = launch(**variables)
    program.call("connect", timeout=120, retry=5)
    return program


def replace(queue, served, renewed):
    """Also closes all connections, and invalidates their session tickets."""
    served.chain.write_text(renewed.chain.read_text())
    served.key.write_text(renewed.key.read_text())
    assert "SIGHUP: reloaded" in reload(queue.server)
    queue.client.close()
    queue.server.restart(kill=True)


@pytest.mark.parametrize("kind", ["intermediate", "private root", "self-signed"])
def test_a_chain_that_the_system_does_not_trust(launch, set_up, root, tmp_path, kind):
    def new_certificate(name):
        issuer = {"intermediate": authority(tmp_path / f"{name}-issuer", root), "private root": root, "self-signed": None}[kind]
        return issue(tmp_path / name, "IP:127.0.0.1", issuer=issuer)

    served = new_certificate("served")
    queue, variables = set_up(served)
    assert variables["NIXIE_CACERT"] == str(served.chain)
    connected(launch, variables).call("enqueue", queue="orders", job=X)
    replace(queue, served, new_certificate("renewed"))
    program = connected(launch, variables)
    program.call("enqueue", queue="orders", job=X)
    program.send("work", queue="orders")
    eventually(lambda: queue.counts()["succeeded"] == 2)


def test_a_running_program_survives_a_new_intermediate_of_a_trusted_root(launch, set_up, root, tmp_path):
    roots = tmp_path / "roots.pem"
    roots.write_bytes(pathlib.Path("/etc/ssl/certs/ca-certificates.crt").read_bytes() + root.chain.read_bytes())
    served, renewed = (issue(tmp_path / name, "IP:127.0.0.1", issuer=authority(tmp_path / f"{name}-issuer", root)) for name in "ab")
    queue, variables = set_up(served, SSL_CERT_FILE=str(roots))
    program = connected(launch, variables)
    program.call("enqueue", queue="orders", job=X)
    replace(queue, served, renewed)
    program.call("enqueue", queue="orders", job=X)
    assert run("queues", "--server", variables["NIXIE_SERVER"], env=variables).returncode == 0


def test_a_partial_chain_replaces_the_roots_and_names_are_still_checked(launch, set_up, root, tmp_path):
    served, other = (issue(tmp_path / name, "DNS:localhost", subject=f"/CN={name}", issuer=authority(tmp_path / f"{name}-issuer", root))
                     for name in "ab")
    queue, variables = set_up(served)
    system = {"SSL_CERT_FILE": root.chain, "NODE_EXTRA_CA_CERTS": root.chain}
    for wrong in {"NIXIE_CACERT": other.chain}, {"NIXIE_SERVER": queue.url}:
        assert "certificat" in connected(launch, variables | system | wrong).error("enqueue", queue="orders", job=X)["error"]
