"""An ordinary application, which knows nothing of Nixie or OpenTelemetry."""
import celery

app = celery.Celery("shop")


class PaymentTimeoutError(Exception):
    pass


@app.task
def charge(order):
    raise PaymentTimeoutError(f"no answer for order {order}")
