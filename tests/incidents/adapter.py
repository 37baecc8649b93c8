"""The interface between the incidents and one kind of consumer."""
import abc
import math
import pathlib
import sys

from lib import sdk
from lib.server import ROOT

PROGRAMS = pathlib.Path(__file__).resolve().parent / "programs"

# The policy member that limits an attempt's total time, however often its lease is extended.
ATTEMPT_TIME_LIMIT = "max_attempt_seconds"


class Adapter(abc.ABC):
    queue = "orders"  # the Nixie queue that owns the dead letters
    dead_letter_queue = None  # the Nixie queue to which they move, if any
    own_retry_options = ()  # of a redrive: only the sample waits for a retry that the letters do not record
    is_attached = False  # another broker delivers the messages, and Nixie collects the dead letters
    reports_errors = True  # otherwise all its failures have one cause
    can_report_late = False  # the consumer uses NIXIE_SERVER only to report errors by message id
    has_three_deliveries = False  # as its delivery limit
    allows_false_clock = True
    server_flags = ()
    protect_settings = {}  # what its queue needs besides `protect`
    requirements, variant = None, ""  # the folder in tests/ whose requirements{variant}.txt pins the consumer's Python packages
    retry_seconds = 2  # from a message's first failure to its last
    republished_retries = 0  # the consumer's own retries of a timeout, each of which is a new message
    restart_seconds = 2  # downtime of a slow restart; longer than a source's observation period
    patience_seconds = 30  # a wait fails after this long without an attempt at one of the incident's orders
    traffic_delay_seconds_max = math.inf  # once a background order has waited this long, the traffic pauses until none is waiting

    def __init__(self, drill):
        self.drill = drill
        self.variables = {}  # added to the consumer's environment

    @classmethod
    def install(cls):
        """Downloads and compiles the consumer's dependencies, unless they are up to date."""
        if cls.requirements:
            sdk.python(ROOT / "tests" / cls.requirements, variant=cls.variant)

    @abc.abstractmethod
    def set_up(self):
        """Creates the broker, queues and source. Registers their clean-up with `drill.stack`."""

    @abc.abstractmethod
    def command(self):
        """Returns the consumer's command line."""

    @abc.abstractmethod
    def publish(self, orders, key):
        """Sends each order as JSON, with the ordering key unless it is None. Calls come from two threads, but never overlap."""

    def running(self, folder, variables):
        """Returns a context manager that yields the consumer as an sdk.Worker."""
        return sdk.running_group(self.command(), folder, {**variables, **self.variables})

    def redrive_queue(self):
        """Returns the queue that the operator names in a redrive."""
        return self.queue

    def prepare_for_crashes(self):
        """Called before the consumer starts."""
        self.drill.configure(lease_seconds=self.drill.lease_seconds)

    def use_single_process(self):
        """Makes the next consumer run its handlers in its main process. Returns False if it does so already."""
        return False

    def reject_retried(self):
        """Makes the next consumer reject a message after publishing its retry, as Symfony does. Returns False if it cannot."""
        return False

    def allow_attempts(self, count):
        """Gives each message that many attempts, with short waits. Called before the consumer starts."""
        self.drill.configure(max_retries=count, **{"backoff.cap_seconds": 1})

    def allow_three_deliveries(self):
        """Declares the protocol's own delivery limit. Called before the consumer starts."""
        self.allow_attempts(10)
        self.drill.configure(max_deliveries=3)

    def limit_time(self, seconds):
        """Limits the time of an attempt. Called before the consumer starts."""
        done = self.drill.cli("queues", self.queue, "--set", f"{ATTEMPT_TIME_LIMIT}={seconds}", check=False)
        assert done.returncode == 0 or ATTEMPT_TIME_LIMIT in done.stderr, done.stderr
        self.drill.expect("time-limit-exists", done.returncode == 0, done.stderr)

    def python(self, program):
        """Returns the command for a program that imports `nixie` and the pinned packages."""
        paths = [ROOT / "clients/nixie-queue"]
        if self.requirements:
            paths.append(ROOT / "tests" / self.requirements / f"build{self.variant}")
        return ["env", "PYTHONPATH=" + ":".join(map(str, paths)), sys.executable, PROGRAMS / program]
