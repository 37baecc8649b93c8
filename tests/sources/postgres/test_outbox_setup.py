"""Adding an outbox source: its connection test, logins, TLS, table names and pools."""
import contextlib
import json
import pathlib
import shlex
import shutil
import socket
import subprocess
import time

import psycopg
import pytest

from lib import runbook, sdk
from lib.alerting import Timeline
from lib.collector import certificate
from lib.kafka import free_ports
from lib.observe import eventually, reload
from lib.outbox import PASSWORD, Database
from lib.postgres import USER, running
from lib.preload import preload
from lib.server import run
from lib.walkthrough import code_blocks


def command(shop, *arguments):
    return run("--server", f"127.0.0.1:{shop.server.port}", *arguments)


def add_command(shop, table):
    return command(shop, "source", "add", "shop", shop.database.url(), "--outbox", table, "--allow", "orders*",
                   "--option", "password=password", "--output", "table")


def assert_delivers(shop):
    before = shop.queue().info(expect=(200, 404)).get("counts", {}).get("pending", 0)
    shop.database.insert({"payload": "hello"})
    shop.database.wait_until_empty()
    assert shop.payloads()[before:] == ["hello"]


def test_the_command_reports_the_waiting_rows(open_shop, database):
    shop = open_shop()
    database.insert_numbered(3)
    done = add_command(shop, "nixie_outbox")
    assert done.returncode == 0, done
    assert "nixie_outbox (3 records)" in done.stdout and "identity is not verified" in done.stdout
    database.wait_until_empty()
    assert shop.payloads() == ["0", "1", "2"]


def test_the_commands_of_the_manual(open_shop, database, identity):
    shop = open_shop(secrets={"shop-db": PASSWORD}, env={"SSL_CERT_FILE": str(identity[0])})
    commands = next(text for language, text in code_blocks("docs/sources/outbox.md") if language == "sh")
    runbook.run_commands(commands.replace("postgres://nixie@db/shop", database.url()), {"NIXIE_SERVER": f"127.0.0.1:{shop.server.port}"})
    assert_delivers(shop)
    assert shop.queue().info()["objectives"]["success_seconds"] == 6 * 3600


def test_a_dry_run_changes_nothing(open_shop, database):
    shop = open_shop()
    database.insert_numbered(3)
    assert shop.add(query="?dry_run=true")["topics"] == [{"name": "nixie_outbox", "live": True, "records": 3}]
    assert database.count() == 3 and shop.client.get("/sources").json["count"] == 0


@pytest.mark.parametrize("table", ["jobs", "Mixed Case", "order", 'app.x"; DROP TABLE nixie_outbox; --', "app.Größe", "app." + "x" * 63])
def test_the_printed_sql_creates_a_table_that_works(open_shop, database, table):
    shop = open_shop()
    database.execute("CREATE SCHEMA app; GRANT USAGE ON SCHEMA app TO nixie")
    done = add_command(shop, table)
    assert done.returncode != 0 and "the table does not exist" in done.stderr, done
    database.execute(done.stderr.partition("run: ")[2])
    if "GRANT" not in done.stderr:
        assert len(table) > 30
        database.execute(add_command(shop, table).stderr.partition("run: ")[2])
    assert add_command(shop, table).returncode == 0
    quoted = ".".join('"' + part.replace('"', '""') + '"' for part in table.split("."))
    database.execute(f"""INSERT INTO {quoted} (queue, message) VALUES ('orders', '{{"payload": "x"}}')""")
    eventually(lambda: database.execute(f"SELECT count(*) FROM {quoted}") == 0)
    assert shop.payloads() == ["x"] and database.count() == 0


@pytest.mark.parametrize("fault", ["REVOKE SELECT ON nixie_outbox FROM nixie", "REVOKE DELETE ON nixie_outbox FROM nixie",
                                   "ALTER TABLE nixie_outbox ENABLE ROW LEVEL SECURITY"])
def test_the_printed_sql_corrects_a_permission(open_shop, database, fault):
    shop = open_shop()
    database.execute(fault)
    reply = shop.put()
    assert reply.status == 424, reply
    database.execute(reply.json["detail"].partition("run: ")[2])
    shop.add()
    assert_delivers(shop)
    assert database.execute("SELECT relrowsecurity FROM pg_class WHERE relname = 'nixie_outbox'") == ("SECURITY" in fault)
    database.execute("ALTER ROLE nixie NOBYPASSRLS")


