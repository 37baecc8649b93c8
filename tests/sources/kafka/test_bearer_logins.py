"""OAUTHBEARER with the tokens of oauth2, azure and google, against a real broker."""
import json
import time

from lib.credentials import environment
from lib.kafka_client import unique
from lib.kafka_source import KafkaSource, eventually
from lib.server import run
from lib.token_servers import CLIENT_SECRET, AzureServer, GoogleServer, OAuth2Server, decode

AMBIENT = ("--ambient-credentials", "azure,google", "--ambient-credentials-hosts", "127.0.0.1,localhost")


def collect(start, kafka, listener, options, *flags, **variables):
    server = start("--secrets-dir", listener.folder, *flags, env=environment(**variables), test_clock=False)
    source = KafkaSource(server, kafka, {"tls-ca": "broker.crt", **options}, url=f"kafka+ssl://{listener.address}",
                         dead=[kafka.create_topic()]).add()
    kafka.produce(source.definition["dead"][0], ["v"])
    source.letters(1)
    return source


def test_oauth2_logs_in_again_with_a_renewed_token(start, kafka, listener):
    (listener.folder / "client").write_text(CLIENT_SECRET)
    with OAuth2Server() as issuer:
        source = collect(start, kafka, listener, {"auth": "oauth2", "sasl-extensions": "logicalCluster=lkc-1", **issuer.options()})
        assert all(login == (issuer.issued[0], {"logicalCluster": "lkc-1"}) for login in listener.logins())
        issuer.lifetime = 2
        listener.set(brief=True)
        source.server.restart()
        eventually(lambda: len({token for token, _ in listener.logins()}) > 2)
        listener.set(brief=False)
        kafka.produce(source.definition["dead"][0], ["w"])
        source.letters(2)


def test_the_cluster_has_its_client_secret_in_the_properties(listener, tmp_path):
    with OAuth2Server() as issuer:
        options = {"auth": "oauth2", **issuer.options(), "oauth2-client-secret": CLIENT_SECRET}
        properties = tmp_path / "kafka.properties"
        properties.write_text(f"ssl.ca.location={listener.certificate}\n" + "".join(f"nixie.{k}={v}\n" for k, v in options.items()))
        done = run("cluster", "init", f"kafka://{listener.address}/{unique()}", "--kafka-properties", properties, env=environment(),
                   timeout=120)
        assert done.returncode == 0, done
        assert listener.logins() and {token for token, _ in listener.logins()} <= set(issuer.issued)


def test_azure_sends_a_token_for_the_namespace(start, kafka, listener, tmp_path):
    with AzureServer() as azure:
        azure.resource = "https://127.0.0.1"
        collect(start, kafka, listener, {"auth": "azure"}, *AMBIENT, **azure.environment("vm", tmp_path))
        assert {token for token, _ in listener.logins()} == set(azure.issued)


def test_google_wraps_its_access_token(start, kafka, listener, tmp_path):
    with GoogleServer(tmp_path / "unused.key") as google:
        collect(start, kafka, listener, {"auth": "google", "google-principal": google.ACCOUNT}, *AMBIENT, **google.environment(tmp_path))
        header, claims, token = map(decode, listener.logins()[0][0].split("."))
        claims = json.loads(claims)
        assert json.loads(header) == {"typ": "JWT", "alg": "GOOG_OAUTH2_TOKEN"} and [token.decode()] == google.issued
        assert (claims["sub"], claims["scope"]) == (google.ACCOUNT, "kafka") and claims["iat"] <= time.time() < claims["exp"]
