"""A Kafka cluster on loopback, for tests: each broker is a process that can be killed, paused and started again.

    with Kafka(tmp_path, cache) as kafka:
        ...  # clients connect to kafka.bootstrap
        kafka.leader("topic").kill()

The first use downloads Kafka by Maven into the cache. Or by hand, until Ctrl-C: kafka.py CACHE [BROKERS]
"""
import atexit
import contextlib
import fcntl
import functools
import json
import os
import pathlib
import random
import shutil
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import time

VERSION = "4.3.2"

POM = """<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>test</groupId><artifactId>kafka</artifactId><version>1</version><packaging>pom</packaging>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>{version}</version></dependency>
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>1.7.36</version></dependency>
  </dependencies>
</project>
"""

# Performance counters live in a mapped file, so a busy disk would prolong garbage collections.
JAVA = ["java", "-Xmx192m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData",
        "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-Dorg.slf4j.simpleLogger.showDateTime=true",
        "-Dorg.slf4j.simpleLogger.dateTimeFormat=HH:mm:ss.SSS"]

CLUSTER_ID = "AAAAAAAAAAAAAAAAAAAAAA"  # a UUID in base 64

SETTINGS = {
    # As docs/operations/kafka-for-clusters.md has them.
    "broker.session.timeout.ms": 2000,
    "broker.heartbeat.interval.ms": 500,
    "replica.lag.time.max.ms": 4000,
    "controller.quorum.fetch.timeout.ms": 1000,
    "controller.quorum.election.timeout.ms": 500,
    "controller.quorum.election.backoff.max.ms": 500,
    "controller.socket.timeout.ms": 2000,
    "auto.create.topics.enable": "false",
    # Less memory, and a faster start.
    "log.cleaner.dedupe.buffer.size": 2 << 20,
    "offsets.topic.num.partitions": 1,
    "transaction.state.log.num.partitions": 1,
}

# Fencing the only broker after a stall helps no client. A restart takes this long, because the old session must expire first.
SINGLE_BROKER_SETTINGS = {"broker.session.timeout.ms": 12000}


class NotFetched(Exception):
    """The jars are not here, and can't be had now."""


chosen_ports = set()  # their servers may not listen yet


@functools.cache
def port_locks():
    """A file with one byte per port, which a test process locks until it exits."""
    return os.open(f"{tempfile.gettempdir()}/nixie-test-ports-{os.getuid()}", os.O_RDWR | os.O_CREAT, 0o600)


def free_ports(count):
    """So many ports of 127.0.0.1 that nobody uses.

    They lie below those that Linux gives to clients: else one could be taken while its broker is down.
    """
    found, locks = [], port_locks()
    for port in random.sample(range(20000, 32000), 1000):
        if port in chosen_ports:
            continue
        try:
            fcntl.lockf(locks, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, port)
            socket.create_server(("127.0.0.1", port)).close()
        except OSError:
            continue
        found.append(port)
        chosen_ports.add(port)
        if len(found) == count:
            return found
    raise RuntimeError("no free ports")


