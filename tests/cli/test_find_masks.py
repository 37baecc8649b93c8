"""A search without a match names the masks that may hide one."""


def test_a_search_for_a_masked_value_names_the_mask(own_server):
    cli = own_server.cli
    cli.put('{"email": "ann@example.com"}')
    assert "may still have succeeded" in cli.run("find", "bob@example.com").stderr
    cli.policy(mask=["payload.email", "header.token"])
    for arguments in ["ann@example.com"], ["payload.email:ann@example.com"], ["ann@example.com", "--queue", cli.queue]:
        notes = cli.run("find", *arguments).stderr
        assert f"the mask of {cli.queue} hides payload.email, header.token" in notes and "may still have succeeded" not in notes
    cli.ok("enqueue", "other", "text")
    assert "mask" not in cli.run("find", "ann@example.com", "--queue", "other").stderr
