"""The text and the Retry-After of a schema registry."""
from lib.source_client import SourceClient, wait_for
from lib.token_servers import TokenServer


def test_retry_after_covers_all_schemas(start, tmp_path, kafka):
    (tmp_path / "login").write_text("nixie:hunter22")
    topic = kafka.create_topic()
    kafka.produce(topic, [b"\0\0\0\0\1\2", b"\0\0\0\0\2\2"])
    source = SourceClient(start("--secrets-dir", tmp_path, test_clock=False), url=kafka.url, dead=[topic])
    with TokenServer() as registry:
        registry.headers["Retry-After"], registry.override = "3600", (429, {"error_code": 42901, "message": "Slow down, hunter22"})
        source.add("?probe=false", options={"schema-registry": registry.url, "schema-registry-auth": "login"})
        wait_for(lambda: all("429: Slow down, ********" in str(letter.get("decoded")) for letter in source.letters(2)))
        assert len(registry.requests) == 1
