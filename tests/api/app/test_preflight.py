"""`serve --check` and a reload refuse settings that cannot work."""
import re
import ssl
import subprocess

import pytest

from lib import certificates
from lib.client import Client, tls_context
from lib.observe import eventually, findings, metric, reload
from lib.server import BOUND_BY_MODES, has_amqp, refused, run

EC = ("ec", "-pkeyopt", "ec_paramgen_curve:P-256")
EXPIRY = "nixie_tls_certificate_expiry_timestamp_seconds"


@pytest.fixture
def conf(tmp_path):
    (tmp_path / "conf").touch()
    return tmp_path / "conf"


def refusal(*args, **options):
    done = run("serve", "--check", *args, **options)
    assert (done.returncode, done.stdout) == (2, ""), done
    return done.stderr


@pytest.mark.parametrize("line, error", [
    ("data-max-bytes = 10M", "--data-max-bytes leaves no space"),
    ("payload-max = 40M", "segments are too small"),
    ("segment-bytes = 3000001", "must be a multiple of 8"),
    ("memory-max = 512", "must be at least 4M"),
    ("memory-max = 1.000G", "must be a whole number"),
    ("memory-max = -0.5G", "must be a whole number"),
    ("node-host = a.example:8072", "without a port"),
    ("amqp-product = " + "x" * 256, "amqp-product"),
    ("node-host = 0.0.0.0", "other nodes can reach"),
])
def test_check_and_reload_agree(start, conf, line, error):
    server = start("--config", conf)
    server.env = {}  # keeps its small segments, but no longer has the setting
    server.restart()
    conf.write_text(f"token = new\n{line}\n")
    assert error in refusal("--config", conf, "--data", server.data)
    assert error in reload(server)
    Client(server).queue("q").enqueue()


def test_a_reload_that_removes_the_token_warns(start, conf):
    conf.write_text("token = old\n")
    server = start("--config", conf)
    conf.write_text("")
    reload(server)
    assert "the server token was removed" in server.stderr()


@pytest.mark.parametrize("segment", ["256K", "1M", "32M"])
def test_the_suggested_disk_limit_works(start, tmp_path, segment):
    flags = ["--segment-bytes", segment, "--payload-max", "64K", "--data-max-bytes"]
    code, _, error = refused(tmp_path / "new", *flags, "300K")
    assert code == 2 and not (tmp_path / "new").exists()
    queue = Client(start(*flags, re.search(r"at least (\d+M)", error)[1])).queue("q")
    queue.enqueue()
    queue.succeed(queue.claim())


def test_data_directories(tmp_path, conf):
    (tmp_path / "read-only").mkdir(mode=0o500)
    (tmp_path / "node").mkdir()
    (tmp_path / "node" / "replica").write_text("{}")
    assert "Not a directory" in refusal("--data", conf)
    assert "No such file" in refusal("--data", tmp_path / "missing" / "data")
    assert "Permission denied" in refusal("--data", tmp_path / "read-only", prefix=BOUND_BY_MODES)
    assert "cluster node" in refusal("--data", tmp_path / "node")
    assert run("serve", "--check", "--data", tmp_path / "new").returncode == 0 and not (tmp_path / "new").exists()


@pytest.mark.skipif(not has_amqp(), reason="the program was built without AMQP")
def test_listeners(server):
    assert "--http and --amqp both use port 9000" in refusal("--http", "localhost:9000", "--amqp", "127.0.0.1:9000")
    assert run("serve", "--check", "--http", f"127.0.0.1:{server.port}", "--amqp", f"127.0.0.2:{server.port}").returncode == 0


def test_an_address_that_the_machine_does_not_have():
    isolated = ["unshare", "--net"]  # not even loopback is configured there
    if subprocess.run([*isolated, "true"], capture_output=True, check=False).returncode != 0:
        pytest.skip("cannot create a network namespace")
    assert "--http: cannot listen" in refusal("--http", "[::1]:8072", prefix=isolated)


