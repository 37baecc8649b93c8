"""Producer, worker and error-reporting hooks for the Nixie message queue."""
from . import hooks
from ._client import Client, Duplicate, MessageState
from ._errors import ApiError, NixieError, NotFoundError, PermanentError, Postpone, UnavailableError
from ._message import Message
from ._reporter import Reporter
from ._uids import Outcome
from ._worker import Worker

__version__ = "0.11.0"
__all__ = ["ApiError", "Client", "Duplicate", "Message", "MessageState", "NixieError", "NotFoundError", "Outcome", "PermanentError",
           "Postpone", "Reporter", "UnavailableError", "Worker", "hooks"]
