"""nixie apply --keep-omitted leaves the settings that other commands have made."""
import yaml

URL = "https://hooks.invalid/orders"


def test_omitted_settings_and_their_secrets_are_kept(own_server, tmp_path):
    cli, path = own_server.cli, tmp_path / "queues.yaml"

    def changes(*flags, **policy):
        path.write_text(yaml.safe_dump({"queues": {"a": policy}}))
        return [member["member"] for item in cli.ok("apply", str(path), "--yes", *flags) for member in item["members"]]

    changes("--keep-omitted", owner="ann", mask=["payload.card"], alerts=[{"kind": "dead_letter", "url": URL, "secret": "s"}])
    secret = yaml.safe_load(cli.run("push", "a", URL).stdout)["secret"]
    assert changes("--keep-omitted", owner="ann") == []
    assert changes("--keep-omitted", owner="bob", push={"url": URL}) == ["owner"]
    assert changes("--keep-omitted", push={"url": URL, "secrets": [secret]}) == []
    assert set(changes("--dry-run", owner="bob")) >= {"push", "mask", "alerts"}
    assert changes("--keep-omitted", push=None) == ["push"]
