"""The samples that use no library of Nixie's, but a client of a protocol or a database."""
import json

from lib import postgres, sqs
from lib.client import seconds
from lib.kafka import free_ports
from lib.observe import eventually
from lib.python_hooks import packages
from lib.webhooks import Endpoint

from .library_samples import BLOCKS, check

# A program around each sample that places the order 42, and its driver.
OUTBOX_PROGRAMS = {
    "python": ("%s\nplace_order(psycopg.connect(), 42)", {}),
    "ts": ('import pg from "pg";\n%s\nconst db = new pg.Client();\nawait db.connect();\nawait placeOrder(db, 42);\nawait db.end();',
           {"packages": "sources/postgres/inserts/typescript"}),
    "go": ("""package main
import ("context"; "encoding/json"; "fmt"; "github.com/jackc/pgx/v5")
%s
func main() {
    db, err := pgx.Connect(context.Background(), "")
    if err == nil { err = placeOrder(context.Background(), db, 42) }
    if err != nil { panic(err) }
}""", {"packages": "sources/postgres/inserts/go"}),
    "java": ("""import java.sql.*;
public class Shop {
%s
    public static void main(String[] args) throws SQLException {
        placeOrder(DriverManager.getConnection("jdbc:postgresql://127.0.0.1:" + System.getenv("PGPORT") + "/postgres", "shop", "x"), 42);
    }
}""", {"packages": "sources/postgres/inserts/java"})}


def add_outbox_source(trial, database, queue):
    url = f"postgres://nixie@/postgres?host={database.host}&port={database.port}"
    trial.nixie("source", "add", "shop", url, "--outbox", "nixie_outbox", "--allow", queue)


@check(*(f"sources/outbox#inserts.{language}" for language in OUTBOX_PROGRAMS), uses_library=False)
def outbox_insert(trial):
    source, options = OUTBOX_PROGRAMS[trial.language]
    command = trial.program(source % trial.text, **options)
    database, queue = trial.enter_context(postgres.running(free_ports(1)[0])), trial.queue("orders")
    database.query(f"CREATE ROLE nixie LOGIN; {BLOCKS['sources/outbox#set-it-up.sql']} CREATE TABLE orders (id integer);"
                   "CREATE ROLE shop LOGIN PASSWORD 'x'; GRANT INSERT ON orders, nixie_outbox TO shop")
    add_outbox_source(trial, database, "orders")
    trial.run(command, PGHOST="127.0.0.1", PGPORT=str(database.port), PGDATABASE="postgres", PGUSER="shop", PGPASSWORD="x")
    eventually(queue.all, 120)
    assert trial.jobs("orders") == [{"order": 42}]


@check("guides/topics#delayed-exchanges.python", uses_library=False)
def delayed_exchange(trial):
    queue = trial.queue("billing")
    trial.run(trial.program(f"import pika\nchannel = pika.BlockingConnection(pika.URLParameters({trial.env['AMQP_URL']!r})).channel()\n"
                            f"channel.confirm_delivery()\n{trial.text}"))
    [message] = queue.all()
    assert message["payload"] == "invoice 17" and seconds(message["available_at"], message["created_at"]) in (60, 61)


@check("guides/webhooks#requests.python", uses_library=False, flags=("--push-allow", "127.0.0.1"))
def webhook_signature(trial):
    endpoint = trial.enter_context(Endpoint(200))
    secret = json.loads(trial.nixie("push", "orders", endpoint.url))["secret"]
    trial.client.queue("orders").enqueue('{"order": 17}')
    request = endpoint.take()
    source = f"secret = {secret!r}\nclass request: body, headers = {request.body!r}, {dict(request.headers)}\n{trial.text}print(event)"
    assert trial.run(trial.program(source, packages("conformance/webhooks"))) == "{'order': 17}\n"


@check("protocols/sqs#3-move-the-remaining-messages.python", uses_library=False)
def move_between_sqs_endpoints(trial):
    """A second Nixie stands in for Amazon's service."""
    old_server = trial.start_server(test_clock=False)
    old = sqs.connect(old_server)
    url = old.create_queue(QueueName="orders-dead")["QueueUrl"]
    old.send_message(QueueUrl=url, MessageBody='{"order": 1}')
    sqs.connect(trial.server).create_queue(QueueName="orders-dead")
    trial.run(trial.program(trial.text) + f" http://127.0.0.1:{old_server.port} {trial.url} orders-dead")
    assert trial.jobs("orders-dead") == [{"order": 1}]
    left = old.get_queue_attributes(QueueUrl=url, AttributeNames=["All"])["Attributes"]
    assert left["ApproximateNumberOfMessages"] == left["ApproximateNumberOfMessagesNotVisible"] == "0"
