"""The web console in Chromium. tests/api/test_desk.py covers what needs no browser."""
import pytest

from desk.conftest import scenarios
from desk.nginx import Nginx
from lib import servicebus, sqs
from lib.access import SERVER_TOKEN
from lib.atom import Atom, sql_filter
from lib.client import Client
from lib.kafka_client import unique
from lib.server import WITHOUT_OBJECTIVES, Server, run
from lib.sqs_source import SqsSource


@pytest.mark.parametrize("scenario", scenarios("dead_letters", "messages", "queues"))
def test_scenario(browser, serve, scenario):
    client = serve()

    def cli(*args):
        return run(*args, "--server", f"http://127.0.0.1:{client.server.port}").returncode

    browser.run(scenario, client, cli=cli)


@pytest.mark.parametrize("scenario", scenarios("access", "search"))
def test_access(browser, serve, scenario):
    browser.run(scenario, serve(token=SERVER_TOKEN))


@pytest.mark.parametrize("scenario", scenarios("screens"))
def test_every_screen(browser, serve, scenario):
    browser.run(scenario, serve(token=SERVER_TOKEN))


@pytest.mark.parametrize("scenario", scenarios("clock"))
def test_as_time_passes(browser, serve, scenario):
    flags = WITHOUT_OBJECTIVES if scenario == "clock.oldFailuresStayVisible" else ()  # it shows problems that are no incidents
    client = serve(*flags, test_clock=True)
    browser.run(scenario, client, setClock=lambda time: client.get("/queues", now=time).status)


def test_a_service_bus_subscription(browser, serve):
    client = serve(amqp="127.0.0.1:0")
    atom = Atom(client.server)
    atom.create("events", "Topic")
    atom.create("events/subscriptions/billing", "Subscription", f"<DefaultRuleDescription>{sql_filter('total < 5')}</DefaultRuleDescription>",
                RequiresSession="true", LockDuration="PT45S", MaxDeliveryCount=4, DefaultMessageTimeToLive="PT1H")
    atom.create("events/subscriptions/billing/rules/paid", "Rule", '<Filter i:type="CorrelationFilter"><Label>&lt;b></Label></Filter>')
    with servicebus.Connection(client.server) as amqp:
        amqp.sender("events").send(servicebus.message(subject="<b>", group_id="customer-7", address="ledger", id="order-1"))
        received = amqp.receiver("events/Subscriptions/billing", filters={"com.microsoft:session-filter": "customer-7"}).receive()
        received.defer()
    browser.run("servicebus.subscription", client, sequence=int(received.annotations["x-opt-sequence-number"]))


def test_outage_behind_a_proxy(browser, serve, tmp_path):
    client = serve(token=SERVER_TOKEN)
    server = client.server
    server.http = f"127.0.0.1:{server.port}"
    with Nginx(tmp_path) as nginx:
        browser.run("proxy.outage", client, nginx.start(server), stop=server.kill, start=lambda: server.start().port)


def test_a_proxy_that_drops_the_port_is_explained(browser, serve, tmp_path):
    client = serve(token=SERVER_TOKEN)
    with Nginx(tmp_path) as nginx:
        browser.run("proxy.wrongHost", client, nginx.start(client.server, host="$host"))


def test_managing_a_source(browser, serve, kafka):
    topic = kafka.create_topic()
    kafka.produce(topic, [b"\x08\x96\x01", b"not Protobuf"])
    browser.run("sources.addPauseRemove", serve(), broker=kafka.url, topic=topic, produce=lambda value: kafka.produce(topic, [value]))


def test_a_paused_sqs_source(browser, serve, tmp_path):
    (tmp_path / "aws").write_text('{"AccessKeyId": "key", "SecretAccessKey": "secret"}')
    client = serve("--secrets-dir", str(tmp_path), token=SERVER_TOKEN)
    with Server(tmp_path / "broker") as server:
        broker = sqs.connect(server)
        sent = broker.send_message(QueueUrl=broker.create_queue(QueueName="dlq")["QueueUrl"], MessageBody="order")
        source = {"url": f"sqs+http://127.0.0.1:{server.port}", "dead": ["dlq"], "allow": ["orders"], "options": {"credentials": "aws"}}
        assert client.put("/sources/orders", source).status == 201
        browser.run("sources.pausedSqsSource", client, messageId=sent["MessageId"])


def test_sending_to_a_broker(browser, start, tmp_path, live):
    nixie = SqsSource(start, tmp_path, live)
    ids = nixie.fill(13, max=13)
    blind = nixie.broker.declare(nixie.broker.work + "-blind")
    browser.run("sources.sendRefuseRecall", Client(nixie.server), ids=ids, work=nixie.broker.work, blind=blind)


def test_cluster_nodes(browser, serve, kafka):
    url = f"{kafka.url}/{unique()}"
    created = run("cluster", "init", url, timeout=120)
    assert created.returncode == 0, created.stderr
    browser.run("sources.clusterNodes", serve("--cluster", url, "--node", "first"))
