"""Providers with other lists of groups or with none, and comments that could shorten a value."""
import pytest

from lib.server import run
from lib.sign_on import Person, settings


def check(folder, line):
    config = settings(folder, "read * team")
    config.write_text(f"{line}\n{config.read_text()}")
    return run("serve", "--check", "--config", config, "--data", folder / "data")


def test_only_the_configured_character_separates_groups(start, tmp_path):
    config = settings(tmp_path, "read * b", "read * auth0|17")
    server = start("--config", config)
    assert Person(server, "a,auth0|17").get("/queues").status == 200
    assert "sso-groups-separator" in Person(server, "a|b").get("/queues").json["detail"]
    server = start("--config", config, "--sso-groups-separator", "|")
    assert [Person(server, groups).get("/queues").status for groups in ("a|b", "b", "a,b")] == [200, 200, 403]
    assert "one punctuation character" in check(tmp_path, "sso-groups-separator = ||").stderr


def test_users_have_grants_without_groups(start, tmp_path):
    server = start("--config", settings(tmp_path, "admin * root"), "--sso-user-grant", "admin * ada@example.com;read * *@example.com")
    for name, groups, expected in [("ada@example.com", "", [200, 200]), ("bob@example.com", "", [200, 403]),
                                   ("bob@example.com", "root", [200, 200]), ("eve@example.com.test", "", [403, 403]),
                                   ("eve", "ada@example.com", [403, 403]), ("root", "", [403, 403])]:
        assert [Person(server, groups, name).get(path).status for path in ("/queues", "/tokens")] == expected, name


@pytest.mark.parametrize("line", ["sso-grant = admin * Team #1", "sso-grant = admin * Team # 1", "sso-grant = admin * Team #blue # ours",
                                  "sso-grant = admin * Team\u00a0#1", "sso-grant = admin * a ;read * b", "sso-user-grant = admin * * #2"])
def test_a_grant_with_an_ambiguous_comment_is_reported(tmp_path, line):
    done = check(tmp_path, line)
    assert done.returncode == 0 and "nixie.conf:1: sso-" in done.stderr and "grants nothing" in done.stderr and "admin *" not in done.stdout


def test_the_server_starts_without_an_ambiguous_grant(start, tmp_path):
    server = start("--config", settings(tmp_path, "admin * Team #1"))
    assert Person(server, "Team").get("/queues").status == 403


@pytest.mark.parametrize("value", ["admin * C# # 2 people", "admin * C#  #ours", "admin * C#\t#ours", "'admin * C#' #1", "admin * C# #"])
def test_a_clear_comment_is_accepted(tmp_path, value):
    done = check(tmp_path, f"sso-grant = {value}")
    assert (done.returncode, done.stderr) == (0, "") and "sso-grant = admin * C#  # " in done.stdout


@pytest.mark.parametrize("name", ["sqs-key", "token-name"])
def test_other_ambiguous_comments_are_reported_without_the_value(tmp_path, name):
    done = check(tmp_path, f"{name} = ann:hunter #2")
    assert done.returncode == 0 and f"nixie.conf:1: {name} has a comment" in done.stderr and "hunter" not in done.stderr
