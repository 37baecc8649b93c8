"""A setting of the environment that nobody reads is told: its server would be without it."""
from lib.server import run


def told(**env):
    done = run("serve", "--help", env=env)
    assert done.returncode == 0 and "--token-file" in done.stdout
    return done.stderr.splitlines()


def test_what_nobody_reads_is_told():
    assert told(NIXIE_TOKENFILE="/run/token") == [
        "nixie serve: NIXIE_TOKENFILE in the environment is not a setting; see --help (did you mean NIXIE_TOKEN_FILE?)"]


def test_what_others_read_is_not():
    assert told(NIXIE_SERVER="http://x", NIXIE_TOKEN="secret", NIXIE_SERVICE_HOST="10.0.0.1", NIXIE_PORT="tcp://10.0.0.1:8072",
                NIXIE_PORT_8072_TCP="tcp://10.0.0.1:8072", NIXIE="x") == []
