"""The output of nixie hurry."""


def test_the_table_describes_a_pending_message(cli):
    [message] = cli.put("a", delay_seconds=3600)
    header = cli.run("hurry", cli.queue, message, "-o", "table").stdout.splitlines()[0]
    assert "RETRIES" in header and "DISCARDED" not in header
