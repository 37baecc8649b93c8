"""nixie work under the queue's max_attempt_seconds."""


def test_a_hung_command_is_killed_and_the_worker_continues(cli):
    cli.policy(max_retries=1, max_attempt_seconds=2)
    hung, healthy = cli.put("300", "0")
    cli.work_all("--", "sh", "-c", "trap '' TERM; echo working >&2; sleep $(cat)", timeout=30)
    letter = cli.message(hung)
    assert (letter["status"], letter["error_class"]) == ("dead", "attempt_timeout")
    assert cli.status(healthy) == "succeeded"