@pytest.mark.parametrize("login, query, corrected, options", [
    (":hun@ter2", "?sslmode=require&pgbouncer=true", "?sslmode=require", ["--option", "password=shop-password"]),
    ("", "?password=hunter2&connect_timeout=5", "", ["--option", "password=shop-password"]),
    ("", "?sslrootcert=system&channel_binding=require", "?sslmode=verify-full&channel_binding=require", [])])
def test_a_pasted_url_gets_the_corrected_command(open_shop, database, identity, login, query, corrected, options):
    shop = open_shop(secrets={"shop-password": PASSWORD}, env={"SSL_CERT_FILE": str(identity[0])})
    given = ["--outbox", "nixie_outbox", "--allow", "orders*", *([] if options else ["--option", "password=password"])]
    done = command(shop, "source", "add", "shop", database.url(query).replace("@", login + "@"), *given)
    assert done.returncode != 0 and "ter2" not in done.stdout + done.stderr, done
    words = shlex.split(done.stderr.partition("run: nixie ")[2])
    assert words == ["source", "add", "shop", database.url(corrected), *given, *options, "--server", f"127.0.0.1:{shop.server.port}"]
    assert run(*words).returncode == 0


def test_the_corrected_command_keeps_the_options_that_reach_the_server(open_shop, database, identity, tmp_path):
    token = "0123456789abcdef" * 2
    shop = open_shop(token=token)
    (tmp_path / "token").write_text(token)
    options = ["--token-file", str(tmp_path / "token"), "--cacert", str(identity[0])]
    done = command(shop, "source", "add", "shop", database.url("?pgbouncer=true"), "--outbox", "nixie_outbox", "--allow", "orders",
                   "--option", "password=password", *options)
    words = shlex.split(done.stderr.partition("run: nixie ")[2])
    assert words[-4:] == options and run(*words).returncode == 0


def test_the_printed_sql_grants_the_use_of_a_schema(open_shop, database):
    shop = open_shop()
    database.execute("CREATE SCHEMA app; ALTER TABLE nixie_outbox SET SCHEMA app")
    database.execute(shop.put(outbox="app.nixie_outbox").json["detail"].partition("run: ")[2])
    shop.add(outbox="app.nixie_outbox")


def test_a_missing_column_is_named(open_shop, database):
    database.execute("ALTER TABLE nixie_outbox DROP COLUMN uuid")
    detail = open_shop().put().json["detail"]
    assert 'column "uuid" does not exist' in detail and "uuid uuid NOT NULL DEFAULT gen_random_uuid()" in detail


def test_apply_stores_a_source_that_waits_for_its_table(open_shop, database, tmp_path):
    shop = open_shop()
    source = {"url": database.url(), "outbox": "later", "allow": ["orders*"], "options": {"password": "password"}}
    (tmp_path / "nixie.json").write_text(json.dumps({"sources": {"shop": source}}))
    assert (done := command(shop, "apply", tmp_path / "nixie.json", "--yes")).returncode == 0, done
    database.execute(shop.wait(state="failing")["error"].partition("run: ")[2])
    shop.wait(state="running", lag=0)


def test_one_server_reads_a_table_only_once(shop):
    reply = shop.put(name="again")
    assert (reply.status, reply.json["detail"]) == (409, "the source shop already reads this table")


def test_a_changed_password_is_used(open_shop, postgres, tmp_path):
    shop = open_shop(secrets={"password": "wrong-value"})
    shop.add(query="?probe=false")
    error = shop.wait(state="failing")["error"]
    assert "password authentication failed" in error and "wrong-value" not in error + shop.server.stderr()
    (tmp_path / "secrets/password").write_text(PASSWORD)
    assert_delivers(shop)


def test_the_environment_supplies_no_login(open_shop, database, tmp_path):
    (tmp_path / "pgpass").write_text("*:*:*:*:" + PASSWORD.replace("\\", "\\\\"))
    (tmp_path / "pgpass").chmod(0o600)
    shop = open_shop(env={"PGPASSWORD": PASSWORD, "PGPASSFILE": str(tmp_path / "pgpass")})
    assert "no password supplied" in shop.put(options={}).json["detail"]


