"""A SASL_SSL listener with OAUTHBEARER for a Kafka broker. It accepts any token, and records it for the test to verify."""
import pathlib
import re
import subprocess

from .collector import certificate
from .kafka import free_ports

SETTINGS = """\
advertised.listeners=PLAINTEXT://{plain},OAUTH://localhost:{port}
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,OAUTH:SASL_SSL
listener.name.oauth.sasl.enabled.mechanisms=OAUTHBEARER,PLAIN
listener.name.oauth.oauthbearer.sasl.jaas.config={security}.oauthbearer.OAuthBearerLoginModule required;
listener.name.oauth.oauthbearer.sasl.server.callback.handler.class=TokenRecorder
listener.name.oauth.plain.sasl.jaas.config={security}.plain.PlainLoginModule required user_nixie="{password}";
ssl.keystore.type=PEM
ssl.keystore.location={store}
"""


class OAuthListener:
    """Clients bootstrap at 127.0.0.1, and the metadata advertises localhost. The folder has the CA certificate, `broker.crt`."""
    PASSWORD = "correct-horse-battery"

    def __init__(self, folder):
        self.folder, self.address = folder, None

    def add_to(self, broker):
        """Before the broker starts."""
        self.certificate, key = certificate(self.folder, "broker", "IP:127.0.0.1,DNS:localhost")
        store, classes = self.folder / "store", self.folder / "classes"
        store.write_text(key.read_text() + self.certificate.read_text())
        subprocess.run(["javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-Xlint:all,-path", "-Werror", "-d", classes,
                        "-cp", next(broker.home.glob("jars/kafka-clients-*.jar")), pathlib.Path(__file__).with_name("TokenRecorder.java")],
                       check=True)
        broker.class_folders.append(str(classes))
        broker.java.append(f"-Drecorder.folder={self.folder}")
        text = broker.properties.read_text()
        port = next(port for port in free_ports(3) if f":{port}" not in text)
        self.address = f"127.0.0.1:{port}"
        broker.properties.write_text(re.sub(r"(?m)^listeners=.*", rf"\g<0>,OAUTH://{self.address}", text) + SETTINGS.format(
            plain=broker.address, port=port, store=store, password=self.PASSWORD, security="org.apache.kafka.common.security"))

    def reset(self):
        (self.folder / "logins").write_text("")
        self.set(refuse=False, brief=False, rename=False)

    def set(self, **modes):
        """refuse: logins fail, with an error that quotes the token. brief: the broker ends new sessions after two seconds.
        rename: each login has another principal."""
        for name, is_on in modes.items():
            if is_on:
                (self.folder / name).touch()
            else:
                (self.folder / name).unlink(missing_ok=True)

    def logins(self):
        """The accepted ones, each as a token and its extensions."""
        lines = [line.split(" ") for line in (self.folder / "logins").read_text().split("\n")[:-1]]
        return [(token, dict(pair.split("=", 1) for pair in pairs)) for token, *pairs in lines]
