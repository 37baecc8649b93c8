import pytest

from lib.receivers import Site, receiver_lines
from lib.webhooks import Endpoint


@pytest.fixture
def new_site(start, tmp_path):
    """`settings` are further lines of the configuration. The keywords are members of the pager."""
    with Endpoint(200) as pager, Endpoint(200) as chat:
        def begin(*flags, settings="", env=None, **pager_members):
            config = tmp_path / "site.conf"
            config.write_text(receiver_lines(pager, chat, **pager_members) + settings)
            return Site(start("--config", config, *flags, env=env), config, pager, chat)
        yield begin