def test_scram_over_verified_tls(open_shop, database, identity, tmp_path):
    shop = open_shop(secrets={"ca": identity[0].read_text(), "other": certificate(tmp_path, "other")[0].read_text()})
    for url, options, words in [(database.url("?sslmode=verify-full"), {}, "certificate verify failed"),
                                (database.url(), {"tls-ca": "other"}, "certificate verify failed"),
                                (database.url(host="localhost"), {"tls-ca": "ca"}, "does not match host name")]:
        reply = shop.put(url=url, options={"password": "password", **options})
        assert reply.status == 424 and words in reply.json["detail"], reply
    assert shop.add(url=database.url("?channel_binding=require"), options={"password": "password", "tls-ca": "ca"})["notes"] == []
    assert_delivers(shop)


def test_the_systems_certificates_are_trusted(open_shop, database, identity):
    shop = open_shop(env={"SSL_CERT_FILE": str(identity[0])})
    shop.add(url=database.url("?sslmode=verify-full"))
    assert_delivers(shop)


def test_a_client_certificate(open_shop, database, postgres, identity, tmp_path):
    cert, key = certificate(tmp_path, "nixie")
    postgres.add_file("clients.crt", cert)
    rules = pathlib.Path(postgres.host, "data/pg_hba.conf")
    rules.write_text(f"hostssl {database.name} nixie 127.0.0.1/32 cert\n" + rules.read_text())
    postgres.query("ALTER SYSTEM SET ssl_ca_file = 'clients.crt'")
    postgres.query("SELECT pg_reload_conf()")
    shop = open_shop(secrets={"ca": identity[0].read_text(), "cert": cert.read_text(), "key": key.read_text()})
    eventually(lambda: "client certificate" in shop.put(query="?dry_run=true", url=database.url("?sslmode=require")).json.get("detail", ""))
    shop.add(options={"tls-ca": "ca", "tls-cert": "cert", "tls-key": "key"})
    assert_delivers(shop)


def test_the_next_host_of_a_list_is_tried(open_shop, database, postgres):
    shop = open_shop()
    shop.add(url=f"postgresql://nixie@127.0.0.1:{free_ports(1)[0]},127.0.0.1:{postgres.port}/{database.name}?target_session_attrs=read-write")
    assert_delivers(shop)


def test_an_error_names_every_host_with_its_reason(open_shop, database, postgres):
    closed = [f"127.0.0.1:{port}" for port in free_ports(5)]
    detail = open_shop().put(url=f"postgres://nixie@127.0.0.1:{postgres.port},{','.join(closed)}/absent").json["detail"]
    assert f'127.0.0.1:{postgres.port}: FATAL: database "absent" does not exist' in detail
    assert all(f"{server}: Connection refused" in detail for server in closed), detail


def make_read_only(database):
    database.postgres.query(f"ALTER DATABASE {database.name} SET default_transaction_read_only = on")


def test_the_source_follows_a_move_although_its_connection_stays_open(open_shop, database, postgres):
    shop = open_shop(test_clock=True)
    line = Timeline(shop.server)
    with running(free_ports(1)[0]) as new:
        shop.database = Database(new)
        new.query(f"ALTER DATABASE {shop.database.name} RENAME TO {database.name}")
        shop.database.name = database.name
        shop.add(url=f"postgres://nixie@127.0.0.1:{postgres.port},127.0.0.1:{new.port}/{database.name}?target_session_attrs=read-write")
        shop.wait(state="running", lag=0)
        make_read_only(database)
        line.wait(60)
        assert_delivers(shop)
        assert shop.status()["errors"] == 0


def test_an_idle_source_notices_that_its_database_became_read_only(open_shop, database):
    shop = open_shop(test_clock=True)
    line = Timeline(shop.server)
    shop.add()
    shop.wait(state="running", lag=0)
    make_read_only(database)
    line.wait(60)
    assert "read-only" in shop.wait(state="failing")["error"]


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@contextlib.contextmanager
def pgbouncer(postgres):
    """Has one server connection, which its clients share by transaction."""
    [port], folder = free_ports(1), pathlib.Path(postgres.host)
    (folder / "users.txt").write_text(f'"nixie" "{PASSWORD}"\n')
    (folder / "pgbouncer.ini").write_text(
        f"[databases]\n* = host=127.0.0.1 port={postgres.port}\n[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\n"
        "unix_socket_dir =\nauth_type = scram-sha-256\nauth_file = users.txt\npool_mode = transaction\ndefault_pool_size = 1\n")
    program = shutil.which("pgbouncer") or shutil.which("/usr/sbin/pgbouncer") or sdk.missing("PgBouncer")
    with subprocess.Popen([program, "pgbouncer.ini"], cwd=folder, user=USER) as process:
        try:
            eventually(lambda: is_listening(port))
            yield port
        finally:
            process.kill()


