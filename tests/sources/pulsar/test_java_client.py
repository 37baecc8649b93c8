"""A round trip with Pulsar's Java client: a partitioned topic, an Avro schema and a chunked message."""
import pathlib
import subprocess

from lib.pulsar import JAVA


def test_round_trip(pulsar, namespace, source, tmp_path):
    namespace.admin("PUT", "orders/partitions", 2)
    namespace.set_policy("schemaValidationEnforced", True)
    source.add(allow=["orders"])
    command = [*JAVA, f"-Djdk.net.hosts.file={pulsar.folder}/hosts", pathlib.Path(__file__).with_name("Shipper.java"),
               f"pulsar://127.0.0.1:{pulsar.port}", namespace.full("orders")]
    with subprocess.Popen(command, cwd=tmp_path, stdout=subprocess.PIPE, text=True) as shipper:
        try:
            assert {(m["source"]["partition"], m["source"]["consumer"]) for m in source.letters(2)} == {(0, "ship"), (1, "ship")}
            assert [letter["key"] for letter in source.search("payload.id:1")] == ["key-1"]
            source.redrive()
            assert {"key-1 1 1", "key-2 2 6000000"} <= set(shipper.communicate(timeout=180)[0].splitlines())
        finally:
            shipper.kill()