def install(cache, version=VERSION):
    """Kafka's jars and what speeds up a start; returns their directory inside the cache."""
    cache = pathlib.Path(cache).resolve()
    home = cache / f"kafka-{version}"
    cache.mkdir(parents=True, exist_ok=True)
    with open(cache / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (home / "complete").exists():
            shutil.rmtree(home, ignore_errors=True)
            home.mkdir()
            (home / "pom.xml").write_text(POM.format(version=version))
            fetched = subprocess.run(["mvn", "--batch-mode", "--quiet", "--file", home / "pom.xml",
                                      "dependency:copy-dependencies", f"-DoutputDirectory={home / 'jars'}"])
            if fetched.returncode != 0:
                raise NotFetched("Maven can't fetch it")
            _train(home)
            (home / "complete").touch()
    return home


def _train(home):
    """One short life of a broker: leaves the first metadata record of a new cluster, and an archive of the loaded classes."""
    with tempfile.TemporaryDirectory() as scratch:
        broker = Broker(home, pathlib.Path(scratch), 1, {1: free_ports(2)}, {})
        shutil.rmtree(broker.data)
        subprocess.run([*JAVA, "-cp", classpath(home), "kafka.tools.StorageTool", "format", "--cluster-id", CLUSTER_ID,
                        "--config", broker.properties], check=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        _copy_checkpoint(broker.data, home)
        broker.start("ArchiveClassesAtExit")
        try:
            broker.wait_ready({1})
            broker.process.terminate()
            broker.process.wait(60)
        finally:
            broker.kill()


def _copy_checkpoint(source, target):
    """Copies the initial metadata, which is at the top of the data directory before Kafka 4.4 and in a subdirectory since."""
    for file in source.glob("**/*.checkpoint"):
        copy = target / file.relative_to(source)
        copy.parent.mkdir(exist_ok=True)
        shutil.copy(file, copy)


def classpath(home):
    return ":".join(sorted(map(str, (home / "jars").glob("*.jar"))))


class Broker:
    """One process, broker and controller at once. Its log is in `log`, its settings are in `properties`."""

    def __init__(self, home, directory, number, ports, settings, java=(), host="127.0.0.1"):
        self.home = home
        self.host = host
        self.java = [*JAVA, *java]
        self.class_folders = []  # after the jars
        self.number = number
        self.port, controller_port = ports[number]
        self.address = f"{host}:{self.port}"
        self.process = None
        self.data = directory / str(number)
        self.log = directory / f"{number}.log"
        self.properties = directory / f"{number}.properties"
        self.data.mkdir(parents=True)
        copies = min(3, len(ports))
        self.properties.write_text("".join(f"{key}={value}\n" for key, value in {
            "process.roles": "broker,controller",
            "node.id": number,
            "listeners": f"PLAINTEXT://{self.address},CONTROLLER://127.0.0.1:{controller_port}",
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": ",".join(f"{n}@127.0.0.1:{c}" for n, (_, c) in ports.items()),
            "log.dirs": self.data,
            "default.replication.factor": copies,
            "offsets.topic.replication.factor": copies,
            "transaction.state.log.replication.factor": copies,
            "transaction.state.log.min.isr": min(2, copies),
            **SETTINGS, **settings}.items()))
        # What `kafka-storage format` writes, without a second Java process.
        (self.data / "meta.properties").write_text(f"version=1\ncluster.id={CLUSTER_ID}\nnode.id={number}\n")
        _copy_checkpoint(home, self.data)

    def start(self, archive="SharedArchiveFile"):
        """Starts the process, without waiting until it is ready."""
        assert self.process is None, "already running"
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(
                [*self.java, f"-XX:{archive}={self.home / 'classes.jsa'}", "-cp", ":".join([classpath(self.home), *self.class_folders]),
                 "kafka.Kafka", self.properties],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def wait_ready(self, numbers, timeout=180):
        """Waits until this broker knows these brokers, itself among them, as living."""
        deadline = time.monotonic() + timeout
        while self.living() != set(numbers):
            if self.process.poll() is not None or time.monotonic() > deadline:
                raise RuntimeError(f"broker {self.number} did not get ready:\n{self.log.read_text()[-4000:]}")
            time.sleep(0.05)

    def kill(self):
        """SIGKILL; harmless when it does not run."""
        if self.process is not None:
            self.process.kill()
            self.process.wait()
            self.process = None

    def pause(self):
        self.process.send_signal(signal.SIGSTOP)

    def resume(self):
        self.process.send_signal(signal.SIGCONT)

    # -- what it knows ----------------------------------------------------------------------------------------------

    def living(self):
        """The numbers of the brokers that live, as far as this one knows."""
        try:
            return self._metadata()[0]
        except OSError:
            return set()

    def leader(self, topic):
        """The number of the broker that leads partition 0 of the topic; -1: nobody does."""
        return self._metadata(topic)[1]

    def _metadata(self, topic=None):
        """Asks for Metadata (version 1) of one topic or of none."""
        topics = [] if topic is None else [_text(topic)]
        with self.ask(3, 1, struct.pack(">i", len(topics)) + b"".join(topics)) as reply:
            living = set()
            for _ in range(reply.take(">i")):
                living.add(reply.take(">i"))
                reply.text()  # host
                reply.take(">i")  # port
                reply.text()  # rack
            reply.take(">i")  # controller
            leader = -1
            for _ in range(reply.take(">i")):
                reply.take(">h")  # error
                reply.text()
                reply.take(">b")  # internal
                for _ in range(reply.take(">i")):
                    reply.take(">h")  # error
                    partition, leads = reply.take(">i"), reply.take(">i")
                    leader = leads if partition == 0 else leader
                    for _ in range(2):  # replicas, in sync
                        reply.skip(4 * reply.take(">i"))
            return living, leader

    def ask(self, api, version, body, timeout=5):
        return ask((self.host, self.port), api, version, body, timeout)


@contextlib.contextmanager
def ask(address, api, version, body, timeout):
    """One request in Kafka's protocol; yields the Reply."""
    request = struct.pack(">hhi", api, version, 0) + _text("test") + body
    with socket.create_connection(address, timeout) as s, s.makefile("rb") as stream:
        s.sendall(struct.pack(">i", len(request)) + request)
        reply = Reply(stream)
        reply.take(">q")  # length and correlation
        yield reply


def _text(s):
    return struct.pack(">h", len(s)) + s.encode()


class Reply:
    def __init__(self, stream):
        self.stream = stream

    def take(self, form):
        data = self.stream.read(struct.calcsize(form))
        if len(data) < struct.calcsize(form):
            raise ConnectionError("the broker closed the connection")
        return struct.unpack(form, data)[0]

    def skip(self, count):
        return self.stream.read(count)

    def text(self):
        return self.skip(max(0, self.take(">h"))).decode()


class Kafka:
    """A cluster of so many brokers, numbered from 1, with its data in a directory of its own."""

    def __init__(self, directory, cache, brokers=3, settings=None, java=(), host="127.0.0.1", version=VERSION):
        """java: options of the virtual machine that go before those which make starts fast; host: where clients find the brokers."""
        home = install(cache, version)
        free = free_ports(2 * brokers)
        ports = {n: (free[2 * n - 2], free[2 * n - 1]) for n in range(1, brokers + 1)}
        settings = {**(SINGLE_BROKER_SETTINGS if brokers == 1 else {}), **(settings or {})}
        self.brokers = {n: Broker(home, pathlib.Path(directory), n, ports, settings, java, host) for n in ports}
        self.bootstrap = ",".join(b.address for b in self.brokers.values())

    def start(self):
        """Starts the brokers that do not run; returns when each knows all."""
        atexit.register(self.stop)
        for b in self.brokers.values():
            if b.process is None:
                b.start()
        for b in self.brokers.values():
            b.wait_ready(self.brokers)
        return self

    def stop(self):
        for b in self.brokers.values():
            b.kill()
        atexit.unregister(self.stop)

    def leader(self, topic):
        """The broker that leads partition 0 of the topic. Some seconds long that may be one just killed."""
        return self._leader_according_to(self.brokers.values(), topic)

    def _leader_according_to(self, brokers, topic):
        """Waits until one of the brokers knows a leader."""
        deadline = time.monotonic() + 60
        while time.monotonic() < deadline:
            for b in brokers:
                with contextlib.suppress(OSError, KeyError):
                    return self.brokers[b.leader(topic)]
            time.sleep(0.05)
        raise RuntimeError(f"nobody leads {topic}")

    def make_topic(self, name, **settings):
        """With one partition and three copies. Settings are Kafka's, with _ for dots. Returns when every broker knows the topic."""
        settings = {key.replace("_", "."): str(value) for key, value in settings.items()}
        body = (struct.pack(">i", 1) + _text(name) + struct.pack(">ihii", 1, min(3, len(self.brokers)), 0, len(settings)) +
                b"".join(_text(key) + _text(value) for key, value in settings.items()) + struct.pack(">ib", 60000, 0))
        self._change(19, 2, body, has_message=True)
        for b in self.brokers.values():
            if b.process is not None:
                self._leader_according_to([b], name)

    def delete_topic(self, name):
        self._change(20, 1, struct.pack(">i", 1) + _text(name) + struct.pack(">i", 60000), has_message=False)

    def _change(self, api, version, body, has_message):
        running = next(b for b in self.brokers.values() if b.process is not None)
        with running.ask(api, version, body, timeout=90) as reply:
            reply.take(">q")  # time throttled, count
            name, error = reply.text(), reply.take(">h")
            assert error == 0, f"{name}: error {error} {reply.text() if has_message else ''}"

    def controller(self):
        """The broker that leads the controllers. When it dies, all that Kafka decides waits until there is another."""
        votes = [json.loads((b.data / "__cluster_metadata-0" / "quorum-state").read_text()) for b in self.brokers.values()]
        return self.brokers[max(votes, key=lambda v: (v["leaderEpoch"], v["leaderId"]))["leaderId"]]

    __enter__ = start

    def __exit__(self, *_):
        self.stop()


def main():
    with tempfile.TemporaryDirectory() as directory, Kafka(directory, sys.argv[1], int((sys.argv[2:] or [1])[0])) as kafka:
        print(kafka.bootstrap, flush=True)
        signal.signal(signal.SIGTERM, signal.default_int_handler)
        try:
            signal.pause()
        except KeyboardInterrupt:
            pass


if __name__ == "__main__":
    main()