def test_through_pgbouncer_in_transaction_mode(open_shop, database, postgres):
    shop = open_shop()
    with pgbouncer(postgres) as port, psycopg.connect(database.url(port=port), password=PASSWORD, autocommit=True) as neighbour:
        shop.add(url=database.url(port=port))
        database.insert_numbered(2500)
        database.wait_until_empty()
        assert shop.payloads() == [str(n) for n in range(2500)] and shop.status()["errors"] == 0
        assert neighbour.execute("SELECT current_setting('statement_timeout'), current_setting('row_security')").fetchone() == ("0", "on")


@pytest.mark.parametrize("encoding", ["LATIN1", "SQL_ASCII"])
def test_other_encodings(open_shop, postgres, encoding):
    shop = open_shop()
    shop.database = Database(postgres, f"TEMPLATE template0 ENCODING '{encoding}'")
    shop.add()
    shop.database.execute(r"""INSERT INTO nixie_outbox (queue, message) VALUES ('orders', convert_from('{"payload": "\344"}', %s))""", encoding)
    shop.database.insert('{"payload": "Größe"}')
    shop.database.wait_until_empty()
    assert shop.payloads() == (["ä", "Größe"] if encoding == "LATIN1" else ["Größe"])
    assert shop.status()["collected"] == (encoding == "SQL_ASCII")


def test_nothing_is_read_with_outbound_off(open_shop, database, tmp_path):
    (tmp_path / "nixie.conf").write_text("outbound = off\n")
    shop = open_shop("--config", tmp_path / "nixie.conf")
    database.insert_numbered(1)
    assert shop.put().status == 409
    shop.add(query="?probe=false")
    time.sleep(1)
    assert (shop.status()["state"], database.count()) == ("disabled", 1)
    assert database.execute("SELECT count(*) FROM pg_stat_activity WHERE usename = 'nixie' AND datname = current_database()") == 0
    (tmp_path / "nixie.conf").write_text("outbound = on\n")
    reload(shop.server)
    database.wait_until_empty()


def test_a_stop_at_any_moment_of_a_login(open_shop):
    shop = open_shop()
    shop.add()
    for milliseconds in range(30):
        time.sleep(milliseconds / 1000)
        shop.server.restart()


def test_a_host_that_does_not_answer_is_passed_over(open_shop, database, postgres):
    shop = open_shop()
    with socket.create_server(("127.0.0.1", 0)) as silent:
        shop.add(url=f"postgres://nixie@127.0.0.1:{silent.getsockname()[1]},127.0.0.1:{postgres.port}/{database.name}")
        assert_delivers(shop)


def test_a_unix_socket(open_shop, database, postgres):
    shop = open_shop()
    assert shop.add(url=f"postgres://nixie@/{database.name}?host={postgres.host}&port={postgres.port}", options={})["notes"] == []
    assert_delivers(shop)


def test_a_hung_name_lookup_does_not_prevent_a_stop(open_shop, database, tmp_path):
    shop = open_shop(env={**preload("hung_resolver"), "HUNG_LOOKUP": str(tmp_path / "lookup")})
    shop.add(query="?probe=false", url=database.url(host="hung.test"))
    eventually((tmp_path / "lookup").exists)
    shop.server.stop()


@pytest.mark.parametrize("query, table", [("", "public.nixie_outbox"), ("?sslmode=prefer", "nixie_outbox")])
def test_a_second_source_for_the_same_table_reads_nothing_until_the_first_is_removed(shop, database, query, table):
    def second():
        return shop.client.get("/sources/second").json["status"]

    shop.wait(state="running", lag=0)
    shop.add(name="second", url=database.url(query), outbox=table)
    eventually(lambda: "the source shop already reads this table" in (second()["error"] or ""))
    for n in range(20):
        database.insert_numbered(1, first=n)
        time.sleep(0.05)
    database.wait_until_empty()
    assert (second()["state"], second()["consumed"]) == ("failing", 0)
    assert shop.client.delete("/sources/shop").status < 300
    eventually(lambda: second()["state"] == "running", 60)
    database.insert_numbered(1, first=20)
    database.wait_until_empty()
    assert shop.payloads() == [str(n) for n in range(21)]


def test_tables_of_the_same_name_in_two_databases_are_both_read(shop, postgres):
    other = Database(postgres)
    shop.add(name="second", url=other.url())
    for database in shop.database, other:
        database.insert({"payload": "x"})
        database.wait_until_empty()
    assert shop.payloads() == ["x", "x"]
