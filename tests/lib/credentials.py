"""The environment of a server that may use the machine's identity. It cannot reach a real provider or metadata service."""
import os
import urllib.parse

CLOSED = "127.0.0.1:1"

# Every variable that replaces a default address.
ADDRESSES = {
    "AWS_ENDPOINT_URL_STS": f"http://{CLOSED}",
    "AWS_EC2_METADATA_SERVICE_ENDPOINT": f"http://{CLOSED}",
    "GCE_METADATA_HOST": CLOSED,
    "AZURE_AUTHORITY_HOST": f"https://{CLOSED}",
    "AZURE_POD_IDENTITY_AUTHORITY_HOST": f"http://{CLOSED}",
}
OPTIONAL_ADDRESSES = ("AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_ENDPOINT_URL", "IDENTITY_ENDPOINT")
INHERITED = ("AWS_", "AZURE_", "CLOUDSDK_", "GCE_", "GOOGLE_", "IDENTITY_")


def environment(**overrides):
    """Variables to pass as a server's `env`. The inherited ones of any cloud become empty, which Nixie reads as unset."""
    env = {name: "" for name in os.environ if name.startswith(INHERITED)}
    env |= {**ADDRESSES, "CLOUDSDK_CONFIG": "/proc/self/absent", **{name: str(value) for name, value in overrides.items()}}
    assert not env.get("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"), "that variable selects a fixed link-local address"
    for name in (*ADDRESSES, *filter(env.get, OPTIONAL_ADDRESSES)):
        url = env[name] if "://" in env[name] else f"http://{env[name]}"
        assert urllib.parse.urlsplit(url).hostname in ("127.0.0.1", "localhost"), f"{name} must be a loopback address"
    return env