def test_warnings(start):
    assert "no token" in start("--amqp-user", "a:b", amqp="127.0.0.1:0").stderr()
    assert "no token" not in start("--amqp-user", "a:b", "--token", "t", amqp="127.0.0.1:0").stderr()
    assert "memory-max is not below" in run("serve", "--check", "--memory-max", "1000T").stderr


def test_line_ends_and_units(start, conf):
    conf.write_bytes(b"# comment\rtoken = t\rlog-level = INFO\r")
    server = start("--config", conf)
    assert Client(server).get("/queues").status == 401
    for text, mib in ("50MB", 50), ("60Mi", 60), ("70 MiB", 70), ("0.25G", 256), ("8.5m", 8.5):
        conf.write_text(f"memory-max = {text}")
        reload(server)
        assert metric(Client(server), "nixie_body_budget_bytes") == mib * 2**20 / 4


# -- certificates -----------------------------------------------------------------------------------------------------------


def issue(folder, name, days=None, period=None, key=EC):
    """Writes a self-signed NAME.pem and NAME.key, and returns the settings for them."""
    (folder / "index").write_text("")
    (folder / "ca.cnf").write_text("[ca]\ndefault_ca=own\n[own]\ndatabase=index\nserial=serial\nnew_certs_dir=.\ndefault_md=sha256\n"
                                   "copy_extensions=copy\npolicy=any\n[any]\ncommonName=supplied\n")
    dates = ["-days", str(days)] if days else ["-startdate", f"{period[0]}0101000000Z", "-enddate", f"{period[1]}0101000000Z"]
    for command in (["req", "-newkey", *key, "-nodes", "-subj", "/CN=localhost", "-addext", "subjectAltName=DNS:localhost,IP:127.0.0.1",
                     "-keyout", f"{name}.key", "-out", "csr"],
                    ["ca", "-batch", "-config", "ca.cnf", "-selfsign", "-create_serial", "-notext", "-keyfile", f"{name}.key", "-in", "csr",
                     "-out", f"{name}.pem", *dates]):
        subprocess.run(["openssl", *command], cwd=folder, check=True, capture_output=True)
    return f"tls-cert = {folder}/{name}.pem\ntls-key = {folder}/{name}.key\n"


def test_an_unusable_certificate_does_not_replace_a_good_one(start, conf, tmp_path):
    conf.write_text(issue(tmp_path, "good", days=90, key=["rsa:2048"]))
    server = start("--config", conf)
    for settings, error in ((issue(tmp_path, "ec", days=90).replace("ec.key", "good.key"), "does not match"),
                            (issue(tmp_path, "old", period=(2020, 2021)), "expired at 2021-01-01"),
                            (issue(tmp_path, "early", period=(2090, 2091)), "not valid before 2090-01-01")):
        conf.write_text(settings)
        assert error in refusal("--config", conf) and error in reload(server)
        assert "D42" not in findings(Client(server, tls=tls_context(tmp_path / "good.pem")))


def test_expiry_is_reported(start, conf, tmp_path):
    expired = issue(tmp_path, "old", period=(2020, 2021))
    conf.write_text(expired)
    server = start("--config", conf)
    client = Client(server, token="t", tls=ssl._create_unverified_context())
    assert "expired at" in server.stderr() and findings(client)["D42"] == "critical" and metric(client, EXPIRY) == 1609459200
    conf.write_text(expired + "token = t\n")
    assert "keeping the previous settings" not in reload(server)

    conf.write_text(certificates.issue(tmp_path / "soon", age_days=87).settings)
    done = run("serve", "--check", "--config", conf)
    assert done.returncode == 0 and "certificate expires at" in done.stderr
    reload(server)
    eventually(lambda: "certificate expires at" in server.stderr())
    assert findings(client)["D42"] == "warn" and metric(client, EXPIRY) > 1609459200
