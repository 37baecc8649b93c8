"""The manual's insert for each language, with its usual driver. Each program places the order 42."""
import json
import pathlib
import shutil
import subprocess
import sys

import pytest

from lib import guides, java, sdk
from lib.node import modules
from lib.postgres import programs
from lib.server import environment

PACKAGES = pathlib.Path(__file__).with_name("inserts")

PYTHON = """%s

place_order(psycopg.connect(), 42)
"""
TYPESCRIPT = """import pg from "pg";
%s
const client = new pg.Client();
await client.connect();
await placeOrder(client, 42);
await client.end();
"""
GO = """package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"

	"github.com/jackc/pgx/v5"
)

%s
func main() {
	db, err := pgx.Connect(context.Background(), "")
	if err == nil {
		err = placeOrder(context.Background(), db, 42)
	}
	if err != nil {
		log.Fatal(err)
	}
}
"""
JAVA = """import java.sql.*;

class Shop {
%s
    public static void main(String[] arguments) throws SQLException {
        var env = System.getenv();
        var url = "jdbc:postgresql://" + env.get("PGHOST") + ":" + env.get("PGPORT") + "/" + env.get("PGDATABASE");
        placeOrder(DriverManager.getConnection(url, env.get("PGUSER"), env.get("PGPASSWORD")), 42);
    }
}
"""


def build_sql(sample, folder):
    (folder / "order.sql").write_text(sample)
    return [programs() / "psql", "--no-psqlrc", "--set", "ON_ERROR_STOP=1", "--file", folder / "order.sql"]


def build_python(sample, _folder):
    return [sys.executable, "-c", PYTHON % sample]


def build_typescript(sample, folder):
    sdk.need("npm")
    commands = modules(PACKAGES / "typescript")
    (folder / "node_modules").symlink_to(commands.parent)
    (folder / "shop.mts").write_text(TYPESCRIPT % sample)
    subprocess.run([commands / "tsc", "--strict", "--skipLibCheck", "--module", "nodenext", "shop.mts"], cwd=folder, check=True, timeout=300)
    return ["node", folder / "shop.mjs"]


def build_go(sample, folder):
    shutil.copytree(PACKAGES / "go", folder, dirs_exist_ok=True)
    (folder / "main.go").write_text(GO % sample)
    return sdk.go(folder, folder)


def build_java(sample, folder):
    sdk.need("mvn")
    (folder / "Shop.java").write_text(JAVA % sample)
    return [*java.JAVA, "-cp", java.compile_folder(PACKAGES / "java", folder, folder / "Shop.java"), "Shop"]


BUILDERS = {"sql": build_sql, "python": build_python, "ts": build_typescript, "go": build_go, "java": build_java}


@pytest.mark.parametrize("language", BUILDERS)
def test_a_commit_sends_the_message_and_a_rollback_none(shop, database, tmp_path, language):
    [sample] = guides.samples("outbox.md#inserts", language, pathlib.PurePath("docs", "sources"))
    (folder := tmp_path / "program").mkdir()
    command = BUILDERS[language](sample, folder)
    user = f"{database.name}_application"
    database.execute(f"CREATE TABLE orders (id integer PRIMARY KEY); CREATE ROLE {user} LOGIN PASSWORD 'secret'; "
                     f"GRANT INSERT ON orders, nixie_outbox TO {user}")
    env = environment({"PGHOST": "127.0.0.1", "PGPORT": str(database.postgres.port), "PGDATABASE": database.name, "PGUSER": user,
                       "PGPASSWORD": "secret"})

    first, second = (subprocess.run(command, env=env, capture_output=True, text=True, timeout=120) for _ in range(2))
    assert first.returncode == 0, first.stderr
    assert second.returncode != 0 and "orders_pkey" in second.stderr, second.stderr
    assert database.execute("SELECT last_value FROM nixie_outbox_id_seq") == 2, "the second program must insert before it fails"

    database.wait_until_empty()
    assert [json.loads(message["payload"]) for message in shop.queue().claim_many(10)] == [{"order": 42}]
    assert database.execute("SELECT count(*) FROM orders") == 1
